//! Exact comparison of decimal numbers of any size.

use std::cmp::Ordering;

/// The number `sign × 0.digits × 10^exponent`. The digits neither begin nor end with 0.
#[derive(Clone, Debug)]
pub(super) struct Number {
    sign: i8,
    exponent: i64,
    digits: Vec<u8>,
}

impl Number {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let all = whole.bytes().chain(fraction.bytes());
        if whole.len() + fraction.len() == 0 || !all.clone().all(|digit| digit.is_ascii_digit()) {
            return None;
        }
        let mut digits: Vec<u8> = all.skip_while(|digit| *digit == b'0').collect();
        let exponent = i64::from(exponent.parse::<i32>().ok()?) + digits.len() as i64 - fraction.len() as i64;
        while digits.pop_if(|digit| *digit == b'0').is_some() {}
        let sign = i8::from(!digits.is_empty()) * if text.starts_with('-') { -1 } else { 1 };
        Some(Self { sign, exponent: if sign == 0 { 0 } else { exponent }, digits })
    }

    pub(super) fn compare(&self, other: &Self) -> Ordering {
        let magnitude = (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        self.sign.cmp(&other.sign).then(if self.sign < 0 { magnitude.reverse() } else { magnitude })
    }
}
