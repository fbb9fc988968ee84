//! Out-of-band commands, with which a run observes its nodes.
//!
//! They travel over a hidden connection that bypasses the network. The server sees it as an
//! ordinary client, so it appears in CLIENT LIST and counts towards `maxclients`.

use crate::process::lockstep::cluster::TurnKind;
use crate::process::lockstep::node::RunningServer;
use crate::process::lockstep::{LockstepCluster, LockstepError};
use sim_core::text::split_args;
use sim_core::{Args, Reply, SharedSort, Span, Time, args};
use sim_engine::NodeNo;
use sim_engine::codec::{ReplyDecoder, write_command};

/// How long a node may compute without replying before it counts as busy. This is `MAX_DRIFT`.
const BUSY_TIMEOUT: Span = Span::millis(1);

/// The state of a process's hidden connection.
#[derive(Debug, Default)]
pub(super) struct PeekState {
    replies: ReplyDecoder,
    /// The number of commands that have not been answered.
    outstanding: usize,
    late_reply_at: Option<Time>,
}

/// The AUTH commands for every password that the run has configured, oldest first.
#[derive(Debug, Default)]
pub(super) struct KnownCredentials(Vec<Args>);

impl KnownCredentials {
    pub(super) fn record_config(&mut self, text: &str) {
        for words in text.lines().filter_map(|line| split_args(line.as_bytes())) {
            self.record_directive(&words);
        }
    }

    pub(super) fn record_command(&mut self, command: &Args) {
        match &command[..] {
            [config, set, pairs @ ..] if is_keyword(config, "config") && is_keyword(set, "set") => {
                for pair in pairs.chunks(2) {
                    self.record_directive(pair);
                }
            }
            [acl, setuser, user, rules @ ..]
                if is_keyword(acl, "acl") && is_keyword(setuser, "setuser") =>
            {
                self.record_user(user, rules);
            }
            _ => {}
        }
    }

    fn record_directive(&mut self, words: &[Vec<u8>]) {
        match words {
            [name, password] if is_keyword(name, "requirepass") => self.add(b"default", password),
            [name, user, rules @ ..] if is_keyword(name, "user") => self.record_user(user, rules),
            _ => {}
        }
    }

    fn record_user(&mut self, user: &[u8], rules: &[Vec<u8>]) {
        for rule in rules {
            if let Some(password) = rule.strip_prefix(b">") {
                self.add(user, password);
            } else if is_keyword(rule, "nopass") {
                // Any password will do, including the word itself.
                self.add(user, rule);
            }
        }
    }

    /// Returns the AUTH commands in the order in which to try them: the newest first, except that
    /// users other than `default` come last, because they may lack permissions.
    fn in_preferred_order(&self) -> Vec<Args> {
        let mut logins: Vec<Args> = self.0.iter().rev().cloned().collect();
        logins.shared_sort_by_key(|login| login[1] != b"default");
        logins
    }

    fn add(&mut self, user: &[u8], password: &[u8]) {
        let login = args([b"AUTH", user, password]);
        self.0.retain(|known| *known != login);
        self.0.push(login);
    }
}

