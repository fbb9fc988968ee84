//! Records the value of one key on each node.

use std::ops::ControlFlow;

use serde::Serialize;

use sim_engine::{NodeNo, World};
use sim_runner::{Record, Sink, SinkHooks};
use sim_store::keys::Value;

/// A change of the key on one node.
#[derive(Debug, Serialize)]
pub(super) struct TourValue {
    at: u64,
    node: u32,
    /// The new value, or `None` if the key was removed.
    value: Option<String>,
}

pub(super) struct ValueRecorder {
    pub(super) key: Option<&'static str>,
    pub(super) changes: Vec<TourValue>,
}

impl Sink for ValueRecorder {
    fn record(&mut self, _: &Record) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn reads(&self) -> bool {
        false
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for ValueRecorder {
    fn may_inspect(&mut self) -> bool {
        true
    }

    fn wants_inspection(&mut self) -> bool {
        self.key.is_some()
    }

    fn inspect(&mut self, world: &World, _: &str) {
        let Some(key) = self.key else { return };
        for node in 0..world.node_count() as u32 {
            let Some(server) = world.node(NodeNo(node)) else { continue };
            let value = match server.keys.get(key.as_bytes()).map(|entry| &entry.value) {
                Some(Value::String(bytes)) => Some(String::from_utf8_lossy(bytes).into_owned()),
                _ => None,
            };

            let last = self.changes.iter().rfind(|change| change.node == node);
            if last.and_then(|change| change.value.as_ref()) != value.as_ref() {
                self.changes.push(TourValue { at: world.now().0, node, value });
            }
        }
    }
}
