//! The log of denied requests shown by ACL LOG.

use std::collections::VecDeque;

use sim_core::resp3::Reply;
use sim_core::{Millis, Release, Since};

const HAS_ENTRY_IDS: Since = Since::redis(7, 2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DenialReason {
    Auth,
    Command,
    Key,
    Channel,
}

impl DenialReason {
    fn as_str(self) -> &'static str {
        match self {
            DenialReason::Auth => "auth",
            DenialReason::Command => "command",
            DenialReason::Key => "key",
            DenialReason::Channel => "channel",
        }
    }
}

/// The properties by which denied requests are grouped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DeniedRequest {
    pub(super) reason: DenialReason,
    /// `toplevel`, `multi` or `lua`.
    pub(super) context: &'static str,
    pub(super) object: Vec<u8>,
    pub(super) user: Vec<u8>,
}

#[derive(Debug, Clone)]
struct AclLogEntry {
    entry_id: u64,
    count: i64,
    request: DeniedRequest,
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
    /// The number of denials since startup, indexed by [`DenialReason`].
    pub(super) totals: [usize; 4],
}

impl AclLog {
    /// The default value of `acllog-max-len`.
    const MAX_LEN: usize = 128;
    /// Identical denials within this many milliseconds are merged into one entry.
    const GROUPING_WINDOW_MS: i64 = 60_000;

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }

    pub(super) fn record(&mut self, request: DeniedRequest, client: String, now: Millis) {
        self.totals[request.reason as usize] += 1;

        // A repeated denial updates its entry and moves it to the front.
        let duplicate = self.entries.iter().position(|entry| {
            entry.request == request && (now - entry.updated).0 <= AclLog::GROUPING_WINDOW_MS
        });
        if let Some(index) = duplicate {
            let mut entry = self.entries.remove(index).expect("the index was just found");
            entry.count += 1;
            entry.client = client;
            entry.updated = now;
            self.entries.push_front(entry);
            return;
        }

        self.entries.push_front(AclLogEntry {
            entry_id: self.next_id,
            count: 1,
            request,
            client,
            created: now,
            updated: now,
        });
        self.next_id += 1;
        self.entries.truncate(AclLog::MAX_LEN);
    }

    pub(super) fn show(&self, count: usize, now: Millis, release: Release) -> Reply {
        let entries = self.entries.iter().take(count).map(|entry| describe(entry, now, release));
        Reply::Array(entries.collect())
    }
}

/// Formats an entry for ACL LOG.
fn describe(entry: &AclLogEntry, now: Millis, release: Release) -> Reply {
    let age_ms = (now - entry.created).0;
    let mut fields = vec![
        ("count", Reply::Int(entry.count)),
        ("reason", Reply::bulk(entry.request.reason.as_str())),
        ("context", Reply::bulk(entry.request.context)),
        ("object", Reply::bulk(&entry.request.object)),
        ("username", Reply::bulk(&entry.request.user)),
        ("age-seconds", Reply::Double(format!("{}.{:03}", age_ms / 1_000, age_ms % 1_000))),
        ("client-info", Reply::bulk(entry.client.trim_end())),
    ];
    if HAS_ENTRY_IDS.is_in(release) {
        fields.extend([
            ("entry-id", Reply::Int(entry.entry_id as i64)),
            ("timestamp-created", Reply::Int(entry.created.0)),
            ("timestamp-last-updated", Reply::Int(entry.updated.0)),
        ]);
    }
    Reply::map(fields)
}