fn is_keyword(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

fn starts_with_error(replies: &[Reply], prefix: &str) -> bool {
    replies.first().and_then(Reply::error).is_some_and(|error| error.starts_with(prefix))
}

impl LockstepCluster {
    /// Executes commands on a node at once, whatever the state of the network. Virtual time does
    /// not advance, but the server's event loop runs, so equal runs must make equal peeks.
    ///
    /// Returns `None` if the node is down, paused, not listening, out of client slots or blocked.
    /// A blocked node executes the commands later, and its replies are discarded.
    ///
    /// # Errors
    /// Fails if a command is not allowed. See also [`LockstepCluster::step`].
    pub fn peek(
        &mut self,
        node: NodeNo,
        commands: &[Args],
    ) -> Result<Option<Vec<Reply>>, LockstepError> {
        for command in commands {
            self.allowlist.check_command(command)?;
            self.credentials.record_command(command);
        }

        let Some(replies) = self.exchange(node, commands)? else { return Ok(None) };
        if !starts_with_error(&replies, "NOAUTH") {
            return Ok(Some(replies));
        }

        // Try the known passwords, and repeat the commands if one is accepted.
        for login in self.credentials.in_preferred_order() {
            let Some(auth_replies) = self.exchange(node, &[login])? else { return Ok(None) };
            if auth_replies[0].error().is_none() {
                return self.exchange(node, commands);
            }
        }
        Ok(Some(replies))
    }

    /// Returns the last time at which a peek found a late reply to an earlier one.
    #[must_use]
    pub fn late_reply_at(&self, node: NodeNo) -> Option<Time> {
        self.nodes[node.index()].running.as_ref()?.observer.late_reply_at
    }

    /// Sends commands on the hidden connection, and gives the node turns until it has replied. That
    /// connection bypasses the simulated network. Returns `None` if the node cannot reply now.
    fn exchange(
        &mut self,
        node: NodeNo,
        commands: &[Args],
    ) -> Result<Option<Vec<Reply>>, LockstepError> {
        let address = self.address(node);
        let now = self.now;
        let Some(running) = self.unpaused_process(node) else { return Ok(None) };
        let is_busy = running.is_runnable() && running.busy_until >= now + BUSY_TIMEOUT;
        if is_busy {
            return Ok(None);
        }

        // Discard late replies to earlier peeks.
        if !running.take_replies().ok_or(LockstepError::InvalidReply(address))?.is_empty() {
            running.observer.late_reply_at = Some(now);
        }

        if !running.sockets.has_hidden() {
            running.observer = PeekState::default();
            let is_connected = running.sockets.connect_hidden(address);
            if !is_connected {
                return Ok(None);
            }
        } else if running.observer.outstanding > 0 {
            // Sending more commands to a blocked server would only build up a backlog.
            return Ok(None);
        }

        running.send_commands(commands);
        let deadline = running.busy_until.max(now) + BUSY_TIMEOUT;
        self.await_hidden_replies(node, commands.len(), deadline)
    }

    /// Gives a node turns until it has sent `count` replies. Returns `None` if it blocks, or
    /// computes past the `deadline` on its own clock. Each reply extends the deadline.
    fn await_hidden_replies(
        &mut self,
        node: NodeNo,
        count: usize,
        mut deadline: Time,
    ) -> Result<Option<Vec<Reply>>, LockstepError> {
        let address = self.address(node);
        let mut replies = Vec::new();
        while replies.len() < count {
            self.run_turn(node, TurnKind::Peek)?;
            let Some(running) = self.unpaused_process(node) else { return Ok(None) };

            let new_replies = running.take_replies().ok_or(LockstepError::InvalidReply(address))?;
            if !new_replies.is_empty() {
                deadline = running.busy_until + BUSY_TIMEOUT;
            }
            replies.extend(new_replies);

            if starts_with_error(&replies, "ERR max number of clients") {
                return Ok(None);
            }
            if replies.len() < count && !running.may_reply_before(deadline) {
                return Ok(None);
            }
        }
        Ok(Some(replies))
    }

    fn unpaused_process(&mut self, node: NodeNo) -> Option<&mut RunningServer> {
        self.nodes[node.index()].running.as_mut().filter(|running| !running.is_paused)
    }
}

impl RunningServer {
    fn send_commands(&mut self, commands: &[Args]) {
        let mut bytes = Vec::new();
        for command in commands {
            write_command(command, &mut bytes);
        }
        self.sockets.send_hidden(&bytes);
        self.observer.outstanding = commands.len();
    }

    /// Returns true if another turn may produce a reply on the hidden connection.
    fn may_reply_before(&self, deadline: Time) -> bool {
        let is_computing = self.is_runnable() && self.busy_until < deadline;
        self.sockets.has_hidden() && (self.has_input() || is_computing)
    }

    /// Takes the complete replies on the hidden connection. Returns `None` if one is malformed.
    fn take_replies(&mut self) -> Option<Vec<Reply>> {
        self.observer.replies.push(&self.sockets.read_hidden());
        let mut replies = Vec::new();
        while let Some(reply) = self.observer.replies.take().ok()? {
            self.observer.outstanding = self.observer.outstanding.saturating_sub(1);
            replies.push(reply);
        }
        Some(replies)
    }
}
