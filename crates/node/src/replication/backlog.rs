//! The replication backlog, which makes partial resyncs possible (A.3, A.8).
//!
//! Redis uses a ring buffer of bytes. This backlog stores whole commands instead, which is
//! equivalent because a replica's offset always falls on a command boundary.

use std::collections::VecDeque;

use crate::wire::replication::StreamCommand;
use sim_store::keys::{Footprint, MemoryUsage};

/// The most recent part of the replication stream.
#[derive(Debug, Clone)]
pub(crate) struct Backlog {
    size: u64,
    /// The number of bytes stored, which is at most `size`.
    histlen: u64,
    /// The stored commands, each with the offset of its last byte.
    commands: VecDeque<(u64, StreamCommand)>,
    /// The size of `commands`. Any node's fork can trigger a census, which would otherwise walk
    /// every backlog in the cluster.
    memory: MemoryUsage,
}

impl Backlog {
    /// Creates an empty backlog with a capacity of `size` bytes.
    #[must_use]
    pub(crate) fn new(size: u64) -> Backlog {
        Backlog { size, histlen: 0, commands: VecDeque::new(), memory: MemoryUsage::default() }
    }

    /// Changes the capacity. Commands that no longer fit are freed by the next push.
    pub(super) fn set_size(&mut self, size: u64) {
        self.size = size;
        self.histlen = self.histlen.min(size);
    }

    /// Returns the number of bytes stored (`repl_backlog_histlen`).
    #[must_use]
    pub(crate) fn histlen(&self) -> u64 {
        self.histlen
    }

    /// Appends a command that is `bytes` long and ends at offset `end`.
    pub(crate) fn push(&mut self, end: u64, bytes: u64, command: StreamCommand) {
        debug_assert!(
            self.commands.back().is_none_or(|(last, _)| *last < end),
            "backlog offsets must increase"
        );
        self.histlen = (self.histlen + bytes).min(self.size);
        command.add_usage_to(&mut self.memory);
        self.commands.push_back((end, command));

        let lost = end - self.histlen;
        while let Some((_, oldest)) = self.commands.front().filter(|(end, _)| *end <= lost) {
            self.memory.remove(oldest);
            self.commands.pop_front();
        }
    }

    /// Iterates over the commands that follow the offset `known`.
    pub(crate) fn commands_after(&self, known: u64) -> impl Iterator<Item = &StreamCommand> {
        let first = self.commands.partition_point(|(end, _)| *end <= known);
        self.commands.range(first..).map(|(_, command)| command)
    }
}

impl Footprint for Backlog {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        usage.merge(self.memory);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn write(len: usize) -> StreamCommand {
        StreamCommand::write(vec![vec![b'x'; len]])
    }

    proptest! {
        #[test]
        fn a_backlog_holds_the_last_commands_up_to_its_size(
            lengths in prop::collection::vec(0_usize..200, 1..60),
            size in 300_u64..2_000,
        ) {
            let mut backlog = Backlog::new(size);
            let mut ends = vec![0];
            for len in &lengths {
                let bytes = write(*len).wire_bytes();
                let end = ends[ends.len() - 1] + bytes;
                backlog.push(end, bytes, write(*len));
                ends.push(end);

                let mut walked = MemoryUsage::default();
                walked.add_all(backlog.commands_after(0));
                let mut reported = MemoryUsage::default();
                backlog.add_usage_to(&mut reported);
                prop_assert_eq!(reported, walked);
            }
            let total = ends[ends.len() - 1];
            prop_assert_eq!(backlog.histlen(), total.min(size));
            for (index, known) in ends.iter().enumerate().filter(|(_, at)| total - **at <= size) {
                let rest: Vec<_> = lengths[index..].iter().map(|len| write(*len)).collect();
                prop_assert!(backlog.commands_after(*known).eq(rest.iter()));
            }
        }
    }
}
