//! The order in which a fair queue serves its waiting work: deficit round robin, in which a member that has just become
//! active goes first (as in FQ-CoDel, RFC 8290). A quiet client therefore waits only for the next free slot.

use std::{
    collections::{HashMap, VecDeque},
    hash::Hash,
};

/// The cost that a member may use in each round: that of one small append.
const QUANTUM: i64 = super::TURN_COST as i64;

/// A piece of waiting work.
pub(super) trait Job {
    fn cost(&self) -> u32;
    /// Returns true if it was given up, or served out of turn. It is then dropped at no cost.
    fn is_gone(&self) -> bool;
}

/// Waiting jobs, and the order in which they are served.
pub(super) trait Backlog: Default {
    /// The place of a job: one key for each level.
    type Path;
    type Job: Job;

    fn push(&mut self, path: Self::Path, job: Self::Job);
    fn pop(&mut self) -> Option<Self::Job>;
    /// Charges the cost of a job that was served out of turn.
    fn charge(&mut self, path: Self::Path, cost: u32);
}

impl<J: Job> Backlog for VecDeque<J> {
    type Path = ();
    type Job = J;

    fn push(&mut self, (): (), job: J) {
        self.push_back(job);
    }

    fn pop(&mut self) -> Option<J> {
        std::iter::from_fn(|| self.pop_front()).find(|job| !job.is_gone())
    }

    fn charge(&mut self, (): (), _: u32) {}
}

/// Gives equal shares to members with the key `K`, each of which orders its own jobs in a `B`.
#[derive(Debug)]
pub(super) struct Rounds<K, B> {
    members: HashMap<K, Member<B>>,
    /// The members that have become active and have not had a turn yet.
    new: VecDeque<K>,
    /// All others. A member without jobs stays until its next turn, so that it cannot be new with each job.
    old: VecDeque<K>,
}

#[derive(Debug)]
struct Member<B> {
    /// Each turn adds to this, and serves one job if it is then positive. A large job leaves a debt.
    credit: i64,
    backlog: B,
}

impl<K, B> Default for Rounds<K, B> {
    fn default() -> Self {
        Self { members: HashMap::new(), new: VecDeque::new(), old: VecDeque::new() }
    }
}

impl<K: Copy + Eq + Hash, B: Backlog> Backlog for Rounds<K, B> {
    type Path = (K, B::Path);
    type Job = B::Job;

    fn push(&mut self, (key, rest): Self::Path, job: B::Job) {
        let member = self.members.entry(key).or_insert_with(|| {
            self.new.push_back(key);
            Member { credit: 0, backlog: B::default() }
        });
        member.backlog.push(rest, job);
    }

    fn pop(&mut self) -> Option<B::Job> {
        loop {
            let key = self.new.pop_front().or_else(|| self.old.pop_front())?;
            let is_alone = self.members.len() == 1;
            let member = self.members.get_mut(&key)?;
            // Credit is not saved up, and a debt matters only while another member waits.
            member.credit = if is_alone { QUANTUM } else { QUANTUM.min(member.credit + QUANTUM) };
            if member.credit > 0 {
                let Some(job) = member.backlog.pop() else {
                    self.members.remove(&key);
                    continue;
                };
                member.credit -= i64::from(job.cost());
                self.old.push_back(key);
                return Some(job);
            }
            self.old.push_back(key);
        }
    }

    fn charge(&mut self, (key, rest): Self::Path, cost: u32) {
        if let Some(member) = self.members.get_mut(&key) {
            member.credit -= i64::from(cost);
            member.backlog.charge(rest, cost);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A job with a name and a cost in turns. An uppercase name marks it as abandoned.
    impl Job for (char, u32) {
        fn cost(&self) -> u32 {
            self.1 * QUANTUM as u32
        }

        fn is_gone(&self) -> bool {
            self.0.is_uppercase()
        }
    }

    type Connections = Rounds<char, VecDeque<(char, u32)>>;

    fn fill(rounds: &mut Connections, name: char, cost: u32, count: usize) {
        (0..count).for_each(|_| rounds.push((name.to_ascii_lowercase(), ()), (name, cost)));
    }

    fn serve(backlog: &mut impl Backlog<Job = (char, u32)>, count: usize) -> String {
        std::iter::from_fn(|| backlog.pop()).take(count).map(|(name, _)| name).collect()
    }

    #[test]
    fn members_get_equal_shares_of_cost() {
        let mut rounds = Connections::default();
        fill(&mut rounds, 'a', 1, 100);
        fill(&mut rounds, 'b', 4, 100);
        assert_eq!(serve(&mut rounds, 15), "abaaaabaaaabaaa");
    }

    #[test]
    fn a_member_pays_for_what_is_served_out_of_turn() {
        let mut rounds = Connections::default();
        "ab".chars().for_each(|name| fill(&mut rounds, name, 1, 100));
        rounds.charge(('a', ()), 3 * QUANTUM as u32);
        assert_eq!(serve(&mut rounds, 7), "bbbabab");
    }

    #[test]
    fn a_quiet_member_goes_first_but_not_twice_in_a_round() {
        let mut rounds = Connections::default();
        "abc".chars().for_each(|name| fill(&mut rounds, name, 1, 100));
        assert_eq!(serve(&mut rounds, 4), "abca");
        fill(&mut rounds, 'q', 1, 1);
        assert_eq!(serve(&mut rounds, 1), "q");
        fill(&mut rounds, 'q', 1, 1);
        assert_eq!(serve(&mut rounds, 9), "bcaqbcabc");
        fill(&mut rounds, 'q', 1, 1);
        assert_eq!(serve(&mut rounds, 1), "q");
    }

    #[test]
    fn more_connections_do_not_give_a_user_a_larger_share() {
        let mut users = Rounds::<u8, Connections>::default();
        for name in "abc".chars().cycle().take(30) {
            users.push((1, (name, ())), (name, 1));
            users.push((2, ('z', ())), ('z', 1));
        }
        assert_eq!(serve(&mut users, 8), "azbzczaz");
    }

    #[test]
    fn abandoned_jobs_cost_nothing_and_idle_members_are_forgotten() {
        let mut rounds = Connections::default();
        fill(&mut rounds, 'A', 50, 3);
        fill(&mut rounds, 'a', 1, 2);
        fill(&mut rounds, 'b', 1, 2);
        fill(&mut rounds, 'c', 200, 1);
        assert_eq!(serve(&mut rounds, 10), "abcab");
        assert!(rounds.members.is_empty() && rounds.old.is_empty());
    }
}
