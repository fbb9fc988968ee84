//! Observations that a server cannot notice. See `preload/dry_run.c`.

use crate::process::lockstep::protocol::{DRY_RUN_BYTES, DriverRecord, NodeRecord};
use crate::process::lockstep::{LockstepCluster, LockstepError};
use sim_core::{Args, Reply, args};
use sim_engine::codec::{ReplyDecoder, write_command};
use sim_engine::{Fingerprint, NodeNo};

/// An unknown command, which a server rejects in every state. The error separates the replies of a
/// dry run from those to earlier commands that the server had postponed.
const MARKER: &str = "sim-dry-run";

/// The state of a server's event loop at the end of a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EventLoop {
    /// True if it is waiting for input.
    pub(crate) is_waiting: bool,
    /// Changes with every iteration.
    pub(crate) polls: u64,
}

impl LockstepCluster {
    /// Returns `None` unless the node has a process that has entered its event loop.
    pub(crate) fn event_loop(&self, node: NodeNo) -> Option<EventLoop> {
        self.nodes[node.index()].running.as_ref()?.event_loop
    }

    /// Executes commands in a copy of a server, as the client of [`LockstepCluster::peek`]. The replies end
    /// before the first command that the server postpones.
    ///
    /// Returns `None` if the server is not waiting for input, if that client is not connected, or
    /// if the copy fails.
    pub(crate) fn dry_run(
        &mut self,
        node: NodeNo,
        commands: &[Args],
    ) -> Result<Option<Vec<Reply>>, LockstepError> {
        let mut bytes = Vec::new();
        write_command(&args([MARKER]), &mut bytes);
        for command in commands {
            self.allowlist.check_command(command)?;
            write_command(command, &mut bytes);
        }
        assert!(bytes.len() <= DRY_RUN_BYTES, "the commands must fit the library's buffer");

        let Some(running) = &mut self.nodes[node.index()].running else { return Ok(None) };
        let Some(socket) = running.sockets.hidden_socket() else { return Ok(None) };
        let mut request = Vec::new();
        DriverRecord::DryRun { socket, bytes: &bytes }.write(&mut request);
        running.process.begin_turn(self.now, &request)?;

        match running.process.receive(&mut Fingerprint::default())? {
            Some(NodeRecord::DryRunReplies(bytes)) => Ok(bytes.as_deref().and_then(after_marker)),
            Some(_) => Err(running.process.protocol_error()),
            // The node's next turn reports its exit.
            None => Ok(None),
        }
    }
}

fn after_marker(bytes: &[u8]) -> Option<Vec<Reply>> {
    let mut stream = ReplyDecoder::default();
    stream.push(bytes);

    let mut replies = Vec::new();
    let mut has_marker = false;
    while let Some(reply) = stream.take().ok()? {
        if has_marker {
            replies.push(reply);
        } else {
            has_marker = reply.error().is_some_and(|error| error.contains(MARKER));
        }
    }
    // A server that replies to anything also replies to the marker.
    (has_marker || bytes.is_empty()).then_some(replies)
}
