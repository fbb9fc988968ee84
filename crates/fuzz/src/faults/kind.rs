//! The kinds of fault and admin command that the fuzzer can generate.

use std::fmt;

use crate::trial::names::serde_by_name;

/// The source of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultSource {
    Network,
    /// A process, disk or clock failure.
    Machine,
    Administrator,
}

struct KindInfo {
    kind: FaultKind,
    name: &'static str,
    source: FaultSource,
    default_weight: u32,
    description: &'static str,
}

/// Declares [`FaultKind`] and `KIND_INFO` from a single list, which keeps their order in sync.
macro_rules! fault_kinds {
    ($($kind:ident($name:literal, $source:ident, $weight:literal): $description:literal,)+) => {
        /// A kind of fault or admin command.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum FaultKind {
            $(#[doc = concat!("`", $name, "`: ", $description, ".")] $kind,)+
        }

        const KIND_INFO: &[KindInfo] = &[$(KindInfo {
            kind: FaultKind::$kind,
            name: $name,
            source: FaultSource::$source,
            default_weight: $weight,
            description: $description,
        },)+];
    };
}

fault_kinds! {
    Partition("partition", Network, 8): "partitions some nodes from the rest",
    Split("split", Network, 3): "splits the cluster into three partitions",
    Isolate("isolate", Network, 6): "cuts one node off from all others",
    OneWay("one-way", Network, 4): "drops traffic from one node to some others, in one direction only",
    Flap("flap", Network, 4): "repeatedly partitions and reconnects some nodes",
    Swizzle("swizzle", Network, 2): "disconnects nodes one by one, then reconnects them one by one",
    // Disabled by default, because TCP never drops individual messages.
    LoseMessage("lose-message", Network, 0): "drops a few bus messages of one type between two nodes",
    HoldMessage("hold-message", Network, 4): "holds back a bus message of one type between two nodes",
    SlowPath("slow-path", Network, 4): "adds latency between two nodes",
    LossyPath("lossy-path", Network, 2): "adds packet loss between two nodes",
    Kill("kill", Machine, 10): "kills a process and restarts it later",
    KillForGood("kill-for-good", Machine, 4): "kills a process permanently",
    Segfault("segfault", Machine, 2): "crashes a process and restarts it later",
    Power("power", Machine, 3): "powers a machine off and back on",
    CrashPoint("crash-point", Machine, 3):
        "crashes a process at a chosen point, such as before an fsync, and restarts it",
    Pause("pause", Machine, 6): "pauses a process for a while",
    SlowDisk("slow-disk", Machine, 2): "slows down fsync on one node",
    LoseDisk("lose-disk", Machine, 1): "restarts a node with an empty disk",
    LoseConfig("lose-config", Machine, 1): "restarts a node without its nodes.conf",
    TearConfig("tear-config", Machine, 1):
        "corrupts nodes.conf in a power failure, then deletes it",
    ReuseAddress("reuse-address", Machine, 2):
        "restarts a node at the address of a dead node",
    Clock("clock", Machine, 1): "makes a node's clock jump, then sets it back",
    Failover("failover", Administrator, 6): "runs CLUSTER FAILOVER on a replica",
    Force("force", Administrator, 4): "runs CLUSTER FAILOVER FORCE on a replica",
    Takeover("takeover", Administrator, 6): "runs CLUSTER FAILOVER TAKEOVER on a replica",
    Reshard("reshard", Administrator, 5): "moves slots to another master with redis-cli",
    AbortReshard("abort-reshard", Administrator, 3): "kills redis-cli in the middle of a reshard",
    SetSlot("setslot", Administrator, 3): "reassigns a slot with CLUSTER SETSLOT, without migrating keys",
    BumpEpoch("bump-epoch", Administrator, 3): "runs CLUSTER BUMPEPOCH on a node",
    Replicate("replicate", Administrator, 4): "points a replica at another master with CLUSTER REPLICATE",
    Forget("forget", Administrator, 1): "kills a node and runs CLUSTER FORGET on all others",
    Meet("meet", Administrator, 1): "runs CLUSTER MEET between two nodes",
    Reset("reset", Administrator, 1): "runs CLUSTER RESET HARD on a replica, then adds it back",
    AddReplica("add-replica", Administrator, 2): "adds a new node as a replica",
    AddMaster("add-master", Administrator, 1): "adds a new master and moves some slots to it",
    RemoveNode("remove-node", Administrator, 1): "removes a node with redis-cli",
    RollingRestart("rolling-restart", Administrator, 1):
        "restarts all nodes one at a time",
    Upgrade("upgrade", Administrator, 1): "restarts all nodes one at a time with a newer version",
    MoveSlots("move-slots", Administrator, 4):
        "runs an atomic slot migration, on versions that support it",
}

/// The last fault kind that existed in the first 0.1.0 release. Profiles written by that release
/// list every kind up to and including this one.
const LAST_ORIGINAL_KIND: FaultKind = FaultKind::Reset;

impl FaultKind {
    /// Returns the fault kinds that existed in the first release. If a profile has a weight for
    /// each of these kinds, it is assumed to have been written by `sim fuzz --out`.
    pub(crate) fn first_release_kinds() -> impl Iterator<Item = FaultKind> {
        FaultKind::all().take_while(|&kind| kind <= LAST_ORIGINAL_KIND)
    }

