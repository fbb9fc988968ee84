//! Out-of-band commands, with which a run observes its nodes.
//!
//! They travel over a hidden connection that bypasses the network. The server sees it as an
//! ordinary client, so it appears in CLIENT LIST and counts towards `maxclients`.

use crate::real::lockstep::node::Running;
use crate::real::lockstep::{Cluster, LockstepError};
use sim_engine::codec::{Replies, split_args, write_command};
use sim_engine::network::NodeNo;
use sim_store::resp::{Args, Reply, args};
use sim_store::time::Span;

/// How long a node may compute without replying before it counts as busy. This is `MAX_DRIFT`.
const PATIENCE: Span = Span::millis(1);

/// The state of a process's hidden connection.
#[derive(Debug, Default)]
pub(super) struct PeekState {
    replies: Replies,
    /// The number of commands that have not been answered.
    outstanding: usize,
}

/// The AUTH commands for every password that the run has configured, oldest first.
#[derive(Debug, Default)]
pub(super) struct Logins(Vec<Args>);

impl Logins {
    pub(super) fn learn_config(&mut self, text: &str) {
        let lines = text.lines().filter_map(|line| split_args(line.as_bytes()));
        lines.for_each(|words| self.learn_directive(&words));
    }

    pub(super) fn learn(&mut self, command: &Args) {
        match &command[..] {
            [config, set, pairs @ ..] if is(config, "config") && is(set, "set") => {
                pairs.chunks(2).for_each(|pair| self.learn_directive(pair));
            }
            [acl, setuser, user, rules @ ..] if is(acl, "acl") && is(setuser, "setuser") => {
                self.learn_user(user, rules);
            }
            _ => {}
        }
    }

    fn learn_directive(&mut self, words: &[Vec<u8>]) {
        match words {
            [name, password] if is(name, "requirepass") => self.add(b"default", password),
            [name, user, rules @ ..] if is(name, "user") => self.learn_user(user, rules),
            _ => {}
        }
    }

    fn learn_user(&mut self, user: &[u8], rules: &[Vec<u8>]) {
        for rule in rules {
            if let Some(password) = rule.strip_prefix(b">").or(is(rule, "nopass").then_some(rule)) {
                self.add(user, password);
            }
        }
    }

    fn add(&mut self, user: &[u8], password: &[u8]) {
        let login = args([b"AUTH", user, password]);
        self.0.retain(|known| *known != login);
        self.0.push(login);
    }
}

fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

fn starts_with_error(replies: &[Reply], prefix: &str) -> bool {
    replies.first().and_then(Reply::error).is_some_and(|error| error.starts_with(prefix))
}

impl Cluster {
    /// Executes commands on a node at once, whatever the state of the network. Virtual time does
    /// not advance, but the server's event loop runs, so equal runs must make equal peeks.
    ///
    /// Returns `None` if the node is down, paused, not listening, out of client slots or blocked.
    /// A blocked node executes the commands later, and its replies are discarded.
    ///
    /// # Errors
    /// Fails if a command is not allowed. See also [`Cluster::step`].
    pub fn peek(
        &mut self,
        node: NodeNo,
        commands: &[Args],
    ) -> Result<Option<Vec<Reply>>, LockstepError> {
        for command in commands {
            self.allowlist.command(command)?;
            self.logins.learn(command);
        }
        let replies = self.exchange(node, commands)?;
        if !replies.as_ref().is_some_and(|replies| starts_with_error(replies, "NOAUTH")) {
            return Ok(replies);
        }
        // Other users are a last resort, because they may lack permissions.
        let mut logins: Vec<Args> = self.logins.0.iter().rev().cloned().collect();
        logins.sort_by_key(|login| login[1] != b"default");
        for login in logins {
            match self.exchange(node, &[login])? {
                None => return Ok(None),
                Some(reply) if reply[0].error().is_none() => return self.exchange(node, commands),
                Some(_) => {}
            }
        }
        Ok(replies)
    }

    /// Sends commands on the hidden connection, and gives the node turns until it has replied.
    fn exchange(
        &mut self,
        node: NodeNo,
        commands: &[Args],
    ) -> Result<Option<Vec<Reply>>, LockstepError> {
        let (address, now) = (self.address(node), self.now);
        let Some(running) = self.observed(node) else { return Ok(None) };
        if running.is_runnable() && running.busy_until >= now + PATIENCE {
            return Ok(None);
        }
        // Sending more commands to a blocked server would only build up a backlog.
        let stale = running.take_replies().ok_or(LockstepError::InvalidReply(address));
        if stale.map(|_| running.sockets.has_hidden() && running.observer.outstanding > 0)? {
            return Ok(None);
        }
        if !running.sockets.has_hidden() {
            running.observer = PeekState::default();
            if !running.sockets.connect_hidden(address) {
                return Ok(None);
            }
        }
        let mut bytes = Vec::new();
        commands.iter().for_each(|command| write_command(command, &mut bytes));
        running.sockets.send_hidden(&bytes);
        running.observer.outstanding = commands.len();

        let (mut replies, mut limit) = (Vec::new(), running.busy_until.max(now) + PATIENCE);
        while replies.len() < commands.len() {
            self.run_turn(node, true)?;
            let Some(running) = self.observed(node) else { return Ok(None) };
            let new = running.take_replies().ok_or(LockstepError::InvalidReply(address))?;
            if !new.is_empty() {
                limit = running.busy_until + PATIENCE;
            }
            replies.extend(new);
            let can_continue =
                running.has_input() || (running.is_runnable() && running.busy_until < limit);
            let is_rejected = starts_with_error(&replies, "ERR max number of clients");
            let is_stuck = !(can_continue && running.sockets.has_hidden());
            if is_rejected || (is_stuck && replies.len() < commands.len()) {
                return Ok(None);
            }
        }
        Ok(Some(replies))
    }

    fn observed(&mut self, node: NodeNo) -> Option<&mut Running> {
        self.nodes[node.index()].running.as_mut().filter(|running| !running.is_paused)
    }
}

impl Running {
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
