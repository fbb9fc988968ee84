//! Which server a node is, and by which rules it differs from Redis 6.2.3.
//!
//! The code follows the rules of Redis 6.2.3. A rule that another version changed is a line in the table here, and a
//! condition beside the old rule, where the node decides: search for the name. Times are in [`Timing`], what the
//! cluster bus logs is in `crates/node/src/bus/lines.rs`. `docs/versions.md` tells users of all of them.
//!
//! [`Timing`]: crate::rules::Timing

use std::fmt;

use crate::rules::Since;
use Release::{Redis, Valkey};

/// A server program and the three parts of its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    /// Redis
    Redis(u8, u8, u8),
    /// Valkey, which began as Redis 7.2.4.
    Valkey(u8, u8, u8),
}

impl Release {
    /// Whether it is older than Redis 7, which changed the words of many errors.
    #[must_use]
    pub const fn is_before_7(self) -> bool {
        matches!(self, Redis(..7, ..))
    }

    /// Whether it is older than Redis 7.2, with which Valkey began.
    #[must_use]
    pub const fn is_before_7_2(self) -> bool {
        matches!(self, Redis(..7, ..) | Redis(7, ..2, _))
    }

    /// Its number.
    #[must_use]
    pub const fn number(self) -> (u8, u8, u8) {
        let (Redis(major, minor, patch) | Valkey(major, minor, patch)) = self;
        (major, minor, patch)
    }

    /// Whether it logs as Redis 7.2 and later do: the names of nodes stand there, and fewer lines are warnings.
    #[must_use]
    pub const fn names_nodes(self) -> bool {
        Since::redis(7, 2).is_in(self)
    }

    /// Whether a replica keeps what it knew of its old master, and its own replicas, until the data set of its new master
    /// has come.
    #[must_use]
    pub const fn keeps_history_while_syncing(self) -> bool {
        Since::redis(7, 0).is_in(self)
    }

    /// Whether replicas get a data set over a second connection, the "rdb channel", while the stream comes over the
    /// first.
    #[must_use]
    pub const fn has_rdb_channel(self) -> bool {
        Since::redis(8, 0).is_in(self)
    }
}

/// What has a rule that no release has: one that would end a weakness.
const NO_RELEASE: Release = Redis(0, 0, 0);

/// One table for all that is to be known of them: a name, the releases that have it, a sentence.
macro_rules! rules {
    ($($rule:ident = $name:literal, $releases:pat, $sentence:literal;)+) => {
        /// A rule that another version has, and Redis 6.2.3 has not.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Rule {
            $(#[doc = concat!("`", $name, "`: ", $sentence)] $rule,)+
        }

        impl Rule {
            /// All of them, in the order of the manual.
            pub const ALL: &[Rule] = &[$(Rule::$rule),+];

            const fn facts(self) -> (&'static str, &'static str) {
                match self {
                    $(Rule::$rule => ($name, $sentence),)+
                }
            }

            /// Whether a release has it.
            #[must_use]
            pub const fn is_in(self, release: Release) -> bool {
                match self {
                    $(Rule::$rule => matches!(release, $releases),)+
                }
            }
        }
    };
}

