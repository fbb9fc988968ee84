//! Tracks the input that makes a node send each bus message.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::playground::messages::recorder::SharedMessage;
use sim_core::Time;
use sim_engine::NodeNo;
use sim_node::{LinkId, MessageType};

#[derive(Debug)]
pub(super) enum Trigger {
    /// The sender has read this message.
    Request(SharedMessage),
    /// The sender's connection has been established.
    NewLink {
        /// The time at which it last connected to the same node.
        previous: Option<Time>,
    },
    /// A timer or a decision of the sender.
    Initiative,
}

/// A node sends its response before it reads further input, even if a save of nodes.conf intervenes.
/// Its last input is therefore the only one that a message can respond to.
enum LastInput {
    Message(LinkId, SharedMessage),
    NewLink(LinkId, Option<Time>),
}

#[derive(Default)]
pub(super) struct TriggerTracker {
    last_input: BTreeMap<NodeNo, LastInput>,
    connected_at: BTreeMap<(NodeNo, NodeNo), Time>,
}

impl TriggerTracker {
    pub(super) fn read(&mut self, node: NodeNo, link: LinkId, message: &SharedMessage) {
        self.last_input.insert(node, LastInput::Message(link, Rc::clone(message)));
    }

    pub(super) fn connected(&mut self, at: Time, from: NodeNo, to: NodeNo, link: LinkId) {
        let previous = self.connected_at.insert((from, to), at);
        self.last_input.insert(from, LastInput::NewLink(link, previous));
    }

    /// Returns the trigger of a message that `node` sends now.
    pub(super) fn send(&mut self, node: NodeNo, link: LinkId, kind: MessageType) -> Trigger {
        use MessageType::{AuthAck, AuthRequest, Meet, MfStart, Module, Ping, Pong, Update};

        match self.last_input.get(&node) {
            Some(&LastInput::NewLink(opened, previous))
                if opened == link && matches!(kind, Ping | Meet) =>
            {
                self.last_input.remove(&node);
                Trigger::NewLink { previous }
            }
            Some(LastInput::Message(read_on, request)) => {
                let is_response = match (request.borrow().kind, kind) {
                    // A PONG that a node broadcasts takes its outbound link instead.
                    (Ping | Meet, Pong) | (MfStart, Ping) => *read_on == link,
                    (AuthRequest, AuthAck | Module) | (_, Update) => true,
                    _ => false,
                };
                if is_response { Trigger::Request(Rc::clone(request)) } else { Trigger::Initiative }
            }
            _ => Trigger::Initiative,
        }
    }
}
