//! A minimal cluster client that caches slot owners and follows redirections.
//!
//! Steps that wait for a reply use this client. For clients that run concurrently with the script
//! and record their writes, see [workloads](sim_engine).

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use sim_core::{Args, EventId, Reply, Slot, Span, Time, args};
use sim_engine::{ClientEvent, ClientNo, Transport};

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
    /// Whether a redirection to a dead node is followed by another attempt at the seed node.
    pub(super) retries_refusals: bool,
    /// The node to which the last finished command was sent last.
    last_address: SocketAddr,
    password: Option<String>,
    connections: BTreeMap<SocketAddr, ClientNo>,
    owners: BTreeMap<Slot, SocketAddr>,
    pending: Option<PendingCommand>,
}

/// A command that has not received its final reply.
#[derive(Debug)]
struct PendingCommand {
    command: Args,
    to: SocketAddr,
    asking: bool,
    attempts: u32,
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

/// An error reply after which a cluster client sends its command again.
#[derive(Debug, PartialEq, Eq)]
enum RetryInstruction {
    Moved { slot: Slot, owner: SocketAddr },
    Ask { target: SocketAddr },
    TryAgain,
}

impl RetryInstruction {
    /// Parses an error such as `MOVED 3999 127.0.0.1:7001`.
    fn parse(error: &str) -> Option<RetryInstruction> {
        let mut words = error.split(' ');
        let code = words.next()?;
        if code == "TRYAGAIN" {
            return Some(RetryInstruction::TryAgain);
        }

        let slot = Slot::new(words.next()?.parse().ok()?)?;
        let (ip, port) = words.next()?.rsplit_once(':')?;
        let address = SocketAddr::new(ip.parse::<IpAddr>().ok()?, port.parse().ok()?);
        match code {
            "MOVED" => Some(RetryInstruction::Moved { slot, owner: address }),
            "ASK" => Some(RetryInstruction::Ask { target: address }),
            _ => None,
        }
    }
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
    pub(crate) fn new(
        seed_address: SocketAddr,
        follows: bool,
        password: Option<String>,
    ) -> StepClient {
        StepClient {
            seed_address,
            follows_redirects: follows,
            retries_refusals: true,
            last_address: seed_address,
            password,
            connections: BTreeMap::new(),
            owners: BTreeMap::new(),
            pending: None,
        }
    }

    /// Starts a command. The first argument is assumed to be the key; a wrong guess only costs a
    /// redirection.
    pub(crate) fn begin(&mut self, net: &mut dyn Transport, command: Args) {
        let mut to = self.seed_address;
        if self.follows_redirects
            && let Some(key) = command.get(1)
            && let Some(&owner) = self.owners.get(&Slot::of_key(key))
        {
            to = owner;
        }

        let stage = StepClientStage::Backoff(net.now());
        let reason = net.current_cause();
        self.pending =
            Some(PendingCommand { command, to, asking: false, attempts: 0, stage, reason });
        self.send_or_connect(net);
    }

    pub(super) fn last_address(&self) -> SocketAddr {
        self.last_address
    }

    /// Returns the address that the pending command has been sent to, or is about to be.
    pub(super) fn pending_address(&self) -> Option<SocketAddr> {
        Some(self.pending.as_ref()?.to)
    }

    /// Returns the time of the pending retry, if any.
    pub(crate) fn retry_time(&self) -> Option<Time> {
        match self.pending.as_ref()?.stage {
            StepClientStage::Backoff(until) => Some(until),
            _ => None,
        }
    }

    /// Processes pending events and returns the result once the command has completed.
    pub(crate) fn advance(&mut self, net: &mut dyn Transport) -> Option<Result<Reply, NoReply>> {
        // `net.take(client)?` returns from this function once the connection has no more events.
        loop {
            let call = self.pending.as_mut()?;
            match call.stage {
                StepClientStage::Backoff(until) => {
                    if net.now() < until {
                        return None;
                    }
                    net.set_cause(call.reason);
                    self.send_or_connect(net);
                }
                StepClientStage::Connecting(client) => {
                    if let ClientEvent::Connected = net.take(client)? {
                        self.on_connected(net, client);
                    } else if let Some(error) = self.retry_after_refusal(net) {
                        return self.end(Err(error));
                    }
                }
                StepClientStage::Authenticating(client) => {
                    // Like redis-cli, continue after an error: this node may need no password.
                    let ClientEvent::Reply(_) = net.take(client)? else {
                        return self.on_connection_lost();
                    };
                    self.send_or_connect(net);
                }
                StepClientStage::Asking(client) => {
                    let ClientEvent::Reply(_) = net.take(client)? else {
                        return self.on_connection_lost();
                    };
                    // That was the reply to ASKING. The reply to the command follows.
                    call.stage = StepClientStage::Waiting(client);
                }
                StepClientStage::Waiting(client) => {
                    let ClientEvent::Reply(reply) = net.take(client)? else {
                        return self.on_connection_lost();
                    };
                    let is_retrying = self.follow_redirection(net, &reply);
                    if !is_retrying {
                        return self.end(Ok(reply));
                    }
                }
            }
        }
    }