rules! {
    // Failure detection (§6).
    SoleMasterDecides = "sole-master-decides", Redis(7, 2.., _) | Redis(8.., ..) | Valkey(..),
        "the only master of a cluster marks a silent replica as failing";
    SlotOwnersReport = "slot-owners-report", Valkey(8.., ..),
        "only masters that own slots report failures and count as reporters";
    SuspicionDecides = "suspicion-decides", Valkey(8.., ..),
        "a master with slots looks for a majority as soon as it suspects a node, not only when gossip arrives";
    ReportsInSeconds = "reports-in-seconds", Valkey(9.., ..),
        "the time of a failure report is rounded up to the next full second";
    OtherIdMeansFail = "other-id-means-fail", Valkey(8, 1.., _) | Valkey(9.., ..),
        "a node at whose address another node answers is marked as failing";
    LostPingsAreGivenUp = "lost-pings-are-given-up", NO_RELEASE,
        "a connection is made anew if a ping on it got no answer for a node timeout, even if the other node sends pings of its own";
    ClocksAreSteady = "clocks-are-steady", NO_RELEASE,
        "a node measures time with a clock that cannot be set";
    MinoritiesDecideNothing = "minorities-decide-nothing", NO_RELEASE,
        "a node that was in a minority or stood still less than half a node timeout ago marks no other node as failing, and reports none";
    NewcomersDecideNothing = "newcomers-decide-nothing", NO_RELEASE,
        "a node marks no other node as failing before it has counted the masters and knows the owners of all slots";

    // Elections (§8.1 to §8.3).
    FailureActsAtOnce = "failure-acts-at-once", Valkey(9.., ..),
        "a replica reacts to the failure of its master at once, not at the next cron";
    DelaysAreShort = "delays-are-short", Valkey(9.., ..),
        "the delays before an election are multiples of a thirtieth of the node timeout, not of half a second";
    ShardsTakeTurns = "shards-take-turns", Valkey(8, 1.., _) | Valkey(9.., ..),
        "if several shards have failed, each waits for those whose shard id is smaller";
    TiesGoById = "ties-go-by-id", Valkey(8, 1.., _) | Valkey(9.., ..),
        "of two replicas that have as much of the data, the one with the smaller id goes first";
    BestReplicaAsksAtOnce = "best-replica-asks-at-once", Valkey(9, 1.., _),
        "the replica with the most data does not wait if all replicas of its master say that the master has failed";
    BestReplicaForcesVotes = "best-replica-forces-votes", Valkey(9, 1.., _),
        "such a replica gets the votes of masters that still reach its master, too";
    FailureMarksEnd = "failure-marks-end", NO_RELEASE,
        "a replica says that its master has failed only until it has another master";
    ElectionsRestart = "elections-restart", Valkey(8, 1.., _) | Valkey(9.., ..),
        "a replica forgets an election that is won, or that it cannot win any more, and may begin another one at once";
    VotesNeedARequest = "votes-need-a-request", NO_RELEASE,
        "a replica counts no votes before it has asked for them: those of an election that it has given up are void";
    RequestsAreRepeated = "requests-are-repeated", NO_RELEASE,
        "a replica asks the masters that have not voted for it again every half second until its election is over";
    OrderedElectionsAreRepeated = "ordered-elections-are-repeated", NO_RELEASE,
        "a replica that was told to take over asks for votes again in a new epoch if it lacks them after half a second, and masters may vote for it at once";
    CandidatesHaveVoted = "candidates-have-voted", NO_RELEASE,
        "a replica that asks for votes has used its own in that epoch: when it has won, it votes for no rival";
    EmptyMastersAreReplaced = "empty-masters-are-replaced", Valkey(8.., ..),
        "a replica takes over from a failed master that owns no slots, too";
    OldMastersHaveFreshData = "old-masters-have-fresh-data", NO_RELEASE,
        "the data of a master that becomes a replica count as up to date at that moment";
    OldOffsetsDoNotCount = "old-offsets-do-not-count", NO_RELEASE,
        "a replica that has got another master says that its offset is 0 until it is in sync with that master";
    EmptyReplicasWait = "empty-replicas-wait", NO_RELEASE,
        "a replica that has got no data of its master since its start does not take over, not even by order";

    // Votes (§8.4).
    VotesAreNotSpaced = "votes-are-not-spaced", Valkey(8, 1.., _) | Valkey(9.., ..),
        "a master may vote for two replicas of the same master one right after the other";
    RefusalsExplain = "refusals-explain", Valkey(8, 1.., _) | Valkey(9.., ..),
        "a replica that is refused a vote because its epoch is old is told the newer one";
    TakeoversHaveNoVote = "takeovers-have-no-vote", NO_RELEASE,
        "a master that was told to take over does not vote until the old master replicates it";
    ClaimedSlotsAreHandedOver = "claimed-slots-are-handed-over", NO_RELEASE,
        "with `slots-are-handed-over` the new master gets only those slots that the old one says it has";
    FailedOwnersAreGossiped = "failed-owners-are-gossiped", NO_RELEASE,
        "each heartbeat speaks of all failed masters that own slots, also of those without an address";
    MinoritiesDoNotVote = "minorities-do-not-vote", NO_RELEASE,
        "a master that was in a minority or stood still less than half a node timeout ago does not vote: it may have been replaced";
    RestartedMastersDoNotVote = "restarted-masters-do-not-vote", Valkey(9, 1.., _),
        "a master does not vote in the two seconds after its start in which it does not serve";

    // Manual failovers and replication (§8.5).
    PlannedFailoversNeedALink = "planned-failovers-need-a-link", NO_RELEASE,
        "in a manual failover a replica compares its offset with that of its master only while it gets the stream of that master";
    WinnersTellLater = "winners-tell-later", Redis(8, 4.., _) | Valkey(8, 1.., _) | Valkey(9.., ..),
        "the winner of a manual failover ends it before it tells the others, so its message does not say that writes are paused";
    FailoverPauseEnds = "failover-pause-ends", Redis(7.., ..) | Valkey(..),
        "after a manual failover writes go on at once, not when ten seconds are over";
    FullSyncsWait = "full-syncs-wait", Redis(7.., ..) | Valkey(..),
        "a full sync begins five seconds after a replica has asked for it: `repl-diskless-sync` is `yes` by default";

    // Epochs, slots and roles (§2.8, §5.6 to §5.11, §9.9).
    ElectionsComeFirst = "elections-come-first", NO_RELEASE,
        "a master whose own replica asks for votes takes no new epoch by itself until the election is over and the replica has been heard again, and the replica leaps as with `successors-leap`";
    SuccessorsLeap = "successors-leap", NO_RELEASE,
        "a replica that takes over chooses an epoch that is greater than any which it may have missed";
    DeadOwnersAreToldOf = "dead-owners-are-told-of", NO_RELEASE,
        "a master that claims slots with the epoch of their failed owner is told so, and takes a new epoch";
    EpochsAreTold = "epochs-are-told", Redis(8, 4.., _) | Valkey(8, 1.., _) | Valkey(9.., ..),
        "a node that takes a new epoch tells all others at once";
    FollowersTellAll = "followers-tell-all", Redis(8, 4.., _) | Valkey(8, 1.., _) | Valkey(9.., ..),
        "a node that follows a new master tells all others at once";
    SlotsAreHandedOver = "slots-are-handed-over", Redis(7, 4.., _) | Redis(8.., ..) | Valkey(9.., ..),
        "when a master says that it replicates another node of its shard, its slots belong to that node at once";
    SlotsWaitForTheirOwner = "slots-wait-for-their-owner", Valkey(8, ..),
        "when a master says that it replicates another node of its shard, its slots stay with it until that node claims them";
    LeftSlotsWait = "left-slots-wait", NO_RELEASE,
        "when a master says that it replicates a node of another shard, its slots stay with it until another node claims them";
    ReplacedHeirsGetNothing = "replaced-heirs-get-nothing", NO_RELEASE,
        "slots are not handed over to a node that has been replaced itself since";
    OldRolesAreDropped = "old-roles-are-dropped", Valkey(8.., ..),
        "the message of a master that steps down is ignored if its epoch is older than what is known";
    OldConnectionsEnd = "old-connections-end", Redis(7.., ..) | Valkey(..),
        "if a node connects anew, its connection from before is closed, with all that was still on the way";
    UnsentMessagesAreLost = "unsent-messages-are-lost", NO_RELEASE,
        "what a node could not deliver on a connection is lost when it closes that, and does not arrive after a partition";
    OldMessagesAreDropped = "old-messages-are-dropped", NO_RELEASE,
        "a message is ignored if its sender, or a replica of that one, has said something newer since";
    ReplicasClaimNothing = "replicas-claim-nothing", Valkey(8.., ..),
        "what a replica says of its master's slots and epoch is compared with nothing";
    UnclaimedSlotsAreFree = "unclaimed-slots-are-free", Redis(7.., ..) | Valkey(..),
        "a slot that its owner does not claim any more goes to the next node that claims it, whatever the epochs are";
    SlotsGoToMasters = "slots-go-to-masters", Redis(7.., ..) | Valkey(..),
        "SETSLOT refuses to give a slot to a replica";
    ReplicasChangeNoSlots = "replicas-change-no-slots", NO_RELEASE,
        "a replica refuses ADDSLOTS and DELSLOTS";
    NewOwnersTakeAnEpoch = "new-owners-take-an-epoch", NO_RELEASE,
        "a master that is given a slot by SETSLOT takes a new epoch, also if it has not imported the slot: one that is greater than any which it may have missed";
    LastSlotMakesAReplica = "last-slot-makes-a-replica", Redis(7.., ..) | Valkey(..),
        "a master that gives its last slot away by SETSLOT becomes a replica of the new owner in the same command";
    ReplicasFollowMasters = "replicas-follow-masters", Redis(7.., ..) | Valkey(..),
        "a replica of a replica goes over to the master of that one";
    ReplicasFollowAtOnce = "replicas-follow-at-once", Valkey(8.., ..),
        "a replica goes over to the new master as soon as its own says that it is a replica now";
    ReplicasLoadNoEpoch = "replicas-load-no-epoch", Redis(7.., ..) | Valkey(..),
        "a replica that is started does not take the epoch of its master in nodes.conf for its own";
    ReplicasKnowOpenSlots = "replicas-know-open-slots", Valkey(8.., ..),
        "SETSLOT goes to the replicas, too, and waits while writes are paused: open slots survive a failover, and come with a full sync";
    SetslotWaitsForReplicas = "setslot-waits-for-replicas", Valkey(8.., ..),
        "with `replicas-know-open-slots` a master carries SETSLOT out only when its replicas have acknowledged it, and answers NOREPLICAS after 2 s";
    SplitKeysWait = "split-keys-wait", Redis(7.., ..) | Valkey(..),
        "a command with several keys, of which some have moved already, is answered with TRYAGAIN and not with ASK";
    ImportsFollowFailovers = "imports-follow-failovers", Valkey(8.., ..),
        "a node that imports a slot believes that the slot has a new owner";
    MovedSlotsAreSynced = "moved-slots-are-synced", NO_RELEASE,
        "SETSLOT is answered when the new owner of the slot is safe on the disk, and a node that starts syncs its nodes.conf";
    MovesNeedAMajority = "moves-need-a-majority", NO_RELEASE,
        "SETSLOT gives a slot to a node only while most masters answer";
    OpenSlotsAreNotClaimed = "open-slots-are-not-claimed", NO_RELEASE,
        "a master does not claim slots that it is giving away";
    ImportsAreDefended = "imports-are-defended", NO_RELEASE,
        "a master that has just imported a slot keeps it against old news and the orders of another reshard, and takes a new epoch";
    ImportsComeFromOwners = "imports-come-from-owners", NO_RELEASE,
        "a node that gets slots with all their keys begins again if the sender has been replaced meanwhile";
    DeadReplicasDoNotMigrate = "dead-replicas-do-not-migrate", NO_RELEASE,
        "if the replica whose turn it is to go to a master without replicas does not go, the next one does";
    DisconnectedReplicasStay = "disconnected-replicas-stay", NO_RELEASE,
        "a replica goes to a master without replicas only when it has a connection to its own master, and has just heard from it";
    RestartedMastersGiveWay = "restarted-masters-give-way", NO_RELEASE,
        "a master with replicas waits at its start until one of them had the time to take over";
    MeetingsIntroduceOthers = "meetings-introduce-others", Valkey(8, 1.., _) | Valkey(9.., ..),
        "a node that gets a MEET adds the nodes that it tells of at once, failed ones, too";
    MeetingsAreRepeated = "meetings-are-repeated", Valkey(8, 1.., _) | Valkey(9.., ..),
        "a node that reaches another one and is not pinged by it sends MEET again: that one makes its connection anew, and a forgotten node that runs comes and goes for a minute, and stays then";
    OwnMessagesAreDropped = "own-messages-are-dropped", NO_RELEASE,
        "a node that reaches itself at the address of another node does not believe what it says of itself";
    ReplicasKnowTheirMaster = "replicas-know-their-master", NO_RELEASE,
        "a replica asks for data by the id of its master: another node at that address refuses";
    MovedMastersAreFollowed = "moved-masters-are-followed", Valkey(8, 1.., _) | Valkey(9.., ..),
        "a replica follows its master to an address that it hears of from others";
    ForgetTravels = "forget-travels", Redis(7, 2.., _) | Redis(8.., ..) | Valkey(..),
        "one CLUSTER FORGET is enough: nodes tell each other what they have forgotten";
    OwnersAreNotForgotten = "owners-are-not-forgotten", NO_RELEASE,
        "a node that owns slots is not forgotten: CLUSTER FORGET refuses, also while most masters are silent, and news of others are ignored, also about a replica that was just voted for";
    RestartedNodesAddNone = "restarted-nodes-add-none", NO_RELEASE,
        "a node that was started with a nodes.conf adds no other node by hearsay for a minute, and CLUSTER FORGET is synced";
    NodesHaveShards = "nodes-have-shards", Redis(7, 2.., _) | Redis(8.., ..) | Valkey(..),
        "a node belongs to a shard, takes over that of its master, and tells the others";
    OtherShardsStartEmpty = "other-shards-start-empty", Valkey(8.., ..),
        "a replica that comes from another shard counts as empty until it has all data of its new master";
    LoneNodesClaimNoSlots = "lone-nodes-claim-no-slots", NO_RELEASE,
        "a node that starts and knows no other one takes no slots because it has keys of them";
    ForeignKeysAreDeleted = "foreign-keys-are-deleted", Redis(8, 4.., _) | Valkey(8, 1.., _) | Valkey(9.., ..),
        "a master that starts deletes keys of slots that belong to another node";
}

