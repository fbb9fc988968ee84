//! Records what a procedure does to each node. Nodes with different histories may differ in ways that
//! their settings do not show, such as their users and their files.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::{Args, Ids};
use sim_engine::{LinkKind, NodeNo, Observer, RecordPayload, Subscription, WorldRecord};
use sim_node::clients::command::{is_query, spec_of};
use sim_node::config_file::canonical_name;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NodeHistory {
    restarts: u32,
    /// The commands with side effects that clients have sent, except those that take keys.
    commands: BTreeSet<Args>,
    has_written_keys: bool,
}

impl NodeHistory {
    /// Returns true if the node has received a CONFIG SET of this directive.
    pub(crate) fn has_set(&self, directive: &str) -> bool {
        let is_directive = |name: &Vec<u8>| {
            canonical_name(&String::from_utf8_lossy(name))
                .eq_ignore_ascii_case(canonical_name(directive))
        };
        self.commands.iter().any(|args| match &args[..] {
            [config, set, pairs @ ..] => {
                config.eq_ignore_ascii_case(b"config")
                    && set.eq_ignore_ascii_case(b"set")
                    && pairs.iter().step_by(2).any(is_directive)
            }
            _ => false,
        })
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct NodeHistories(BTreeMap<NodeNo, NodeHistory>);

impl NodeHistories {
    /// Returns `None` if nothing was done to the node.
    pub(crate) fn get(&self, node: NodeNo) -> Option<&NodeHistory> {
        self.0.get(&node)
    }
}

impl Observer for NodeHistories {
    fn subscription(&self) -> Subscription {
        Subscription { commands: true, faults: true, ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        match record.payload {
            RecordPayload::Started { node, incarnation, .. } if incarnation > 0 => {
                self.0.entry(node).or_default().restarts = incarnation;
            }
            RecordPayload::Command { node, kind: LinkKind::Client(_), args, .. }
                if !is_query(args) =>
            {
                let history = self.0.entry(node).or_default();
                if spec_of(args).is_some_and(|spec| spec.keys.first != 0) {
                    history.has_written_keys = true;
                } else {
                    history.commands.insert(args.clone());
                }
            }
            _ => {}
        }
    }
}
