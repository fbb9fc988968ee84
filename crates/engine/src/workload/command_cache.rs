//! A cache of the commands that clients send, so that each command is only built once.

use std::sync::Arc;

use crate::workload::history::{KeyNo, WriteHistory};
use crate::workload::settings::{WorkloadSettings, WriteCommand};
use sim_core::{Args, args};

#[derive(Debug, Clone)]
pub(crate) struct CommandCache {
    write: WriteCommand,
    /// The `INCR` command for each key, built on first use. `RPUSH` commands differ every time and
    /// are not cached.
    writes: Vec<Option<Arc<Args>>>,
    reads: Vec<Option<Arc<Args>>>,
    pub(crate) slots: Arc<Args>,
    pub(crate) asking: Arc<Args>,
    pub(crate) ping: Arc<Args>,
    /// The `WAIT` command, if the workload uses one.
    pub(crate) wait: Option<Arc<Args>>,
}

impl CommandCache {
    pub(crate) fn new(settings: &WorkloadSettings) -> CommandCache {
        let wait = settings.wait.map(|wait_args| {
            let replicas = wait_args.replicas.to_string();
            let timeout = wait_args.timeout.as_millis().to_string();
            args(["WAIT", &replicas, &timeout]).into()
        });
        CommandCache {
            write: settings.command,
            writes: Vec::new(),
            reads: Vec::new(),
            slots: args(["CLUSTER", "SLOTS"]).into(),
            asking: args(["ASKING"]).into(),
            ping: args(["PING"]).into(),
            wait,
        }
    }

    /// Returns the command that reads a key.
    pub(crate) fn read(&mut self, key: KeyNo, history: &WriteHistory) -> Arc<Args> {
        let verb = match self.write {
            WriteCommand::Incr => "GET",
            WriteCommand::Rpush => "LLEN",
        };
        CommandCache::get_or_build(&mut self.reads, verb, key, history)
    }

    /// Returns the command for the write with the given sequence number.
    pub(crate) fn write(&mut self, key: KeyNo, number: u64, history: &WriteHistory) -> Arc<Args> {
        match self.write {
            WriteCommand::Incr => {
                CommandCache::get_or_build(&mut self.writes, "INCR", key, history)
            }
            WriteCommand::Rpush => {
                args([b"RPUSH", history.name(key), number.to_string().as_bytes()]).into()
            }
        }
    }

    fn get_or_build(
        cache: &mut Vec<Option<Arc<Args>>>,
        verb: &str,
        key: KeyNo,
        history: &WriteHistory,
    ) -> Arc<Args> {
        let index = key.0 as usize;
        if index >= cache.len() {
            cache.resize(index + 1, None);
        }
        let command =
            cache[index].get_or_insert_with(|| args([verb.as_bytes(), history.name(key)]).into());
        Arc::clone(command)
    }
}
