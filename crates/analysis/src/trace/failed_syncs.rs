//! Finds the replicas whose syncs keep failing, and describes the reason. All reports use these
//! words, which name the directive but never its value.

use std::collections::BTreeMap;

use crate::trace::{EventKind, Trace};
use sim_engine::NodeNo;
use sim_node::{Notice, SyncFailure};

/// A period in which a replica's syncs fail for one reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FailedSync {
    pub replica: NodeNo,
    pub failure: SyncFailure,
    /// The index of the first failure, or `None` if it precedes the trace's events.
    pub event: Option<usize>,
    pub end: FailedSyncEnd,
}

/// The end of a [`FailedSync`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailedSyncEnd {
    /// The run ended first.
    Ongoing,
    /// The replica was promoted in this event, without having synced again.
    Promoted(usize),
    /// In this event, the replica got past the failure, changed its master or exited.
    Ended(usize),
}

impl Trace<'_> {
    /// Returns the periods in which syncs failed, in the order of their start. A run on real servers
    /// has none.
    #[must_use]
    pub fn failed_syncs(&self) -> Vec<FailedSync> {
        let end = FailedSyncEnd::Ongoing;
        let mut periods = Vec::new();
        // The position of each replica's latest period, until it syncs or exits.
        let mut unsynced = BTreeMap::new();
        for (replica, view) in self.initial_view().nodes() {
            if let Some(failure) = view.sync_failure() {
                unsynced.insert(replica, periods.len());
                periods.push(FailedSync { replica, failure, event: None, end });
            }
        }

        for (index, event) in self.events.iter().enumerate() {
            let Some(replica) = event.kind.node() else { continue };
            let latest = unsynced.get(&replica).map(|&position| &mut periods[position]);
            if let Some(period) = latest {
                match event.kind {
                    // A promotion also clears the failure, and either notice may come first.
                    EventKind::Notice(_, Notice::Promoted { .. }) => {
                        period.end = FailedSyncEnd::Promoted(index);
                        unsynced.remove(&replica);
                    }
                    EventKind::Notice(_, Notice::SyncFailure(_)) if period.end == end => {
                        period.end = FailedSyncEnd::Ended(index);
                    }
                    EventKind::Notice(_, Notice::MasterLink { up: true })
                    | EventKind::Exited(..) => {
                        if period.end == end {
                            period.end = FailedSyncEnd::Ended(index);
                        }
                        unsynced.remove(&replica);
                    }
                    _ => {}
                }
            }
            if let EventKind::Notice(_, Notice::SyncFailure(Some(failure))) = event.kind {
                unsynced.insert(replica, periods.len());
                periods.push(FailedSync { replica, failure, event: Some(index), end });
            }
        }
        periods
    }
}

/// Returns the reason for a failed sync as a clause, which can follow "because" or a colon.
#[must_use]
pub fn describe_sync_failure(failure: SyncFailure) -> String {
    match failure {
        SyncFailure::PasswordMissing => {
            "the master required a password, and `masterauth` was not set".to_owned()
        }
        SyncFailure::PasswordRejected => {
            "the master rejected the password in `masterauth`".to_owned()
        }
        SyncFailure::UserRejected => {
            "the master rejected `masteruser` with the password in `masterauth`".to_owned()
        }
        SyncFailure::PasswordNotWanted => {
            "`masterauth` was set, but the master had no password".to_owned()
        }
        SyncFailure::HeldDown => "its replication link was down from the start".to_owned(),
        SyncFailure::RdbVersion(version) => {
            format!("the master sent RDB version {version}, which the replica cannot load")
        }
        SyncFailure::RdbSignature => {
            "the master sent an RDB in Valkey's format, which the replica cannot load".to_owned()
        }
        SyncFailure::RdbType(version) => {
            format!("the master's RDB (version {version}) had a type that the replica cannot load")
        }
    }
}