    pub fn all() -> impl ExactSizeIterator<Item = FaultKind> {
        KIND_INFO.iter().map(|info| info.kind)
    }

    fn info(self) -> &'static KindInfo {
        &KIND_INFO[self as usize]
    }

    /// Returns the name used in profiles.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.info().name
    }

    #[must_use]
    pub(crate) fn source(self) -> FaultSource {
        self.info().source
    }

    /// Returns true if someone has to run a command, delete a file or assign an address.
    pub(crate) fn needs_operator(self) -> bool {
        self.source() == FaultSource::Administrator
            || matches!(
                self,
                FaultKind::LoseConfig | FaultKind::TearConfig | FaultKind::ReuseAddress
            )
    }

    /// Returns the relative frequency of this kind in the default profile.
    #[must_use]
    pub fn default_weight(self) -> u32 {
        self.info().default_weight
    }

    #[must_use]
    pub fn description(self) -> &'static str {
        self.info().description
    }

    #[must_use]
    pub(crate) fn named(name: &str) -> Option<FaultKind> {
        FaultKind::all().find(|kind| kind.name() == name)
    }

    /// Returns the kind that `FaultKind::of` would report for this fault. All partition kinds
    /// generate the same step, so they cannot be told apart.
    #[must_use]
    pub(crate) fn as_classified(self) -> FaultKind {
        match self {
            FaultKind::Split | FaultKind::Isolate => FaultKind::Partition,
            other => other,
        }
    }

    /// Maps similar kinds to one representative for deduplicating findings. For example, it rarely
    /// matters why a node is unresponsive.
    fn representative(self) -> FaultKind {
        match self {
            FaultKind::KillForGood
            | FaultKind::Segfault
            | FaultKind::Power
            | FaultKind::CrashPoint
            | FaultKind::Pause
            | FaultKind::RollingRestart => FaultKind::Kill,
            FaultKind::TearConfig => FaultKind::LoseConfig,
            FaultKind::AbortReshard | FaultKind::MoveSlots => FaultKind::Reshard,
            FaultKind::RemoveNode => FaultKind::Forget,
            FaultKind::Force => FaultKind::Failover,
            FaultKind::Meet => FaultKind::Reset,
            network if network.source() == FaultSource::Network => FaultKind::Partition,
            other => other,
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A set of fault kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct FaultKindSet(u64);

impl FaultKindSet {
    #[must_use]
    pub(crate) fn len(self) -> u32 {
        self.0.count_ones()
    }

    #[must_use]
    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns true if this set is a superset of `others`.
    #[must_use]
    pub(crate) fn is_superset(self, others: FaultKindSet) -> bool {
        others.0 & !self.0 == 0
    }

    /// Like `include`, but treats similar kinds as equal.
    #[must_use]
    pub(crate) fn includes_similar(self, others: FaultKindSet) -> bool {
        let representatives = |kinds: FaultKindSet| {
            kinds.iter().map(FaultKind::representative).collect::<FaultKindSet>()
        };
        representatives(self).is_superset(representatives(others))
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = FaultKind> {
        FaultKind::all().filter(move |&kind| self.0 & (1 << kind as u64) != 0)
    }
}

impl FromIterator<FaultKind> for FaultKindSet {
    fn from_iter<T: IntoIterator<Item = FaultKind>>(kinds: T) -> FaultKindSet {
        FaultKindSet(kinds.into_iter().fold(0, |all, kind| all | 1 << kind as u64))
    }
}

impl fmt::Display for FaultKindSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, kind) in self.iter().enumerate() {
            write!(f, "{}{kind}", if index == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

serde_by_name!(FaultKind, FaultKind::named);
serde_by_name!(FaultKindSet, parse_kinds);

fn parse_kinds(names: &str) -> Option<FaultKindSet> {
    names.split(", ").filter(|name| !name.is_empty()).map(FaultKind::named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_kinds_resemble_each_other() {
        let kinds = |all: &[FaultKind]| all.iter().copied().collect::<FaultKindSet>();
        assert!(
            kinds(&[FaultKind::Power, FaultKind::Force])
                .includes_similar(kinds(&[FaultKind::Kill]))
        );
        assert!(kinds(&[FaultKind::Swizzle]).includes_similar(kinds(&[FaultKind::OneWay])));
        assert!(!kinds(&[FaultKind::Takeover]).includes_similar(kinds(&[FaultKind::Failover])));
        assert!(
            !kinds(&[FaultKind::Kill])
                .includes_similar(kinds(&[FaultKind::Kill, FaultKind::LoseDisk]))
        );
    }

    #[test]
    fn kinds_are_listed_in_declaration_order() {
        for (index, kind) in FaultKind::all().enumerate() {
            assert_eq!(kind as usize, index);
            assert_eq!(FaultKind::named(kind.name()), Some(kind));
        }
    }

    #[test]
    fn kinds_round_trip_through_strings() {
        for all in [
            vec![],
            vec![FaultKind::Kill],
            vec![FaultKind::Kill, FaultKind::Reshard, FaultKind::Partition],
        ] {
            let all: FaultKindSet = all.into_iter().collect();
            assert_eq!(parse_kinds(&all.to_string()), Some(all));
        }
        assert_eq!(parse_kinds("kill, foo"), None);
    }
}