    /// Sends AUTH on a new connection, or the command itself if there is no password.
    fn on_connected(&mut self, net: &mut dyn Transport, client: ClientNo) {
        let Some(call) = &mut self.pending else { return };
        self.connections.insert(call.to, client);

        if let Some(password) = &self.password {
            net.send(client, args(["AUTH", password.as_str()]).into());
            call.stage = StepClientStage::Authenticating(client);
        } else {
            self.send_or_connect(net);
        }
    }

    pub(crate) fn close(&mut self, net: &mut dyn Transport) {
        for client in std::mem::take(&mut self.connections).into_values() {
            net.close(client);
        }
        if let Some(PendingCommand { stage: StepClientStage::Connecting(client), .. }) =
            self.pending.take()
        {
            net.close(client);
        }
    }

    fn end(&mut self, result: Result<Reply, NoReply>) -> Option<Result<Reply, NoReply>> {
        self.last_address = self.pending.take()?.to;
        Some(result)
    }

    /// Sends the command, connecting first if necessary.
    fn send_or_connect(&mut self, net: &mut dyn Transport) {
        let Some(call) = &mut self.pending else { return };
        let Some(&client) = self.connections.get(&call.to) else {
            call.stage = StepClientStage::Connecting(net.connect(call.to));
            return;
        };

        if call.asking {
            net.send(client, args(["ASKING"]).into());
            call.asking = false;
            call.stage = StepClientStage::Asking(client);
        } else {
            call.stage = StepClientStage::Waiting(client);
        }
        net.send(client, call.command.clone().into());
    }

    /// Handles a refused connection by retrying the command on the seed node, which may know the
    /// slot's new owner. Returns an error if the command cannot be retried.
    fn retry_after_refusal(&mut self, net: &dyn Transport) -> Option<NoReply> {
        let call = self.pending.as_mut()?;
        let closed = call.to;
        self.owners.retain(|_, owner| *owner != closed);
        call.attempts += 1;
        if !self.retries_refusals || closed == self.seed_address || call.attempts > MAX_ATTEMPTS {
            return Some(NoReply::Refused);
        }
        call.reason = net.current_cause();
        call.to = self.seed_address;
        call.asking = false;
        call.stage = StepClientStage::Backoff(net.now() + RETRY_DELAY);
        None
    }

    fn on_connection_lost(&mut self) -> Option<Result<Reply, NoReply>> {
        let closed = self.pending.as_ref()?.to;
        self.connections.remove(&closed);
        self.owners.retain(|_, owner| *owner != closed);
        self.end(Err(NoReply::Lost))
    }

    /// Handles MOVED, ASK and TRYAGAIN. Returns true if the command is being retried.
    fn follow_redirection(&mut self, net: &mut dyn Transport, reply: &Reply) -> bool {
        let Some(call) = &mut self.pending else { return false };
        if !self.follows_redirects || call.attempts >= MAX_ATTEMPTS {
            return false;
        }
        let Some(redirection) = reply.error().and_then(RetryInstruction::parse) else {
            return false;
        };

        call.attempts += 1;
        match redirection {
            RetryInstruction::Moved { slot, owner } => {
                self.owners.insert(slot, owner);
                call.to = owner;
                self.send_or_connect(net);
            }
            RetryInstruction::Ask { target } => {
                // ASK applies to this command only, so the cached owner stays.
                call.to = target;
                call.asking = true;
                self.send_or_connect(net);
            }
            RetryInstruction::TryAgain => {
                call.reason = net.current_cause();
                call.stage = StepClientStage::Backoff(net.now() + RETRY_DELAY);
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_redirections() {
        let slot = Slot::new(3999).unwrap();
        let owner = "127.0.0.1:7001".parse().unwrap();
        assert_eq!(
            RetryInstruction::parse("MOVED 3999 127.0.0.1:7001"),
            Some(RetryInstruction::Moved { slot, owner })
        );

        let target = "[::1]:7001".parse().unwrap();
        assert_eq!(
            RetryInstruction::parse("ASK 1 ::1:7001"),
            Some(RetryInstruction::Ask { target })
        );
        assert_eq!(
            RetryInstruction::parse("TRYAGAIN Multiple keys"),
            Some(RetryInstruction::TryAgain)
        );
    }

    #[test]
    fn other_errors_are_not_retried() {
        for error in ["", "MOVED 1", "MOVED 16384 127.0.0.1:7001", "ERR 1 127.0.0.1:7001"] {
            assert_eq!(RetryInstruction::parse(error), None, "{error}");
        }
    }
}
