//! A minimal cluster client that caches slot owners and follows redirections.
//!
//! Steps that wait for a reply use this client. For clients that run concurrently with the script
//! and record their writes, see [workloads](sim_engine::workload).

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use sim_engine::workload::Transport;
use sim_engine::world::{ClientEvent, ClientNo};
use sim_store::resp::{Args, Reply, args};
use sim_store::slot::Slot;
use sim_store::time::{EventId, Span, Time};

/// The delay before a retry.
const RETRY_DELAY: Span = Span::millis(100);
/// The maximum number of redirections and retries per command.
const MAX_ATTEMPTS: u32 = 100;

/// A client that executes one command at a time.
#[derive(Debug)]
pub(crate) struct StepClient {
    /// The address of the seed node.
    seed_address: SocketAddr,
    follows_redirects: bool,
    password: Option<String>,
    connections: BTreeMap<SocketAddr, ClientNo>,
    owners: BTreeMap<Slot, SocketAddr>,
    call: Option<PendingCommand>,
}

/// A command that has not received its final reply.
#[derive(Debug)]
struct PendingCommand {
    command: Args,
    to: SocketAddr,
    asking: bool,
    tries: u32,
    stage: StepClientStage,
    /// The event that triggered the pending retry, for causal tracing.
    reason: EventId,
}

#[derive(Debug, Clone, Copy)]
enum StepClientStage {
    Connecting(ClientNo),
    /// The reply to AUTH is pending.
    Authenticating(ClientNo),
    /// ASKING and the command were both sent, and the reply to ASKING is pending.
    Asking(ClientNo),
    Waiting(ClientNo),
    /// Waiting to retry at the given time.
    Backoff(Time),
}

/// The reason why a command got no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoReply {
    /// The connection was refused, so the command was not executed.
    Refused,
    /// The connection was lost, so the command may or may not have been executed.
    Lost,
}

impl StepClient {
    pub(crate) fn new(home: SocketAddr, follows: bool, password: Option<String>) -> StepClient {
        StepClient {
            seed_address: home,
            follows_redirects: follows,
            password,
            connections: BTreeMap::new(),
            owners: BTreeMap::new(),
            call: None,
        }
    }

    /// Starts a command. The first argument is assumed to be the key; a wrong guess only costs a
    /// redirection.
    pub(crate) fn begin(&mut self, net: &mut dyn Transport, command: Args) {
        let slot = command.get(1).map(|key| Slot::of_key(key));
        let known = slot.filter(|_| self.follows_redirects).and_then(|slot| self.owners.get(&slot));
        let to = known.copied().unwrap_or(self.seed_address);
        let stage = StepClientStage::Backoff(net.now());
        let reason = net.reason();
        self.call = Some(PendingCommand { command, to, asking: false, tries: 0, stage, reason });
        self.send_or_connect(net);
    }

    /// Returns the time of the pending retry, if any.
    pub(crate) fn wakes_at(&self) -> Option<Time> {
        match self.call.as_ref()?.stage {
            StepClientStage::Backoff(until) => Some(until),
            _ => None,
        }
    }

    /// Processes pending events and returns the result once the command has completed.
    pub(crate) fn advance(&mut self, net: &mut dyn Transport) -> Option<Result<Reply, NoReply>> {
        loop {
            let stage = self.call.as_ref()?.stage;
            match stage {
                StepClientStage::Backoff(until) if net.now() < until => return None,
                StepClientStage::Backoff(_) => {
                    net.react_to(self.call.as_ref()?.reason);
                    self.send_or_connect(net);
                }
                StepClientStage::Connecting(client) => match net.take(client)? {
                    ClientEvent::Connected => {
                        let call = self.call.as_mut()?;
                        self.connections.insert(call.to, client);
                        if let Some(password) = &self.password {
                            net.send(client, args(["AUTH", password.as_str()]).into());
                            call.stage = StepClientStage::Authenticating(client);
                        } else {
                            self.send_or_connect(net);
                        }
                    }
                    _ => {
                        if let Some(end) = self.refused(net) {
                            return self.end(Err(end));
                        }
                    }
                },
                // Like redis-cli, continue after an error: this node may need no password.
                StepClientStage::Authenticating(client) => match net.take(client)? {
                    ClientEvent::Reply(_) => self.send_or_connect(net),
                    _ => return self.lost(),
                },
                StepClientStage::Asking(client) => match net.take(client)? {
                    ClientEvent::Reply(_) => {
                        self.call.as_mut()?.stage = StepClientStage::Waiting(client)
                    }
                    _ => return self.lost(),
                },
                StepClientStage::Waiting(client) => match net.take(client)? {
                    ClientEvent::Reply(reply) => {
                        if !self.redirected(net, &reply) {
                            return self.end(Ok(reply));
                        }
                    }
                    _ => return self.lost(),
                },
            }
        }
    }

