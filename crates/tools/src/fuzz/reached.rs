//! Which rules of the protocol have come into play, so that silence can be judged.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use sim_engine::world::observe::{Observer, Record, Wants, What};
use sim_node::effect::Notice;
use sim_node::effect::notice::{Coverage, Denial, FailEvidence, Mandate, Suspicion};
use sim_store::id::Ids;

/// Declares [`RuleHit`], the list of its variants and their descriptions.
macro_rules! rule_hits {
    ($($(#[$doc:meta])* $hit:ident: $text:literal,)+) => {
        /// Something that a node decides by a rule.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum RuleHit {
            $($(#[$doc])* $hit,)+
        }

        impl RuleHit {
            /// All of them, in the order of the report.
            pub const ALL: [RuleHit; [$($text),+].len()] = [$(RuleHit::$hit),+];
        }

        impl fmt::Display for RuleHit {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str([$($text),+][*self as usize])
            }
        }
    };
}

rule_hits! {
    /// A silent node is suspected (§6.1).
    Suspicion: "a node is suspected",
    /// It answers before a majority has said so (§6.5).
    SuspicionOver: "a suspicion ends before a majority shares it",
    /// A majority is counted (§6.3).
    Failure: "a majority is counted for a failure",
    /// The word of a node that has counted is enough (§5.10).
    FailureTold: "a failure is believed by a FAIL message",
    /// A node is in FAIL no more (§6.5).
    FailureOver: "a node is in FAIL no more",
    /// A node that does not reach most masters stops serving (§6.6).
    Minority: "a minority stops serving",
    /// A node that misses slots stops serving (§6.6).
    MissingSlots: "a node stops serving because slots are not covered",
    /// A replica finds its data too old to take over (§8.2.2).
    DataTooOld: "a replica's data is too old",
    /// A replica lets others go first (§8.2.4).
    Rank: "a replica lets another one go first",
    /// A replica asks for votes (§8.2.8).
    Election: "a replica asks for votes",
    /// Too few have voted in time (§8.3b).
    ElectionLost: "an election brings too few votes",
    /// A replica takes over with the votes of a majority (§8.6).
    Elected: "a replica is elected",
    /// A replica takes over without any (§9.15).
    Takeover: "a replica takes over without votes",
    /// A vote is refused: the request is of an epoch that is over (§8.4).
    OldRequest: "a vote is refused: the epoch is over",
    /// A vote is refused: it was given to another replica (§8.4).
    AlreadyVoted: "a vote is refused: it was given",
    /// A vote is refused: a master asks (§8.4).
    MasterAsks: "a vote is refused: a master asks",
    /// A vote is refused: whose replica asks is not known (§8.4).
    MasterUnknown: "a vote is refused: whose replica asks is not known",
    /// A vote is refused: the master has not failed (§8.4).
    MasterUp: "a vote is refused: the master is up",
    /// A vote is refused: another replica has just had one (§8.4).
    TooSoon: "a vote is refused: another replica has just had one",
    /// A vote is refused: a newer owner has a slot (§8.4).
    OldSlot: "a vote is refused: a slot has a newer owner",
    /// A replica goes to a master that has none (§8.7).
    Migration: "a replica goes to a master that has none",
    /// A replica drops its data for its master's (A.9).
    FullSync: "a replica drops its data for its master's",
}

impl RuleHit {
    fn of(notice: &Notice) -> Option<RuleHit> {
        Some(match notice {
            Notice::Pfail { why: Suspicion::Silent { .. }, .. } => RuleHit::Suspicion,
            Notice::PfailCleared(_) => RuleHit::SuspicionOver,
            Notice::Fail { by: FailEvidence::Majority { .. }, .. } => RuleHit::Failure,
            Notice::Fail { by: FailEvidence::Message(_), .. } => RuleHit::FailureTold,
            Notice::FailCleared(_) => RuleHit::FailureOver,
            Notice::State { why: Coverage::Minority { .. }, .. } => RuleHit::Minority,
            Notice::State { ok: false, .. } => RuleHit::MissingSlots,
            Notice::DataTooOld { .. } => RuleHit::DataTooOld,
            Notice::Candidate { rank: 1.., .. } => RuleHit::Rank,
            Notice::Election { .. } => RuleHit::Election,
            Notice::ElectionExpired { .. } => RuleHit::ElectionLost,
            Notice::Promoted { by: Mandate::Votes { .. }, .. } => RuleHit::Elected,
            Notice::Promoted { by: Mandate::Nobody, .. } => RuleHit::Takeover,
            Notice::VoteRefused { why, .. } => match why {
                Denial::OldRequest(_) => RuleHit::OldRequest,
                Denial::AlreadyVoted => RuleHit::AlreadyVoted,
                Denial::IsMaster => RuleHit::MasterAsks,
                Denial::MasterUnknown => RuleHit::MasterUnknown,
                Denial::MasterUp => RuleHit::MasterUp,
                Denial::TooSoon(_) => RuleHit::TooSoon,
                Denial::OldSlot(..) => RuleHit::OldSlot,
                // Only some versions have this rule.
                Denial::JustStarted => return None,
            },
            Notice::Migrated { .. } => RuleHit::Migration,
            Notice::Loaded => RuleHit::FullSync,
            _ => return None,
        })
    }
}

/// Counts turns.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reached(pub BTreeMap<RuleHit, u64>);

impl Observer for Reached {
    fn wants(&self) -> Wants {
        Wants { notices: true, ..Wants::default() }
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        if let What::Notice { notice, .. } = &record.what
            && let Some(turn) = RuleHit::of(notice)
        {
            *self.0.entry(turn).or_default() += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_turn_is_told_in_its_own_words() {
        let mut all: Vec<String> = RuleHit::ALL.iter().map(RuleHit::to_string).collect();
        assert!(RuleHit::ALL.is_sorted());
        all.sort();
        all.dedup();
        assert_eq!(all.len(), RuleHit::ALL.len());
    }
}
