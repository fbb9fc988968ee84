//! Listeners: clients that stay connected and collect replies, for subscriptions and blocking
//! commands.

use crate::runner::RunResult;
use crate::runner::interpreter::{Already, Backend, replies};
use crate::runner::record::RecordEvent;
use sim_engine::network::NodeNo;
use sim_engine::world::{ClientEvent, ClientNo};
use sim_scenario::inquiry::ClientQuery;
use sim_store::resp::args;
use sim_store::time::Span;

#[derive(Debug)]
pub(super) struct Subscriber {
    node: NodeNo,
    client: ClientNo,
    received: Vec<String>,
    /// True until the reply to AUTH has arrived.
    is_authenticating: bool,
}

impl dyn Backend<'_> + '_ {
    /// Executes a step such as `listen on 7000 7001 subscribe news`, after disconnecting any
    /// earlier listeners.
    pub(super) fn listen(&mut self, query: &ClientQuery) {
        for listener in std::mem::take(&mut self.script_mut().listeners) {
            self.transport().close(listener.client);
        }

        let first_round = 0;
        let password = self.script().password.clone();
        for node in self.target_nodes(&query.asked) {
            let net = self.transport();
            let client = net.connect(net.address(node));
            if let Some(password) = &password {
                net.send(client, args(["AUTH", password.as_str()]).into());
            }
            net.send(client, args(query.command_at(first_round)).into());

            self.script_mut().listeners.push(Subscriber {
                node,
                client,
                received: Vec::new(),
                is_authenticating: password.is_some(),
            });
        }
    }

    /// Executes `wait until listeners heard TEXT`.
    pub(crate) fn wait_for_message(
        &mut self,
        text: &str,
        within: Option<Span>,
    ) -> RunResult<Already> {
        let (begin, deadline) = self.begin_wait(within);
        let mut missing = None;
        let outcome = self.advance_until(deadline, &mut |run| {
            run.poll_listeners();
            missing = run.first_listener_without(text);
            missing.is_none()
        });
        self.end_wait(begin, outcome, &|_| missing.clone().unwrap_or_default().into())?;
        Ok((self.now() == begin).then(|| "already true".to_owned()))
    }

    /// Executes `expect listeners heard TEXT`.
    pub(super) fn expect_message(&mut self, message: &str, text: &str) -> RunResult {
        self.poll_listeners();
        match self.first_listener_without(message) {
            None => self.emit(RecordEvent::Met(text.to_owned())),
            Some(found) => self.script().unexpected("this expectation is not met", found),
        }
    }

    /// Returns the name and last message of the first listener that has not received `text`.
    fn first_listener_without(&self, text: &str) -> Option<String> {
        for listener in &self.script().listeners {
            if !listener.received.iter().any(|message| message.contains(text)) {
                let last = listener.received.last().map_or("nothing", String::as_str);
                return Some(format!("{}: {last}", self.plan().name(listener.node)));
            }
        }
        None
    }

    /// Collects the messages that have arrived for each listener.
    fn poll_listeners(&mut self) {
        let mut listeners = std::mem::take(&mut self.script_mut().listeners);
        for listener in &mut listeners {
            while let Some(event) = self.transport().take(listener.client) {
                let ClientEvent::Reply(reply) = event else { continue };
                if listener.is_authenticating {
                    listener.is_authenticating = false;
                } else {
                    listener.received.push(replies::text(&reply).replace('\n', " "));
                }
            }
        }
        self.script_mut().listeners = listeners;
    }
}
