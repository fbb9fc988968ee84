//! Commands that are sent without a terminal, and clients that listen.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::thread;
use std::time::{Duration, Instant};

use crate::real::GLANCE;
use crate::real::checked::{CheckedClient, CheckedError};
use crate::verify::script::{Outcome, RealRun};
use sim_engine::network::NodeNo;
use sim_runner::runner::answers::{self, NamedReply, Unmet};
use sim_scenario::inquiry::{Asked, Inquiry};
use sim_store::resp::{Reply, args};

/// How long a client waits before it tries once more.
const RETRY: Duration = Duration::from_millis(100);

/// How long a client waits before something else may be done.
const TURN: Duration = Duration::from_millis(100);

/// How long a client waits for a reply.
const PATIENCE: Duration = Duration::from_secs(60);

/// How often a client goes elsewhere for one command.
const REDIRECTIONS: u32 = 100;

/// A client that listens.
pub(super) struct Listener {
    node: NodeNo,
    client: Option<CheckedClient>,
    heard: Vec<String>,
}

impl RealRun<'_, '_> {
    pub(super) fn asked(&mut self, asked: &Asked) -> Vec<NodeNo> {
        match asked {
            Asked::Nodes(nodes) => nodes.clone(),
            Asked::Cluster(node) => vec![*node],
            Asked::Running => {
                let members: Vec<NodeNo> = self.plan.roster.members().collect();
                members.into_iter().filter(|&node| self.cluster.is_up(node)).collect()
            }
        }
    }

    /// Sends a command as often as it is asked for; if the replies are not as they have to be: what they are.
    pub(super) fn inquire(&mut self, inquiry: &Inquiry) -> Outcome<Result<(), String>> {
        let nodes = self.asked(&inquiry.asked);
        let follows = matches!(inquiry.asked, Asked::Cluster(_));
        let mut verdict = match nodes.is_empty() {
            true => Err(Unmet::Unanswered("no node runs".to_owned())),
            false => Ok(None),
        };
        let mut clients = BTreeMap::new();
        for n in 0..inquiry.times {
            if n % 64 == 0 {
                self.do_what_is_due()?;
                self.check_limit()?;
            }
            let words: Vec<String> = inquiry.command_at(n).collect();
            let words = self.cluster.addresses.command(&words);
            let mut replies: Vec<NamedReply> = Vec::new();
            for &node in &nodes {
                let reply = self.call(&mut clients, node, &words, follows)?;
                replies.push((self.plan.name(node), reply.map(|reply| self.in_scenario(reply))));
            }
            verdict = verdict.and_then(|_| answers::judge(inquiry, &replies, n));
            if verdict.is_err() {
                break;
            }
        }
        Ok(answers::conclude(inquiry, verdict))
    }

    /// A reply with the addresses of the scenario.
    pub(super) fn in_scenario(&self, reply: Reply) -> Reply {
        let text = |text: String| self.cluster.addresses.text(&text);
        match reply {
            Reply::Error(error) => Reply::Error(text(error)),
            Reply::Bulk(bytes) => match String::from_utf8(bytes) {
                Ok(plain) => Reply::Bulk(text(plain).into_bytes()),
                Err(error) => Reply::Bulk(error.into_bytes()),
            },
            Reply::Int(number) => {
                let text = text(number.to_string());
                Reply::Int(text.parse().unwrap_or(number))
            }
            Reply::Array(parts) => {
                Reply::Array(parts.into_iter().map(|part| self.in_scenario(part)).collect())
            }
            other => other,
        }
    }

    /// Sends a command to a node, and follows redirections if that is asked for. What is due is done meanwhile: it may
    /// be that which lets the node answer.
    pub(super) fn call(
        &mut self,
        clients: &mut BTreeMap<u16, CheckedClient>,
        node: NodeNo,
        words: &[String],
        follows: bool,
    ) -> Outcome<Result<Reply, &'static str>> {
        let home = self.cluster.addresses.port(node);
        let (mut port, mut asking) = (home, false);
        for _ in 0..REDIRECTIONS {
            let address = ([127, 0, 0, 1], port).into();
            let client = match clients.entry(port) {
                std::collections::btree_map::Entry::Occupied(entry) => entry.into_mut(),
                std::collections::btree_map::Entry::Vacant(entry) => {
                    match CheckedClient::connect(&self.cluster.allowlist, address, TURN) {
                        Ok(client) => entry.insert(client),
                        Err(CheckedError::NotAllowed(refusal)) => return Err(refusal.into()),
                        Err(_) if !follows || port == home => return Ok(Err("connection refused")),
                        Err(_) => {
                            port = home;
                            thread::sleep(RETRY);
                            continue;
                        }
                    }
                }
            };
            if std::mem::take(&mut asking) {
                let _ = client.call(&args(["ASKING"]));
            }
            let asked = Instant::now();
            let mut reply = client.call(&args(words));
            while reply.as_ref().is_err_and(is_silence) && asked.elapsed() < PATIENCE {
                self.do_what_is_due()?;
                self.check_limit()?;
                reply = client.receive();
            }
            let reply = match reply {
                Ok(reply) => reply,
                Err(CheckedError::NotAllowed(refusal)) => return Err(refusal.into()),
                Err(CheckedError::Io(_)) => {
                    clients.remove(&port);
                    return Ok(Err("the connection was lost"));
                }
            };
            let error = reply.error().filter(|_| follows).unwrap_or_default();
            let mut parts = error.split(' ');
            let (code, to) = (parts.next(), parts.nth(1));
            let to = to.and_then(|to| to.rsplit_once(':')?.1.parse().ok());
            match (code, to) {
                (Some("MOVED"), Some(to)) => port = to,
                (Some("ASK"), Some(to)) => (port, asking) = (to, true),
                (Some("TRYAGAIN"), _) => thread::sleep(RETRY),
                _ => return Ok(Ok(reply)),
            }
        }
        Ok(Err("it is sent from node to node"))
    }

    pub(super) fn listen(&mut self, inquiry: &Inquiry) -> Outcome {
        self.listeners.clear();
        let words: Vec<String> = inquiry.command_at(0).collect();
        let command = args(self.cluster.addresses.command(&words));
        for node in self.asked(&inquiry.asked) {
            let address = ([127, 0, 0, 1], self.cluster.addresses.port(node)).into();
            let mut client = CheckedClient::connect(&self.cluster.allowlist, address, GLANCE).ok();
            let heard = match client.as_mut().map(|client| client.call(&command)) {
                Some(Ok(reply)) => vec![answers::text(&reply)],
                Some(Err(CheckedError::NotAllowed(refusal))) => return Err(refusal.into()),
                Some(Err(CheckedError::Io(_))) | None => Vec::new(),
            };
            self.listeners.push(Listener { node, client, heard });
        }
        Ok(())
    }

    /// The first listener that has not heard a text, and what it has heard instead.
    pub(super) fn deaf(&mut self, text: &str) -> Option<String> {
        let mut deaf = None;
        for listener in &mut self.listeners {
            while let Some(Ok(reply)) = listener.client.as_mut().map(CheckedClient::receive) {
                listener.heard.push(answers::text(&reply).replace('\n', " "));
            }
            if deaf.is_none() && !listener.heard.iter().any(|heard| heard.contains(text)) {
                let last = listener.heard.last().map_or("nothing", String::as_str);
                deaf = Some(format!("{}: {last}", self.plan.name(listener.node)));
            }
        }
        deaf
    }
}

/// Whether a server has said nothing yet.
fn is_silence(error: &CheckedError) -> bool {
    let CheckedError::Io(error) = error else { return false };
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}
