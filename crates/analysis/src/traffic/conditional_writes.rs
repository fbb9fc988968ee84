//! Finds the conditional writes, such as SET NX, that succeeded without the client's knowledge.
//!
//! The retry of such a write is declined. The data is right, but the client may take its own claim
//! for that of another client. A script is not examined, because its reply can have any meaning.

use std::collections::{BTreeMap, BTreeSet};

use crate::traffic::TrafficAudit;
use crate::traffic::command::{SentCommand, digest};
use crate::traffic::effects::for_each_string;
use crate::traffic::retries::SurvivingWrite;
use sim_core::Reply;

/// A write whose success makes its own condition false.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConditionalWrite {
    key: u32,
    /// The digest of the field, member or destination, unless the claim is for the key itself.
    target_digest: Option<u64>,
    /// The digest of the value by which a client can recognise its claim.
    value: u64,
}

impl ConditionalWrite {
    pub(super) fn of(name: &str, key: u32, args: &[Vec<u8>]) -> Option<ConditionalWrite> {
        let (part, value) = match (name, args) {
            ("setnx" | "msetnx", [_, _, value, ..]) => (None, value),
            ("set", [_, _, value, options @ ..])
                if has_any_option(options, &["nx", "ifeq", "ifdeq"]) =>
            {
                (None, value)
            }
            ("msetex", [_, _, _, value, options @ ..]) if has_any_option(options, &["nx"]) => {
                (None, value)
            }
            ("hsetnx", [_, _, field, value]) => (Some(field), value),
            ("hsetex", [_, _, options @ .., field, value])
                if has_any_option(options, &["nx", "fnx"]) =>
            {
                (Some(field), value)
            }
            ("zadd" | "geoadd", [_, _, options @ .., member])
                if has_any_option(options, &["nx"]) =>
            {
                (Some(member), member)
            }
            ("copy" | "renamenx", [_, _, to, options @ ..])
                if !has_any_option(options, &["replace"]) =>
            {
                (Some(to), to)
            }
            _ => return None,
        };
        Some(ConditionalWrite { key, target_digest: part.map(digest), value: digest(value) })
    }
}

fn has_any_option(options: &[Vec<u8>], names: &[&str]) -> bool {
    options
        .iter()
        .any(|option| names.iter().any(|name| option.eq_ignore_ascii_case(name.as_bytes())))
}

#[derive(Debug, Default)]
pub(super) struct ConditionalWriteLog {
    by_command: BTreeMap<usize, ConditionalWrite>,
    /// For each claimed key and value, the last command that returned the value to a client.
    last_read: BTreeMap<(u32, u64), Option<usize>>,
}

impl ConditionalWriteLog {
    pub(super) fn sent(&mut self, command: usize, write: ConditionalWrite) {
        self.by_command.insert(command, write);
        self.last_read.entry((write.key, write.value)).or_default();
    }

    pub(super) fn client_received(&mut self, command: usize, key: u32, reply: &Reply) {
        if self.last_read.is_empty() {
            return;
        }
        for_each_string(reply, &mut |value| {
            if let Some(last) = self.last_read.get_mut(&(key, value)) {
                *last = (*last).max(Some(command));
            }
        });
    }

    fn is_read_back(&self, command: usize) -> bool {
        let ConditionalWrite { key, value, .. } = self.by_command[&command];
        self.last_read[&(key, value)] > Some(command)
    }
}

impl TrafficAudit {
    /// Returns the claims that succeeded unseen and whose retry was declined, unless a client then
    /// read the value back or wrote it anew, as it does after a lease has expired.
    pub(super) fn unseen_conditional_writes(&self, writes: &[SurvivingWrite]) -> BTreeSet<usize> {
        let surviving: BTreeSet<usize> = writes.iter().map(|write| write.command).collect();
        let mut holders = BTreeMap::new();
        let mut unseen = BTreeMap::new();

        for (index, command) in self.commands.iter().enumerate() {
            let Some((key, _)) = command.key else { continue };
            if !self.connection_of(command).is_real {
                continue;
            }
            let claim = self.conditional_writes.by_command.get(&index);
            let target = claim.map_or((key, None), |claim| (claim.key, claim.target_digest));

            if command.write.is_some() {
                // A pipeline of SETNX and EXPIRE sets the TTL whichever client has the claim.
                if command.is_served() && !command.name.contains("expire") {
                    holders.remove(&target);
                    unseen.remove(&target);
                }
                if claim.is_some() && surviving.contains(&index) {
                    holders.insert(target, index);
                }
            } else if claim.is_some()
                && let Some(&holder) = holders.get(&target)
                && self.is_declined_retry(&self.commands[holder], command)
            {
                unseen.insert(target, holder);
            }
        }
        unseen
            .into_values()
            .filter(|&holder| !self.conditional_writes.is_read_back(holder))
            .collect()
    }

    fn is_declined_retry(&self, first: &SentCommand, second: &SentCommand) -> bool {
        if !second.is_served() || !self.may_have_timed_out(first, second.sent_at) {
            return false;
        }
        // A client can give up without closing the connection, and then discards the late reply.
        first.received_at.is_none_or(|(at, _)| at > second.sent_at && first.digest == second.digest)
    }
}
