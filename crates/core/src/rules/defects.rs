//! Defects that can be injected into a node to show why a protocol rule is needed.
//!
//! Each defect breaks a rule that is easy to overlook, and many were real bugs in early Redis
//! releases. This file only holds the names and descriptions. To find the implementation of a
//! defect, search for its variant. See `docs/tables/defects.md` for background.

/// Generates [`Defect`] from a table of variants, names and descriptions.
macro_rules! defects {
    ($($defect:ident = $name:literal, $sentence:literal;)+) => {
        /// A deliberate protocol bug that can be injected into a node.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Defect {
            $(#[doc = concat!("`", $name, "`: ", $sentence)] $defect,)+
        }

        impl Defect {
            /// Every defect, in the order used by the manual.
            pub const ALL: &[Defect] = &[$(Defect::$defect),+];

            const fn facts(self) -> (&'static str, &'static str) {
                match self {
                    $(Defect::$defect => ($name, $sentence),)+
                }
            }
        }
    };
}

defects! {
    HalfIsAMajority = "half-is-a-majority",
        "exactly half of the masters is enough for a quorum";
    MinoritiesServe = "minorities-serve",
        "a node keeps serving clients when it cannot reach a majority of masters";
    RejoiningMastersServeAtOnce = "rejoining-masters-serve-at-once",
        "a master that rejoins from a minority partition serves clients without waiting for \
            configuration updates";
    RestartedMastersServeAtOnce = "restarted-masters-serve-at-once",
        "a restarted master serves clients without waiting for configuration updates";

    PfailIsFail = "pfail-is-fail",
        "a node marks a peer as FAIL as soon as it flags it as PFAIL, without a quorum";
    ReportsNeverExpire = "reports-never-expire",
        "failure reports never expire, and count until the reporting master retracts them";
    ReplicasReportFailures = "replicas-report-failures",
        "failure reports from replicas count towards the quorum";
    FailIsNotTold = "fail-is-not-told",
        "a node that marks a peer as FAIL does not broadcast a FAIL message";
    FailNeverEnds = "fail-never-ends",
        "the FAIL flag of a master with slots is never cleared, even when it is reachable again";

    ElectionsKeepTheEpoch = "elections-keep-the-epoch",
        "a replica requests votes without incrementing the current epoch";
    ElectionsAreNotSaved = "elections-are-not-saved",
        "a replica does not persist the epoch that it increments for its election";
    NoRanks = "no-ranks",
        "replicas ignore their rank, so the most up-to-date replica gets no head start";
    VotesAreNotSaved = "votes-are-not-saved",
        "a master grants its vote without persisting it to nodes.conf";
    TwoVotesInAnEpoch = "two-votes-in-an-epoch",
        "a master can vote more than once in the same epoch";

    EpochsAreNotLearned = "epochs-are-not-learned",
        "a node does not adopt a higher current epoch from its peers";
    AssignedEpochsAreForgotten = "assigned-epochs-are-forgotten",
        "SET-CONFIG-EPOCH does not raise the current epoch, so the assigned epoch can be reused";
    BumpsAreNotSaved = "bumps-are-not-saved",
        "a node that bumps its config epoch without consensus does not persist it";
    ImportsKeepTheEpoch = "imports-keep-the-epoch",
        "a master does not bump its config epoch after importing a slot";
    OldEpochsAreBelieved = "old-epochs-are-believed",
        "a node accepts any config epoch that a peer announces, even one lower than the known epoch";
    CollisionsStay = "collisions-stay",
        "config epoch collisions between masters are never resolved";
    ClaimsIgnoreEpochs = "claims-ignore-epochs",
        "the most recent claim to a slot wins, regardless of its config epoch";
    ReplicasClaimSlots = "replicas-claim-slots",
        "a replica that advertises its master's slots is recorded as their owner";

    OldMastersStayMasters = "old-masters-stay-masters",
        "a master that loses all its slots does not become a replica of the new owner";
    ManualFailoversDoNotWait = "manual-failovers-do-not-wait",
        "in a manual failover, the replica does not wait to catch up with its master's offset";

    MeetingsAreOneSided = "meetings-are-one-sided",
        "a node replies to MEET but does not add the sender to its node table";
    ForgottenNodesReturn = "forgotten-nodes-return",
        "CLUSTER FORGET does not blacklist the node, so gossip adds it back immediately";
    PingsIntroduce = "pings-introduce",
        "a node adds an unknown sender on PING, not only on MEET";
}

impl Defect {
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.facts().0
    }

    /// Returns a one-line description for the manual.
    #[must_use]
    pub const fn description(self) -> &'static str {
        self.facts().1
    }

    /// Looks up a defect by name.
    #[must_use]
    pub fn named(name: &str) -> Option<Defect> {
        Defect::ALL.iter().copied().find(|defect| defect.name() == name)
    }
}

/// A set of injected defects. Empty by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Defects(u64);

const _: () = assert!(Defect::ALL.len() <= u64::BITS as usize);

impl Defects {
    #[must_use]
    #[inline]
    pub const fn has(self, defect: Defect) -> bool {
        self.0 & 1 << defect as u32 != 0
    }

    /// Returns the union of the two sets.
    #[must_use]
    pub const fn union(self, more: Defects) -> Defects {
        Defects(self.0 | more.0)
    }
}

impl FromIterator<Defect> for Defects {
    fn from_iter<I: IntoIterator<Item = Defect>>(defects: I) -> Defects {
        Defects(defects.into_iter().fold(0, |all, defect| all | 1 << defect as u32))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_contains_only_inserted_defects() {
        for &defect in Defect::ALL {
            assert_eq!(Defect::named(defect.name()), Some(defect), "duplicate name");
            let alone: Defects = [defect].into_iter().collect();
            assert!(Defect::ALL.iter().all(|&other| alone.has(other) == (other == defect)));
            assert!(!Defects::default().has(defect));
            assert_eq!(alone.union(Defects::default()), alone);
        }
    }
}
