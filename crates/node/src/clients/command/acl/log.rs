//! The log of denied requests shown by ACL LOG.

use std::collections::VecDeque;

use sim_store::resp3::Reply;
use sim_store::rules::Since;
use sim_store::rules::version::Release;
use sim_store::time::Millis;

const HAS_ENTRY_IDS: Since = Since::redis(7, 2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DenialReason {
    Auth,
    Command,
    Key,
    Channel,
}

impl DenialReason {
    fn word(self) -> &'static str {
        match self {
            DenialReason::Auth => "auth",
            DenialReason::Command => "command",
            DenialReason::Key => "key",
            DenialReason::Channel => "channel",
        }
    }
}

#[derive(Debug, Clone)]
struct AclLogEntry {
    number: u64,
    count: i64,
    reason: DenialReason,
    object: Vec<u8>,
    user: Vec<u8>,
    /// The client's CLIENT LIST line.
    client: String,
    created: Millis,
    updated: Millis,
}

/// The most recent denials, newest first.
#[derive(Debug, Clone, Default)]
pub(super) struct AclLog {
    entries: VecDeque<AclLogEntry>,
    next_id: u64,
}

impl AclLog {
    /// The default value of `acllog-max-len`.
    const LENGTH: usize = 128;
    /// Identical denials within this many milliseconds are merged into one entry.
    const GROUPING_WINDOW_MS: i64 = 60_000;

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }

    pub(super) fn record(
        &mut self,
        reason: DenialReason,
        object: &[u8],
        user: &[u8],
        client: String,
        now: Millis,
    ) {
        let is_same = |entry: &AclLogEntry| {
            entry.reason == reason
                && entry.object == object
                && entry.user == user
                && (now - entry.updated).0 <= AclLog::GROUPING_WINDOW_MS
        };
        if let Some(at) = self.entries.iter().position(is_same)
            && let Some(mut entry) = self.entries.remove(at)
        {
            (entry.count, entry.client, entry.updated) = (entry.count + 1, client, now);
            return self.entries.push_front(entry);
        }
        let (object, user) = (object.to_vec(), user.to_vec());
        let (number, created, updated) = (self.next_id, now, now);
        self.next_id += 1;
        let entry =
            AclLogEntry { number, count: 1, reason, object, user, client, created, updated };
        self.entries.push_front(entry);
        self.entries.truncate(AclLog::LENGTH);
    }

    pub(super) fn show(&self, count: usize, now: Millis, release: Release) -> Reply {
        let entries = self.entries.iter().take(count).map(|entry| {
            let age = (now - entry.created).0;
            let mut fields = vec![
                ("count", Reply::Int(entry.count)),
                ("reason", Reply::bulk(entry.reason.word())),
                ("context", Reply::bulk("toplevel")),
                ("object", Reply::bulk(&entry.object)),
                ("username", Reply::bulk(&entry.user)),
                ("age-seconds", Reply::Double(format!("{}.{:03}", age / 1_000, age % 1_000))),
                ("client-info", Reply::bulk(entry.client.trim_end())),
            ];
            if HAS_ENTRY_IDS.is_in(release) {
                fields.extend([
                    ("entry-id", Reply::Int(entry.number as i64)),
                    ("timestamp-created", Reply::Int(entry.created.0)),
                    ("timestamp-last-updated", Reply::Int(entry.updated.0)),
                ]);
            }
            Reply::map(fields)
        });
        Reply::Array(entries.collect())
    }
}