impl Rule {
    /// What it is called.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.facts().0
    }

    /// What a node does that has it.
    #[must_use]
    pub const fn sentence(self) -> &'static str {
        self.facts().1
    }

    /// Whether it says when something is done. What ends with such a rule may only have lost a race less often, and may lose it
    /// again.
    #[must_use]
    pub const fn is_about_time(self) -> bool {
        matches!(
            self,
            Rule::ReportsInSeconds
                | Rule::FailureActsAtOnce
                | Rule::DelaysAreShort
                | Rule::ShardsTakeTurns
                | Rule::TiesGoById
                | Rule::FullSyncsWait
                | Rule::FollowersTellAll
                | Rule::NodesHaveShards
                | Rule::SetslotWaitsForReplicas
                // Without it no step of a reshard waits for replicas.
                | Rule::ReplicasKnowOpenSlots
        )
    }

    /// The names of the versions that have it.
    #[must_use]
    pub fn versions(self) -> Vec<&'static str> {
        let having = Version::ALL.iter().filter(|(_, version)| version.has(self));
        having.map(|(name, _)| *name).collect()
    }

    /// The same in words: `redis-8.10, valkey-9.1`.
    #[must_use]
    pub fn versions_text(self) -> String {
        match self.versions()[..] {
            [] => "no version".to_owned(),
            ref versions => versions.join(", "),
        }
    }

    /// The one of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Rule> {
        Rule::ALL.iter().copied().find(|rule| rule.name() == name)
    }

    /// The rule that excludes this one: a node cannot do what both say.
    #[must_use]
    pub const fn rival(self) -> Option<Rule> {
        match self {
            Rule::SlotsAreHandedOver => Some(Rule::SlotsWaitForTheirOwner),
            Rule::SlotsWaitForTheirOwner => Some(Rule::SlotsAreHandedOver),
            _ => None,
        }
    }

    const fn bit(self) -> u128 {
        1 << self as u32
    }
}

