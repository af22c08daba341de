//! Runs a node as a child process.

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::Arc,
};

use quorate_log_engine::{RealVfs, Vfs};
use rustix::process::{self, Pid, kill_process};

use super::{
    NodeKind,
    host::{Host, Launch, Signal},
};
use crate::{node_faults::NodeFaults, power_loss::HOLD_SYNC};

#[derive(Debug)]
pub(super) struct ProcessHost {
    pub(super) kind: NodeKind,
    pub(super) data_dir: PathBuf,
    pub(super) child: Option<Child>,
}

impl Host for ProcessHost {
    fn start(&mut self, launch: Launch<'_>) -> io::Result<()> {
        let program = self.kind.program().map_err(io::Error::other)?;
        let mut command = match launch.namespace {
            // `nsenter` replaces itself with the program, so the process id stays the same.
            Some(namespace) => {
                let mut command = Command::new("nsenter");
                command.arg(format!("--net={namespace}")).arg("--").arg(program);
                command
            }
            None => Command::new(program),
        };
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"QUORATE_")) {
            command.env_remove(name);
        }
        let is_ours = self.kind == NodeKind::PowerLoss;
        command.args(is_ours.then_some("node")).envs(launch.variables);
        for (key, value) in launch.flags {
            command.arg(format!("--{}", key.replace('_', "-"))).arg(value);
        }
        // Such a node exits when its stdin is closed, that is, when this process exits.
        command.stdin(if is_ours { Stdio::piped() } else { Stdio::null() });
        self.child = Some(command.stdout(launch.log.try_clone()?).stderr(launch.log).spawn()?);
        Ok(())
    }

    fn is_running(&self) -> bool {
        self.child.is_some()
    }

    fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    fn signal(&self, signal: Signal) -> io::Result<()> {
        let signal = match signal {
            Signal::Kill => process::Signal::KILL,
            Signal::Terminate => process::Signal::TERM,
            Signal::Pause => process::Signal::STOP,
            Signal::Resume => process::Signal::CONT,
        };
        Ok(kill_process(Pid::from_child(self.child.as_ref().ok_or(io::ErrorKind::NotFound)?), signal)?)
    }

    fn exit_status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.as_mut().map_or(Ok(None), Child::try_wait)
    }

    fn kill(&mut self) -> io::Result<()> {
        self.child.take().map_or(Ok(()), |mut child| child.kill().and_then(|()| child.wait().map(drop)))
    }

    fn hold_sync(&self, is_held: bool) -> io::Result<()> {
        let path = self.data_dir.join(HOLD_SYNC);
        if is_held { fs::write(&path, b"") } else { fs::remove_file(&path) }
    }

    fn set_faults(&self, faults: NodeFaults) -> io::Result<()> {
        // A node that has just been started may not have created its directory yet.
        if self.data_dir.exists() { faults.install(&self.data_dir) } else { Ok(()) }
    }

    fn files(&self) -> Arc<dyn Vfs> {
        Arc::new(RealVfs)
    }

    fn alter_file(&self, path: &Path, alter: &dyn Fn(&mut Vec<u8>)) -> io::Result<()> {
        let mut bytes = fs::read(path)?;
        alter(&mut bytes);
        fs::write(path, bytes)
    }
}