    pub(crate) fn close(&mut self, net: &mut dyn Transport) {
        for client in std::mem::take(&mut self.connections).into_values() {
            net.close(client);
        }
        if let Some(PendingCommand { stage: StepClientStage::Connecting(client), .. }) =
            self.call.take()
        {
            net.close(client);
        }
    }

    fn end(&mut self, result: Result<Reply, NoReply>) -> Option<Result<Reply, NoReply>> {
        self.call = None;
        Some(result)
    }

    /// Sends the command, connecting first if necessary.
    fn send_or_connect(&mut self, net: &mut dyn Transport) {
        let Some(call) = &mut self.call else { return };
        call.stage = match self.connections.get(&call.to) {
            None => StepClientStage::Connecting(net.connect(call.to)),
            Some(&client) => {
                let asking = std::mem::take(&mut call.asking);
                if asking {
                    net.send(client, args(["ASKING"]).into());
                }
                net.send(client, call.command.clone().into());
                if asking {
                    StepClientStage::Asking(client)
                } else {
                    StepClientStage::Waiting(client)
                }
            }
        };
    }

    /// Handles a refused connection by retrying the command on the seed node, which may know the
    /// slot's new owner. Returns an error if the command cannot be retried.
    fn refused(&mut self, net: &dyn Transport) -> Option<NoReply> {
        let call = self.call.as_mut()?;
        let closed = call.to;
        self.owners.retain(|_, owner| *owner != closed);
        call.tries += 1;
        if !self.follows_redirects || closed == self.seed_address || call.tries > MAX_ATTEMPTS {
            return Some(NoReply::Refused);
        }
        call.reason = net.reason();
        call.to = self.seed_address;
        call.asking = false;
        call.stage = StepClientStage::Backoff(net.now() + RETRY_DELAY);
        None
    }

    fn lost(&mut self) -> Option<Result<Reply, NoReply>> {
        let closed = self.call.as_ref()?.to;
        self.connections.remove(&closed);
        self.owners.retain(|_, owner| *owner != closed);
        self.end(Err(NoReply::Lost))
    }

    /// Handles MOVED, ASK and TRYAGAIN. Returns true if the command is being retried.
    fn redirected(&mut self, net: &mut dyn Transport, reply: &Reply) -> bool {
        let (Some(text), Some(call)) = (reply.error(), &mut self.call) else { return false };
        if !self.follows_redirects || call.tries >= MAX_ATTEMPTS {
            return false;
        }
        let mut words = text.split(' ');
        let (code, slot, address) = (words.next(), words.next(), words.next());
        let redirect_target = || {
            let slot = slot.and_then(|slot| slot.parse().ok()).and_then(Slot::new)?;
            let (ip, port) = address?.rsplit_once(':')?;
            Some((slot, SocketAddr::new(ip.parse::<IpAddr>().ok()?, port.parse().ok()?)))
        };
        match (code, redirect_target()) {
            (Some("MOVED"), Some((slot, owner))) => {
                self.owners.insert(slot, owner);
                call.to = owner;
            }
            (Some("ASK"), Some((_, target))) => {
                call.to = target;
                call.asking = true;
            }
            (Some("TRYAGAIN"), _) => {
                call.tries += 1;
                call.reason = net.reason();
                call.stage = StepClientStage::Backoff(net.now() + RETRY_DELAY);
                return true;
            }
            _ => return false,
        }
        call.tries += 1;
        self.send_or_connect(net);
        true
    }
}