/// The version of a node: a release, and single rules more or less than it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version {
    release: Release,
    /// A bit for each rule.
    rules: u128,
}

const _: () = assert!(Rule::ALL.len() <= u128::BITS as usize);

impl Version {
    /// The versions that can be chosen, and their names.
    pub const ALL: [(&str, Version); 7] = [
        ("6.2.3", Version::new(Redis(6, 2, 3))),
        ("redis-7.0", Version::new(Redis(7, 0, 15))),
        ("redis-7.2", Version::new(Redis(7, 2, 6))),
        ("redis-8.2", Version::new(Redis(8, 2, 3))),
        ("redis-8.10", Version::new(Redis(8, 10, 2))),
        ("valkey-8.1", Version::new(Valkey(8, 1, 8))),
        ("valkey-9.1", Version::new(Valkey(9, 1, 2))),
    ];

    const fn new(release: Release) -> Version {
        let mut version = Version { release, rules: 0 };
        let mut at = 0;
        while at < Rule::ALL.len() {
            if Rule::ALL[at].is_in(release) {
                version = version.with(Rule::ALL[at]);
            }
            at += 1;
        }
        version
    }

    /// The one of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Version> {
        Version::ALL.iter().find(|(known, _)| *known == name).map(|(_, version)| *version)
    }

    /// Returns true if this version has exactly the rules of a release.
    pub(super) const fn has_rules_of(self, release: Release) -> bool {
        self.rules == Version::new(release).rules
    }

    /// This version, with one rule more.
    #[must_use]
    pub const fn with(self, rule: Rule) -> Version {
        Version { rules: self.rules | rule.bit(), ..self }
    }

    /// This version, with the rule of Redis 6.2.3 in the place of this one.
    #[must_use]
    pub const fn without(self, rule: Rule) -> Version {
        Version { rules: self.rules & !rule.bit(), ..self }
    }

    /// Whether it has this rule, and not the one of Redis 6.2.3.
    #[must_use]
    #[inline]
    pub const fn has(self, rule: Rule) -> bool {
        self.rules & rule.bit() != 0
    }

    /// Two rules that it has and that exclude each other.
    #[must_use]
    pub fn contradiction(self) -> Option<(Rule, Rule)> {
        let mut pairs = Rule::ALL.iter().filter_map(|&one| Some((one, one.rival()?)));
        pairs.find(|&(one, other)| self.has(one) && self.has(other))
    }

    /// Whether its nodes know which of them belong together: there are rules that need that.
    #[must_use]
    pub const fn has_shards(self) -> bool {
        const NEED_IT: u128 = Rule::NodesHaveShards.bit()
            | Rule::SlotsAreHandedOver.bit()
            | Rule::SlotsWaitForTheirOwner.bit()
            | Rule::OldRolesAreDropped.bit()
            | Rule::ShardsTakeTurns.bit()
            | Rule::OtherShardsStartEmpty.bit();
        self.rules & NEED_IT != 0
    }

    /// The release whose name and number it has.
    #[must_use]
    pub const fn release(self) -> Release {
        self.release
    }

    /// The single rules that it has beside those of its release, and those that it lacks.
    pub fn changes(self) -> impl Iterator<Item = (Rule, bool)> {
        let usual = Version::new(self.release);
        let differs = move |rule: &Rule| self.has(*rule) != usual.has(*rule);
        Rule::ALL.iter().copied().filter(differs).map(move |rule| (rule, self.has(rule)))
    }
}

