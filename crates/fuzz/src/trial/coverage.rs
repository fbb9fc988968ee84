//! Measures protocol coverage by counting protocol decisions. This shows which parts of the
//! protocol a campaign never exercised.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use sim_core::Ids;
use sim_engine::{Invariant, Observer, RecordPayload, Report, Subscription, WorldRecord};
use sim_node::{Coverage, FailEvidence, Notice, PfailReason, PromotionBasis, VoteDenial};

/// Declares [`CoveragePoint`], the list of its variants and their descriptions.
macro_rules! rule_hits {
    ($($(#[$doc:meta])* $hit:ident: $text:literal,)+) => {
        /// A protocol decision that is tracked for coverage.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum CoveragePoint {
            $($(#[$doc])* $hit,)+
        }

        impl CoveragePoint {
            /// All variants, in report order.
            pub const ALL: [CoveragePoint; [$($text),+].len()] = [$(CoveragePoint::$hit),+];
        }

        impl fmt::Display for CoveragePoint {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str([$($text),+][*self as usize])
            }
        }
    };
}

rule_hits! {
    /// An unresponsive node is flagged as PFAIL (§6.1).
    #[serde(rename = "suspicion")]
    Pfail: "a node is flagged as PFAIL",
    /// The node responds before a quorum is reached (§6.5).
    #[serde(rename = "suspicion-over")]
    PfailCleared: "PFAIL is cleared before a quorum is reached",
    /// Failure reports reach the quorum (§6.3).
    #[serde(rename = "failure")]
    FailByQuorum: "a quorum of failure reports turns PFAIL into FAIL",
    /// A node is marked as FAIL by a FAIL message rather than by a local quorum (§5.10).
    #[serde(rename = "failure-told")]
    FailByMessage: "a node is marked as FAIL by a FAIL message",
    /// The FAIL flag is cleared (§6.5).
    #[serde(rename = "failure-over")]
    FailCleared: "FAIL is cleared",
    /// A node that cannot reach a majority of masters stops serving (§6.6).
    Minority: "a node in a minority stops serving",
    /// A node stops serving because some slots are not covered (§6.6).
    MissingSlots: "a node stops serving because slots are not covered",
    /// A replica's data is too old for a failover (§8.2.2).
    DataTooOld: "a replica's data is too old for a failover",
    /// A replica delays its election because of its rank (§8.2.4).
    #[serde(rename = "rank")]
    RankDelay: "a replica delays its election because of its rank",
    /// A replica requests votes (§8.2.8).
    #[serde(rename = "election")]
    VotesRequested: "a replica requests votes",
    /// An election times out without a majority (§8.3b).
    #[serde(rename = "election-lost")]
    ElectionTimedOut: "an election times out",
    /// A replica wins a majority of the votes (§8.6).
    Elected: "a replica is elected",
    /// A replica is promoted by CLUSTER FAILOVER TAKEOVER (§9.15).
    Takeover: "a replica takes over without votes",
    /// A vote is denied because the request has an old epoch (§8.4).
    #[serde(rename = "old-request")]
    DeniedStaleEpoch: "a vote is denied because the request has an old epoch",
    /// A vote is denied because the master already voted in this epoch (§8.4).
    #[serde(rename = "already-voted")]
    DeniedAlreadyVoted: "a vote is denied because the master already voted in this epoch",
    /// A vote is denied because the requester is a master (§8.4).
    #[serde(rename = "master-asks")]
    DeniedRequesterIsMaster: "a vote is denied because the requester is a master",
    /// A vote is denied because the requester's master is unknown (§8.4).
    #[serde(rename = "master-unknown")]
    DeniedMasterUnknown: "a vote is denied because the requester's master is unknown",
    /// A vote is denied because the requester's master is not marked as FAIL (§8.4).
    #[serde(rename = "master-up")]
    DeniedMasterUp: "a vote is denied because the requester's master is up",
    /// A vote is denied because the master recently voted for the same shard (§8.4).
    #[serde(rename = "too-soon")]
    DeniedVotedRecently: "a vote is denied because of a recent vote for the same shard",
    /// A vote is denied because a claimed slot has an owner with a higher epoch (§8.4).
    #[serde(rename = "old-slot")]
    DeniedStaleSlotEpoch: "a vote is denied because a slot has a newer owner",
    /// A replica migrates to an orphaned master (§8.7).
    #[serde(rename = "migration")]
    ReplicaMigration: "a replica migrates to an orphaned master",
    /// A replica completes a full resync (A.9).
    FullSync: "a replica completes a full resync",
}

impl CoveragePoint {
    /// Returns the protocol rule that a notice shows to have been exercised, if it is tracked.
    fn of(notice: &Notice) -> Option<CoveragePoint> {
        Some(match notice {
            Notice::Pfail { reason: PfailReason::PingTimeout { .. }, .. } => CoveragePoint::Pfail,
            Notice::PfailCleared(_) => CoveragePoint::PfailCleared,
            Notice::Fail { evidence: FailEvidence::Majority { .. }, .. } => {
                CoveragePoint::FailByQuorum
            }
            Notice::Fail { evidence: FailEvidence::Message(_), .. } => CoveragePoint::FailByMessage,
            Notice::FailCleared(_) => CoveragePoint::FailCleared,
            Notice::State { reason: Coverage::Minority { .. }, .. } => CoveragePoint::Minority,
            Notice::State { ok: false, .. } => CoveragePoint::MissingSlots,
            Notice::DataTooOld { .. } => CoveragePoint::DataTooOld,
            Notice::ElectionScheduled { rank: 1.., .. } => CoveragePoint::RankDelay,
            Notice::Election { .. } => CoveragePoint::VotesRequested,
            Notice::ElectionExpired { .. } => CoveragePoint::ElectionTimedOut,
            Notice::Promoted { basis: PromotionBasis::Votes { .. }, .. } => CoveragePoint::Elected,
            Notice::Promoted { basis: PromotionBasis::Takeover, .. } => CoveragePoint::Takeover,
            Notice::VoteRefused { reason, .. } => match reason {
                VoteDenial::StaleEpoch(_) => CoveragePoint::DeniedStaleEpoch,
                VoteDenial::AlreadyVoted => CoveragePoint::DeniedAlreadyVoted,
                VoteDenial::IsMaster => CoveragePoint::DeniedRequesterIsMaster,
                VoteDenial::MasterUnknown => CoveragePoint::DeniedMasterUnknown,
                VoteDenial::MasterUp => CoveragePoint::DeniedMasterUp,
                VoteDenial::VotedRecently(_) => CoveragePoint::DeniedVotedRecently,
                VoteDenial::StaleSlotEpoch(..) => CoveragePoint::DeniedStaleSlotEpoch,
                // Not tracked, because only some versions have this rule.
                VoteDenial::JustStarted => return None,
            },
            Notice::ReplicaMigrated { .. } => CoveragePoint::ReplicaMigration,
            Notice::Loaded => CoveragePoint::FullSync,
            _ => return None,
        })
    }
}

/// An observer that counts each `CoveragePoint`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CoverageCounter(pub BTreeMap<CoveragePoint, u64>);

impl CoverageCounter {
    pub(crate) fn of(decisions: &[Notice]) -> CoverageCounter {
        let mut counter = CoverageCounter::default();
        for notice in decisions {
            counter.count(notice);
        }
        counter
    }

    fn count(&mut self, notice: &Notice) {
        if let Some(hit) = CoveragePoint::of(notice) {
            *self.0.entry(hit).or_default() += 1;
        }
    }
}

impl Observer for CoverageCounter {
    fn subscription(&self) -> Subscription {
        Subscription { notices: true, ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        if let RecordPayload::Notice { notice, .. } = &record.payload {
            self.count(notice);
        }
    }
}

/// The decisions and invariants that test cases may have exercised without leaving evidence.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlindSpots {
    pub(crate) paths: BTreeSet<CoveragePoint>,
    pub(crate) invariants: BTreeSet<Invariant>,
}

impl BlindSpots {
    /// The paths that leave evidence in a real server's packets or node table. The others can be
    /// missed: PFAIL may come and go between polls, and log lines may be throttled or reworded.
    const OBSERVABLE_PATHS: [CoveragePoint; 8] = [
        CoveragePoint::FailByQuorum,
        CoveragePoint::FailByMessage,
        CoveragePoint::FailCleared,
        CoveragePoint::Minority,
        CoveragePoint::MissingSlots,
        CoveragePoint::VotesRequested,
        CoveragePoint::Elected,
        CoveragePoint::Takeover,
    ];

    pub(crate) fn of(report: &Report) -> BlindSpots {
        let mut spots = BlindSpots::default();
        if !report.is_sampled() {
            return spots;
        }

        spots
            .invariants
            .extend(Invariant::protocol_rules().filter(|&rule| report.lacks_evidence(rule)));
        spots.paths.extend(CoveragePoint::ALL);
        if !Invariant::protocol_rules().any(|rule| report.is_unobservable(rule)) {
            spots.paths.retain(|path| !BlindSpots::OBSERVABLE_PATHS.contains(path));
        }
        spots
    }

    pub(crate) fn whole_protocol() -> BlindSpots {
        BlindSpots {
            paths: CoveragePoint::ALL.into(),
            invariants: Invariant::protocol_rules().collect(),
        }
    }

    pub(crate) fn union(mut self, other: BlindSpots) -> BlindSpots {
        self.paths.extend(other.paths);
        self.invariants.extend(other.invariants);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_are_unique() {
        let mut all: Vec<String> =
            CoveragePoint::ALL.iter().map(CoveragePoint::to_string).collect();
        assert!(CoveragePoint::ALL.is_sorted());
        all.sort();
        all.dedup();
        assert_eq!(all.len(), CoveragePoint::ALL.len());
    }
}
