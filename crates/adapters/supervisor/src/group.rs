//! The processes of an analyzer, which start and end together.

use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;

use crate::process::Process;
use crate::protocol::{Invocation, ProcessState, ProcessStatus};

/// Time between SIGTERM and SIGKILL. Analyzers log their open connections in it, and the sensor needs the rest of the
/// pod's 30 s to read them.
pub const TERMINATION_GRACE: Duration = Duration::from_secs(20);

#[derive(Default)]
pub struct Group {
    processes: Vec<Process>,
    /// Whether the last ones had to be killed, until that is reported.
    pub was_killed: bool,
}

impl Group {
    /// Starts a process in each directory, or none.
    pub async fn start(
        &mut self,
        command: &Invocation,
        directories: &[&Path],
        label: &str,
    ) -> Result<(), String> {
        self.terminate(TERMINATION_GRACE).await;
        for directory in directories {
            match Process::spawn(command, directory, label.into(), false) {
                Ok(process) => self.processes.push(process),
                Err(problem) => {
                    self.terminate(TERMINATION_GRACE).await;
                    return Err(problem);
                }
            }
        }
        Ok(())
    }

    /// That of the first process which no longer runs, if there is one.
    pub async fn status(&mut self) -> Option<ProcessStatus> {
        let mut found = None;
        for process in &mut self.processes {
            if found.insert(process.status().await).state != ProcessState::Running {
                break;
            }
        }
        found
    }

    pub async fn terminate(&mut self, grace: Duration) {
        let deadline = Instant::now() + grace;
        self.processes.iter().for_each(Process::ask_to_exit);
        for mut process in self.processes.drain(..) {
            if process.kill_at(deadline).await {
                eprintln!("trawl-sensor: killed the analyzer before it had written its open connections");
                self.was_killed = true;
            }
        }
    }
}
