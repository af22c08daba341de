//! Runs one transaction after the other with either kind of client, and records them.

use std::{
    mem::take,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate::TransactionalId;
use quorate_faulty_vfs::SplitMix64;

use super::{Ledger, Script};
use crate::{
    chaos::workload::Process,
    history::{ClientKind, Ending, LedgerCall, Transacted},
};

/// A worker restarts before one in this many transactions.
const RESTART_ONCE_IN: u64 = 30;
/// At one in this many restarts, it takes any id, and fences the worker that has it.
const ANY_ID_ONCE_IN: u64 = 4;
/// After one in this many commits, it reads the open transactions of its partitions.
const LOOK_ONCE_IN: u64 = 3;
const RESTART_PAUSE: Duration = Duration::from_millis(200);

/// A client that runs transactions.
pub(in crate::chaos::workload) trait Transactor {
    /// Replaces the producer with a new one.
    async fn init(&mut self, id: String) -> Result<(), String>;
    /// Runs a transaction. Returns its outcome, and true if the producer can run another one.
    async fn transact(&mut self, script: &mut Script) -> (Ending, bool);
}

/// The workers with the same kind of client.
#[derive(Debug)]
pub(super) struct Team {
    pub(super) kind: ClientKind,
    pub(super) has_group: bool,
    /// The time at which the latest transaction began that has committed, with positions if there is a group.
    pub(super) committed_ns: AtomicU64,
}

impl Team {
    pub(super) fn new(kind: ClientKind, has_group: bool) -> Self {
        Self { kind, has_group, committed_ns: AtomicU64::new(0) }
    }
}

pub(super) struct Worker {
    process: Process,
    ledger: Ledger,
    team: Arc<Team>,
    own_id: u32,
    random: SplitMix64,
    script: Script,
    /// The id and the start time of the transaction in progress.
    running: Option<(u32, u64)>,
}

impl Worker {
    pub(super) fn new(process: Process, ledger: Ledger, team: Arc<Team>, own_id: u32) -> Self {
        let random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
        Self { script: Script::new(process.clone()), process, ledger, team, own_id, random, running: None }
    }

    pub(super) async fn run(mut self, mut client: impl Transactor) {
        let mut id = self.own_id;
        while self.process.pause(RESTART_PAUSE).await {
            let Ok(name) = TransactionalId::parse(&format!("bookkeeper-{id}")) else { return };
            match client.init(name.as_str().to_owned()).await {
                Ok(()) => self.live(&mut client, id, &name).await,
                Err(why) => tracing::debug!(why, self.process.number, "a transactional producer cannot start"),
            }
            // Only its own id aborts at once what a worker has left open. Otherwise the timeout or the owner does.
            let takes_any = self.random.chance(1, ANY_ID_ONCE_IN) && self.script.aim.is_none();
            id = if takes_any { self.random.below(self.ledger.id_count.into()) as u32 } else { self.own_id };
        }
    }

    /// Runs transactions until the producer has to be replaced.
    async fn live(&mut self, client: &mut impl Transactor, id: u32, name: &TransactionalId) {
        while !self.process.is_stopped() {
            match self.script.aim.take().filter(|_| self.script.commits) {
                Some((aim, _)) if !aim.restarts => self.script.plan_aimed(aim, name.clone(), false),
                _ => match self.team.has_group.then(|| self.ledger.commits.take()).flatten() {
                    Some(aim) => self.script.plan_aimed(aim, name.clone(), true),
                    None => self.script.plan(&mut self.random),
                },
            }
            let invoked_ns = self.process.recorder.now_ns();
            self.running = Some((id, invoked_ns));
            let (ending, goes_on) = client.transact(&mut self.script).await;
            self.running = None;
            let has_failed = self.script.commits && ending != Ending::Committed;
            self.record(id, invoked_ns, ending).await;
            if !goes_on || (self.script.aim.is_none() && self.random.chance(1, RESTART_ONCE_IN)) {
                return;
            }
            if has_failed {
                self.process.pause(RESTART_PAUSE).await;
            }
        }
    }

    async fn record(&mut self, id: u32, invoked_ns: u64, ending: Ending) {
        let script = &mut self.script;
        let is_committed = ending == Ending::Committed;
        let inputs = take(&mut script.inputs);
        let writes = take(&mut script.writes);
        let mut written = Vec::new();
        if is_committed {
            writes.iter().for_each(|write| script.last_committed[write.index as usize] = Some(write.number));
            if !inputs.is_empty() || !self.team.has_group {
                self.team.committed_ns.fetch_max(invoked_ns, Relaxed);
            }
            if script.aim.is_some() || self.random.chance(1, LOOK_ONCE_IN) {
                written.extend(writes.iter().map(|write| write.index));
            }
        }
        let commit_invoked_ns = script.commit_invoked_ns.take();
        let call = LedgerCall::Transaction(Transacted { id, inputs, writes, commit_invoked_ns, ending });
        self.process.record_in_ledger(0, invoked_ns, call);
        futures::future::join_all(written.into_iter().map(|index| self.ledger.look(&self.process, index))).await;
    }
}

/// If a run ends early, readers may have seen the records of the transaction in progress.
impl Drop for Worker {
    fn drop(&mut self) {
        let Some((id, invoked_ns)) = self.running else { return };
        let inputs = take(&mut self.script.inputs);
        let writes = take(&mut self.script.writes);
        let commit_invoked_ns = self.script.commit_invoked_ns;
        let ending =
            if commit_invoked_ns.is_some() { Ending::Unknown } else { Ending::Aborted }("interrupted".to_owned());
        let call = LedgerCall::Transaction(Transacted { id, inputs, writes, commit_invoked_ns, ending });
        self.process.record_in_ledger(0, invoked_ns, call);
    }
}
