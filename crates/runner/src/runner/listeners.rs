//! Clients that keep their connections and hear what comes: subscribers, and others that are answered later.

use crate::runner::record::{Ending, What};
use crate::runner::{Already, FOREVER, Halt, RunResult, Runner, answers};
use sim_engine::network::NodeNo;
use sim_engine::world::{ClientEvent, ClientNo};
use sim_scenario::inquiry::Inquiry;
use sim_store::resp::args;
use sim_store::time::Span;

/// A client that listens.
#[derive(Debug)]
pub(super) struct Subscriber {
    node: NodeNo,
    client: ClientNo,
    heard: Vec<String>,
}

impl Runner<'_> {
    /// `listen on 7000 7001 subscribe news`. Clients that have listened before hang up.
    pub(super) fn listen(&mut self, inquiry: &Inquiry) {
        for listener in std::mem::take(&mut self.listeners) {
            self.stage.world.client_close(listener.client);
        }
        for node in self.asked(&inquiry.asked) {
            let address = self.stage.world.address(node);
            let client = self.stage.world.client_connect(address.ip(), address.port());
            self.stage.world.client_send(client, args(inquiry.command_at(0)));
            self.listeners.push(Subscriber { node, client, heard: Vec::new() });
        }
    }

    /// `wait until listeners heard TEXT within 5s`
    pub(super) fn wait_heard(&mut self, text: &str, within: Option<Span>) -> RunResult<Already> {
        let begin = self.stage.world.now();
        let deadline = within.map_or(FOREVER, |within| begin + within);
        let end = deadline.min(self.horizon);
        while let Some(deaf) = self.deaf(text) {
            if !self.go_on(end)? {
                return match self.options.until {
                    Some(until) if until == self.horizon && until < deadline => Err(Halt::TimeUp),
                    _ => Err(self.timed_out(begin, deadline > self.horizon, deaf.into())),
                };
            }
        }
        let at_once = self.stage.world.now() == begin;
        Ok(at_once.then(|| "already so".to_owned()))
    }

    /// `expect listeners heard TEXT`
    pub(super) fn expect_heard(&mut self, heard: &str, text: &str) -> RunResult {
        match self.deaf(heard) {
            None => self.say(What::Met(text.to_owned())),
            Some(deaf) => self.fail(Ending::Unexpected, "this expectation is not met", deaf),
        }
    }

    /// The first listener that has not heard a text, and what it has heard instead.
    fn deaf(&mut self, text: &str) -> Option<String> {
        let mut deaf = None;
        for listener in &mut self.listeners {
            while let Some(event) = self.stage.world.client_take(listener.client) {
                if let ClientEvent::Reply(reply) = event {
                    listener.heard.push(answers::text(&reply).replace('\n', " "));
                }
            }
            if deaf.is_none() && !listener.heard.iter().any(|heard| heard.contains(text)) {
                let last = listener.heard.last().map_or("nothing", String::as_str);
                deaf = Some(format!("{}: {last}", self.plan.name(listener.node)));
            }
        }
        deaf
    }
}
