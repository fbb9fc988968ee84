//! The result of a run on real servers.

use std::path::Path;
use std::{fmt, io};

use crate::virtual_time::view::{NodeSource, RealView};
use crate::virtual_time::{ServerTrace, TurnRecording};
use sim_core::{Args, Reply, Time};
use sim_engine::{NodeNo, Report};
use sim_node::Notice;
use sim_runner::interpreter::ClusterView;
use sim_runner::{Ending, Summary};
use sim_scenario::diagnostic::Diagnostic;

/// The reason why a scenario could not be run. A server's crash is a result, not an error.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("real servers can only run on virtual time on Linux")]
    UnsupportedPlatform,
    /// Parts of the scenario are not supported or not allowed on real servers.
    #[error("{}", .0.first().map_or("", |first| &first.message))]
    Unsupported(Vec<Diagnostic>),
    #[cfg(all(feature = "servers", target_os = "linux"))]
    #[error(transparent)]
    Lockstep(#[from] crate::process::lockstep::LockstepError),
}

impl RunError {
    /// Returns true if the machine caused the error, for example with a full disk. Such an error is
    /// no evidence about the server or the seed, and its message names the cause.
    #[must_use]
    pub fn is_host_problem(&self) -> bool {
        match self {
            RunError::UnsupportedPlatform => true,
            RunError::Unsupported(_) => false,
            #[cfg(all(feature = "servers", target_os = "linux"))]
            RunError::Lockstep(error) => error.is_host_problem(),
        }
    }
}

/// A finished run. Its servers stay alive, with their clocks stopped, until it is dropped.
pub struct ServerRun {
    /// Of the counters, only the time, events (turns), connections and commands are filled in.
    pub summary: Summary,
    /// The time at which the script started.
    pub started_at: Time,
    pub ended: Time,
    pub trace: ServerTrace,
    /// The nodes that crashed although the scenario did not ask for it. The script continues after
    /// a crash, but the summary reports the first crash as the run's failure.
    pub crashed: Vec<NodeNo>,
    /// Identifies the first crash across runs, for example by the failed assertion.
    pub crash_site: Option<String>,
    /// The results for the invariants, if the options or the script asked for them.
    pub report: Option<Report>,
    /// The protocol decisions that were observed, for measuring coverage. Details may be missing.
    pub decisions: Vec<Notice>,
    /// How the script ended, regardless of any crashes.
    pub script_outcome: Ending,
    pub recording: TurnRecording,
    pub(super) nodes: Box<dyn NodeSource>,
}

impl ServerRun {
    /// Returns the final state of the nodes.
    #[must_use]
    pub fn view(&self) -> impl ClusterView + '_ {
        RealView::new(&*self.nodes)
    }

    /// Executes commands on a node, bypassing the network. Returns `None` if it cannot reply.
    #[must_use]
    pub fn peek(&self, node: NodeNo, commands: &[Args]) -> Option<Vec<Reply>> {
        self.nodes.call(node, commands)
    }

    /// Copies a node's configuration, log and data into the directory `to`, which is created.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub(crate) fn copy_files(&self, node: NodeNo, to: &Path) -> io::Result<()> {
        self.nodes.copy_files(node, to)
    }
}

impl fmt::Debug for ServerRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RealFinished").field("summary", &self.summary).finish_non_exhaustive()
    }
}

impl RunError {
    /// Returns true if a server hung, or did not serve its clients.
    #[must_use]
    pub fn is_unresponsive_server(&self) -> bool {
        #[cfg(all(feature = "servers", target_os = "linux"))]
        if let RunError::Lockstep(error) = self {
            use crate::process::lockstep::LockstepError::{
                Disconnected, Hung, InvalidReply, NoReply, NotListening,
            };
            return matches!(
                error,
                Hung { .. }
                    | NotListening { .. }
                    | NoReply { .. }
                    | InvalidReply(_)
                    | Disconnected(_)
            );
        }
        false
    }
}