impl Default for Version {
    fn default() -> Version {
        const OLDEST: Version = Version::new(Redis(6, 2, 3));
        OLDEST
    }
}

/// Its number, as INFO has it.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (major, minor, patch) = self.release.number();
        write!(f, "{major}.{minor}.{patch}")
    }
}

impl Version {
    /// The version of Redis that it calls itself to clients: Valkey is compatible with one.
    #[must_use]
    pub fn told_to_clients(self) -> String {
        if Since::VALKEY.is_in(self.release) { "7.2.4".to_owned() } else { self.to_string() }
    }

    /// Whether it is Valkey.
    #[must_use]
    pub const fn is_valkey(self) -> bool {
        matches!(self.release, Valkey(..))
    }

    /// The name of the program.
    #[must_use]
    pub const fn product(self) -> &'static str {
        match self.release {
            Redis(..) => "Redis",
            Valkey(..) => "Valkey",
        }
    }

    /// Its release in words, and single rules that are not as there: `Valkey 9.1.2 -delays-are-short`.
    #[must_use]
    pub fn title(self) -> String {
        let changes = self.changes().map(|(rule, has)| {
            let sign = if has { '+' } else { '-' };
            format!(" {sign}{}", rule.name())
        });
        format!("{} {self}{}", self.product(), changes.collect::<String>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redis_6_2_3_has_none_of_the_rules_unless_it_is_told_to() {
        let version = Version::default();
        assert_eq!(
            (version.title().as_str(), Version::named("6.2.3")),
            ("Redis 6.2.3", Some(version))
        );
        for &rule in Rule::ALL {
            assert!(!version.has(rule), "{}", rule.name());
            assert_eq!(Rule::named(rule.name()), Some(rule), "no name is given twice");
            let mixed = version.with(rule);
            assert_eq!((mixed.has(rule), mixed.release()), (true, version.release()));
            assert_eq!(mixed.changes().collect::<Vec<_>>(), [(rule, true)]);
            assert_eq!(mixed.without(rule), version);
        }
    }

    #[test]
    fn a_release_has_the_rules_of_its_line() {
        let has = |name| Version::named(name).unwrap().has(Rule::VotesAreNotSpaced);
        assert!(has("valkey-8.1") && has("valkey-9.1"));
        assert!(!has("redis-7.0") && !has("redis-8.10"));
        let mixed = Version::named("valkey-9.1").unwrap().without(Rule::DelaysAreShort);
        assert_eq!(mixed.title(), "Valkey 9.1.2 -delays-are-short");
        assert_eq!(mixed.told_to_clients(), "7.2.4");
    }

    #[test]
    fn a_release_between_two_versions_is_like_the_one_with_its_rules() {
        let name = |release| Version::nearest(release).0;
        for (known, version) in Version::ALL {
            assert_eq!(version.contradiction(), None, "{known}");
            assert_eq!(name(version.release()), known);
        }
        assert_eq!(name(Redis(5, 0, 14)), "6.2.3");
        assert_eq!(name(Redis(7, 4, 1)), "redis-8.2");
        assert_eq!(name(Redis(8, 6, 0)), "redis-8.10");
        assert_eq!(name(Valkey(7, 2, 8)), "redis-7.2");
        assert_eq!(name(Valkey(10, 0, 0)), "valkey-9.1");
    }

    #[test]
    fn every_rule_is_in_a_version_that_can_be_chosen_or_in_none() {
        for &rule in Rule::ALL {
            assert_eq!(rule.versions().is_empty(), rule.is_in(NO_RELEASE), "{}", rule.name());
        }
    }
}
