//! Wrong rules that a node can be told to follow: what if Redis did not …?
//!
//! Each is a rule of the protocol that is easily forgotten or misunderstood; many were, in early versions of Redis.
//! The table here says what they are called and what they say. What they bring about stands beside the right rule,
//! where the node decides: search for the name. `docs/defects.md` tells where they come from.

/// One table for all that is to be known of them.
macro_rules! defects {
    ($($defect:ident = $name:literal, $sentence:literal;)+) => {
        /// A wrong rule of the protocol.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Defect {
            $(#[doc = concat!("`", $name, "`: ", $sentence)] $defect,)+
        }

        impl Defect {
            /// All of them, in the order of the manual.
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
        "half of the masters count as a majority";
    MinoritiesServe = "minorities-serve",
        "a node goes on serving although it does not reach most masters";
    RejoiningMastersServeAtOnce = "rejoining-masters-serve-at-once",
        "a master that comes back from a minority serves before it has heard what has changed";
    RestartedMastersServeAtOnce = "restarted-masters-serve-at-once",
        "a master that has just been started serves before it has heard what has changed";

    PfailIsFail = "pfail-is-fail",
        "a node that one other node cannot reach has failed for all";
    ReportsNeverExpire = "reports-never-expire",
        "a master's report of a failure counts for ever, until that master takes it back";
    ReplicasReportFailures = "replicas-report-failures",
        "failure reports of replicas count like those of masters";
    FailIsNotTold = "fail-is-not-told",
        "a node that finds out about a failure does not tell the others";
    FailNeverEnds = "fail-never-ends",
        "a master with slots stays in FAIL although it answers again";

    ElectionsKeepTheEpoch = "elections-keep-the-epoch",
        "a replica asks for votes in the present epoch, not in a new one";
    ElectionsAreNotSaved = "elections-are-not-saved",
        "a replica begins an epoch with its election and does not write it down";
    NoRanks = "no-ranks",
        "a replica that has less of the data than others does not let them go first";
    VotesAreNotSaved = "votes-are-not-saved",
        "a master sends its vote and does not write it down";
    TwoVotesInAnEpoch = "two-votes-in-an-epoch",
        "a master votes for every replica that asks, also twice in an epoch";

    EpochsAreNotLearned = "epochs-are-not-learned",
        "a node does not take over the epoch that others are in";
    AssignedEpochsAreForgotten = "assigned-epochs-are-forgotten",
        "an epoch that SET-CONFIG-EPOCH has assigned does not count when the next one is chosen";
    BumpsAreNotSaved = "bumps-are-not-saved",
        "a node takes a new epoch without asking and does not write it down";
    ImportsKeepTheEpoch = "imports-keep-the-epoch",
        "a master that has imported a slot owns it in its old epoch";
    OldEpochsAreBelieved = "old-epochs-are-believed",
        "a node takes over every epoch that it hears of another node, also an older one";
    CollisionsStay = "collisions-stay",
        "two masters that have the same epoch keep it";
    ClaimsIgnoreEpochs = "claims-ignore-epochs",
        "a slot belongs to the node that claimed it last, however old its epoch is";
    ReplicasClaimSlots = "replicas-claim-slots",
        "a replica that speaks of its master's slots gets them";

    OldMastersStayMasters = "old-masters-stay-masters",
        "a master that has lost all its slots to another one does not follow it";
    ManualFailoversDoNotWait = "manual-failovers-do-not-wait",
        "a replica takes over by order before it has all that its master has written";

    MeetingsAreOneSided = "meetings-are-one-sided",
        "a node that is met answers, and does not meet the other one in turn";
    ForgottenNodesReturn = "forgotten-nodes-return",
        "a forgotten node is added again as soon as another node mentions it";
    PingsIntroduce = "pings-introduce",
        "a node adds every node that sends it a PING, not only those that send a MEET";
}

impl Defect {
    /// What it is called.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.facts().0
    }

    /// What a node does that has it, for a student.
    #[must_use]
    pub const fn sentence(self) -> &'static str {
        self.facts().1
    }

    /// The one of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Defect> {
        Defect::ALL.iter().copied().find(|defect| defect.name() == name)
    }
}

/// The wrong rules that a node follows: none, as a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Defects(u64);

const _: () = assert!(Defect::ALL.len() <= u64::BITS as usize);

impl Defects {
    /// Whether this is one of them.
    #[must_use]
    #[inline]
    pub const fn has(self, defect: Defect) -> bool {
        self.0 & 1 << defect as u32 != 0
    }

    /// These and some more.
    #[must_use]
    pub const fn and(self, more: Defects) -> Defects {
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
    fn a_set_has_what_was_put_into_it() {
        for &defect in Defect::ALL {
            assert_eq!(Defect::named(defect.name()), Some(defect), "no name is given twice");
            let alone: Defects = [defect].into_iter().collect();
            assert!(Defect::ALL.iter().all(|&other| alone.has(other) == (other == defect)));
            assert!(!Defects::default().has(defect));
            assert_eq!(alone.and(Defects::default()), alone);
        }
    }
}
