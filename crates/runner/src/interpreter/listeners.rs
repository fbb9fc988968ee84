//! Listeners: clients that stay connected and collect replies, for subscriptions and blocking
//! commands.

use crate::halt::RunResult;
use crate::interpreter::error_match::ErrorMatch;
use crate::interpreter::{Backend, StepRemark, replies};
use crate::record::RecordEvent;
use sim_core::{Reply, Span, args};
use sim_engine::{ClientEvent, ClientNo, NodeNo};
use sim_scenario::query::ClientQuery;

#[derive(Debug, Clone)]
pub(super) struct Subscriber {
    node: NodeNo,
    client: ClientNo,
    received: Vec<SubscriberReply>,
    /// True until the reply to AUTH has arrived.
    is_authenticating: bool,
}

/// A reply to a subscriber, with its elements separated by spaces.
#[derive(Debug, Clone)]
enum SubscriberReply {
    Message {
        text: String,
        payload: String,
    },
    /// The confirmation of a subscription, which echoes the channel.
    Confirmation {
        text: String,
        channel: String,
    },
    Error(String),
}

impl SubscriberReply {
    fn new(reply: &Reply) -> SubscriberReply {
        let lines = replies::text(reply);
        let text = lines.replace('\n', " ");
        if reply.error().is_some() {
            return SubscriberReply::Error(text);
        }
        let header_lines = match lines.lines().next() {
            Some("message" | "smessage") => 2,
            Some("pmessage") => 3,
            _ => {
                let channel = lines.lines().nth(1).unwrap_or_default().to_owned();
                return SubscriberReply::Confirmation { text, channel };
            }
        };
        let payload = lines.lines().skip(header_lines).collect::<Vec<_>>().join(" ");
        SubscriberReply::Message { text, payload }
    }

    fn text(&self) -> &str {
        let (SubscriberReply::Message { text, .. }
        | SubscriberReply::Confirmation { text, .. }
        | SubscriberReply::Error(text)) = self;
        text
    }

    fn matches(&self, expected: &str) -> bool {
        match self {
            SubscriberReply::Message { text, payload } => {
                payload.contains(expected)
                    || text.split(' ').any(|word| word == expected)
                    || (expected.contains(' ') && text.contains(expected))
            }
            SubscriberReply::Confirmation { text, channel } => {
                let asks_for_confirmation =
                    expected.contains("subscribe") || expected.contains(' ');
                let is_echo = channel.contains(expected.trim()) && !text.starts_with(expected);
                asks_for_confirmation && !is_echo && text.contains(expected)
            }
            SubscriberReply::Error(error) => {
                ErrorMatch::of(error, expected) == ErrorMatch::Explicit
            }
        }
    }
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
        for node in self.target_nodes(&query.target) {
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
    ) -> RunResult<StepRemark> {
        let (begin, deadline) = self.begin_wait(within);
        let mut missing = None;
        let outcome = self.advance_until(deadline, &mut |run| {
            run.poll_listeners();
            missing = run.find_listener_missing(text);
            missing.is_none()
        });
        self.end_wait(begin, outcome, &|_| missing.clone().unwrap_or_default().into())?;
        Ok((self.now() == begin).then(|| "already true".to_owned()))
    }

    /// Executes `expect listeners heard TEXT`.
    pub(super) fn expect_message(&mut self, message: &str, text: &str) -> RunResult {
        self.poll_listeners();
        match self.find_listener_missing(message) {
            None => self.emit(RecordEvent::Met(text.to_owned())),
            Some(found) => self.script().fail_expectation("this expectation is not met", found),
        }
    }

    /// Returns the name and last message of the first listener that has not received `text`.
    fn find_listener_missing(&self, text: &str) -> Option<String> {
        if self.script().listeners.is_empty() {
            return Some("no client is listening".to_owned());
        }
        for listener in &self.script().listeners {
            if !listener.received.iter().any(|message| message.matches(text)) {
                let last = listener.received.last().map_or("nothing", SubscriberReply::text);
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
                    listener.received.push(SubscriberReply::new(&reply));
                }
            }
        }
        self.script_mut().listeners = listeners;
    }
}
