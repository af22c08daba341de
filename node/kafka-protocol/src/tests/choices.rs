//! Generates arbitrary values from a list of numbers, which proptest shrinks to find the simplest failing message.

/// Numbers that decide what a value is. After the last one all are 0, so that each value is small and ends.
#[derive(Debug)]
pub struct Choices(std::vec::IntoIter<u32>);

impl Choices {
    pub(crate) fn new(choices: Vec<u32>) -> Self {
        Self(choices.into_iter())
    }

    fn next(&mut self) -> u32 {
        self.0.next().unwrap_or(0)
    }

    pub(crate) fn flag(&mut self) -> bool {
        self.next() % 2 == 1
    }

    /// A small number, or one of 128 bits.
    pub(crate) fn number(&mut self) -> i128 {
        let choice = self.next();
        match choice % 4 {
            0 => i128::from(choice >> 28),
            1 => -i128::from(choice >> 28),
            2 => i128::from(choice >> 8),
            _ => [choice, self.next(), self.next(), self.next()]
                .into_iter()
                .fold(0, |all, part| all << 32 | i128::from(part)),
        }
    }

    /// A text; one in eight takes a length of two bytes.
    pub(crate) fn text(&mut self) -> String {
        let choice = self.next();
        let count = if choice % 8 == 7 { 100 + (choice >> 24) } else { choice >> 29 };
        (0..count).filter_map(|index| char::from_u32(choice.rotate_left(index) % 0x3000)).collect()
    }

    pub(crate) fn many<T>(&mut self, any: fn(&mut Self) -> T) -> Vec<T> {
        let count = self.next() % 4;
        (0..count).map(|_| any(self)).collect()
    }
}
