//! The level and text of every cluster log line (§13).
//!
//! The messages match Redis byte for byte. Each entry starts with the wording of Redis 6.2.3. An
//! `in` clause overrides the wording or level for later releases. An `only` clause marks a line
//! that does not exist in 6.2.3, and names the releases that log it. `{master}` is the release's
//! term for a master, and a node ID is followed by its name if the release logs names.

use std::fmt::{self, Write};
use std::net::IpAddr;

use crate::bus::election::CantFailoverReason;
use crate::bus::log_arguments::{LogArgument, LogNameSource};
use crate::bus::{Bus, BusCtx};
use crate::effect::Effect;
use crate::logging::{DEMOTED_LEVEL, MASTER_TERM};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Epoch, NackReason, Packet};
use sim_core::text::{Level, Role, format_with};
use sim_core::{Endpoint, Millis, NodeId, Release, Since, Slot};

// Release ranges for the `only` and `in` clauses below. The first matching `in` clause wins.
const VALKEY: Since = Since::VALKEY;
const VALKEY_8: Since = Since::valkey(8, 0);
const VALKEY_8_1: Since = Since::valkey(8, 1);
const VALKEY_9: Since = Since::valkey(9, 0);
const VALKEY_9_1: Since = Since::valkey(9, 1);
const VALKEY_9_2: Since = Since::valkey(9, 2);
const V7_2: Since = Since::redis(7, 2);
const REDIS_7_4_AND_VALKEY_8: Since = Since::redis(7, 4).and_valkey(8, 0);

/// Generates [`BusLine`] from a table of log lines. Format arguments are evaluated only when the
/// line is written.
macro_rules! lines {
    (term $master:ident; $(
        $line:ident $({ $($field:ident: $kind:ty),+ })? $(only $having:ident)?
            = $level:ident($($text:tt)+) $(, in $releases:ident = $its_level:ident($($its_text:tt)+))*;
    )+) => {
        /// A cluster log line and its arguments.
        #[derive(Debug, Clone, Copy)]
        pub(crate) enum BusLine<'a> {
            $($line $({ $($field: $kind),+ })?,)+
        }

        impl BusLine<'_> {
            /// Returns true if `release` logs this line.
            fn is_in(&self, release: Release) -> bool {
                match self {
                    $($(BusLine::$line { .. } => $having.is_in(release),)?)+
                    _ => true,
                }
            }

            #[inline]
            fn level(&self, release: Release) -> Level {
                match self {
                    $(BusLine::$line { .. } => match release {
                        $(_ if $releases.is_in(release) => Level::$its_level,)*
                        _ => Level::$level,
                    },)+
                }
            }

            fn write(&self, release: Release, names: Option<LogNameSource<'_>>, out: &mut String) -> fmt::Result {
                let $master = MASTER_TERM.get(release).lower;
                match *self {
                    $(BusLine::$line $({ $($field),+ })? => {
                        $($(let $field = LogArgument::display($field, names);)+)?
                        match release {
                            $(_ if $releases.is_in(release) => write!(out, $($its_text)+),)*
                            _ => write!(out, $($text)+),
                        }
                    })+
                }
            }
        }
    };
}

lines! {
    term master;

    // Startup (§12.3, §13.3).
    UnknownVariable { name: &'a str } = Warning("Skipping unknown cluster config variable '{name}'");
    ConfigLoaded { me: NodeId } = Notice("Node configuration loaded, I'm {me}");
    NoConfig { me: NodeId } = Notice("No cluster configuration found, I'm {me}");
    KeysOfOtherNode { slot: Slot }
        = Warning("I have keys for slot {slot}, but the slot is assigned to another node. Setting it to \
                   importing state.");
    KeysOfOtherNodeDeleted { slot: Slot }
        = Notice("I have keys for slot {slot}, but the slot is assigned to another node. Deleting keys in the slot.");
    KeysOfNoNode { slot: Slot }
        = Warning("I have keys for unassigned slot {slot}. Taking responsibility for it.");

    // Links and packets (§3, §5).
    Connecting { node: NodeId, to: Endpoint }
        = Debug("Connecting with Node {node} at {}:{}", to.ip_text(), to.cport);
    NoAddress { cport: u16 }
        = Debug("Unable to connect to Cluster Node []:{cport} -> Name or service not known");
    Refused { node: NodeId, to: Endpoint }
        = Verbose("Connection with Node {node} at {}:{} failed: Connection refused", to.ip_text(), to.cport);
    LinkReset = Debug("I/O error reading from node link: Connection reset by peer");
    LinkClosed = Debug("I/O error reading from node link: connection closed");
    Accepting { ip: IpAddr, port: u16 } = Verbose("Accepting cluster node connection from {ip}:{port}");
    Pinging { node: NodeId } = Debug("Pinging node {node}");
    Processing { packet: &'a Packet }
        = Debug("--- Processing packet of type {}, {} bytes", packet.kind as u8, packet.wire_bytes());
    PingBegins { by: Option<PeerIx> } = Debug("Ping packet received: {}", FakePointer(by));
    PingReceived { by: Option<PeerIx> } = Debug("ping packet received: {}", FakePointer(by));
    PongReceived { by: Option<PeerIx> } = Debug("pong packet received: {}", FakePointer(by));
    Gossip { about: NodeId, at: Endpoint, flags: Flags }
        = Debug("GOSSIP {about} {}:{}@{} {flags}", at.ip_text(), at.port, at.cport);

    // Membership and addresses (§3.8, §5.3, §5.5).
    MeetingBegins { at: Endpoint, client: &'a str } only VALKEY_8_1
        = Notice("Cluster meet {}:{} (user request from '{client}').", at.ip_text(), at.port);
    MeetingRepeated { node: NodeId } only VALKEY_8_1
        = Notice("Sending MEET packet to node {node} because there is no inbound link for it");
    LinkIsOld { node: NodeId } only VALKEY_8_1
        = Notice("Freeing outbound link to node {node} after receiving a MEET packet from this known node");
    MeetingEnds { node: NodeId } only VALKEY
        = Notice("Successfully completed handshake with {node}");
    Renamed { from: NodeId, to: NodeId } = Debug("Renaming node {from} into {to}");
    HandshakeCompleted { node: NodeId } = Debug("Handshake with node {node} completed.");
    KnownAlready { node: NodeId }
        = Verbose("Handshake: we already know node {node}, updating the address if needed.");
    SenderIdMismatch { node: NodeId, age: Millis, flags: u16 }
        = Debug("PONG contains mismatching sender ID. About node {node} added {age} ms ago, having flags \
                 {flags}");
    MyAddress { ip: IpAddr } = Warning("IP address for this node updated to {ip}");
    NewAddress { node: NodeId, at: Endpoint }
        = Warning("Address updated for node {node}, now {}:{}", at.ip_text(), at.port);

    // Failures (§6).
    PossiblyFailing { node: NodeId } = Debug("*** NODE {node} possibly failing");
    PossiblyFailingNotice { node: NodeId } = Notice("NODE {node} possibly failing.");
    ReportedFailing { by: NodeId, node: NodeId }
        = Verbose("Node {by} reported node {node} as not reachable."),
        in VALKEY_9 = Verbose("Node {by} reported node {node} as not reachable."),
        in VALKEY_8 = Notice("Node {by} reported node {node} as not reachable.");
    ReportedBack { by: NodeId, node: NodeId } = Verbose("Node {by} reported node {node} is back online."),
        in VALKEY_9 = Verbose("Node {by} reported node {node} is back online."),
        in VALKEY_8 = Notice("Node {by} reported node {node} is back online.");
    MarkedFailing { node: NodeId } = Notice("Marking node {node} as failing (quorum reached).");
    FailReceived { by: NodeId, node: NodeId } = Notice("FAIL message received from {by} about {node}");
    FailIgnored { by: NodeId, node: NodeId }
        = Notice("Ignoring FAIL message from unknown node {by} about {node}");
    ReplicaBack { node: NodeId }
        = Notice("Clear FAIL state for node {node}: replica is reachable again."),
        in VALKEY_8 = Notice("Clear FAIL state for node {node}: replica is reachable again."),
        in V7_2 = Notice("Clear FAIL state for node {node}:replica is reachable again.");
    EmptyMasterBack { node: NodeId }
        = Notice("Clear FAIL state for node {node}: {master} without slots is reachable again."),
        in VALKEY_8 = Notice("Clear FAIL state for node {node}: {master} without slots is reachable again."),
        in V7_2 = Notice("Clear FAIL state for node {node}:{master} without slots is reachable again.");
    MasterBack { node: NodeId }
        = Notice("Clear FAIL state for node {node}: is reachable again and nobody is serving its slots after \
                  some time.");
    ClusterUp = Warning("Cluster state changed: ok");
    ClusterDown = Warning("Cluster state changed: fail");
    DownUncovered
        = Warning("Cluster is currently down: At least one hash slot is not served by any available node. Please \
                   check the 'cluster-require-full-coverage' configuration.");
    DownMinority = Warning("Cluster is currently down: I am part of a minority partition.");

    // Slots, epochs and roles (§2.8, §5.6 to §5.11, §8.7, §9).
    OldClaim { by: NodeId, owner: NodeId }
        = Verbose("Node {by} has old slots configuration, sending an UPDATE message about {owner}");
    UpdateReceived { by: NodeId, by_shard: ShardId, about: NodeId, shard: ShardId, old: Epoch, new: Epoch }
        only VALKEY_9
        = Notice("Processing UPDATE message received from {by} in shard {by_shard} about node {about} in shard {shard}. \
                  old configEpoch {old}, new configEpoch {new}");
    UpdateAboutMe = Warning("Discarding UPDATE message about myself.");
    NowReplica { of: NodeId, shard: ShardId }
        = Warning("Configuration change detected. Reconfiguring myself as a replica of {of}"),
        in VALKEY_8
        = Warning("Configuration change detected. Reconfiguring myself as a replica of node {of} in shard {shard}");
    SubReplica { of: NodeId }
        = Warning("I'm a sub-replica! Reconfiguring myself as a replica of grand{master} {of}");
    NowReplicaOf { node: NodeId, of: NodeId, shard: ShardId } only VALKEY_8
        = Notice("Node {node} is now a replica of node {of} in shard {shard}");
    CycleIgnored { node: NodeId, of: NodeId }
        = Notice("Ignoring claim of node {node} that it replicates node {of}: in our view the claimed primary \
                  replicates it, directly or through a chain, so adopting the claim would close a replicaof cycle");
    NowMaster { node: NodeId, shard: ShardId } only VALKEY_9
        = Notice("Reconfiguring node {node} as primary for shard {shard}");
    OtherSlots { by: NodeId, shard: ShardId } only VALKEY_9
        = Notice("Mismatch in topology information for sender node {by} in shard {shard}");
    OldRole { by: NodeId, shard: ShardId, epoch: Epoch, newer: Epoch } only REDIS_7_4_AND_VALKEY_8
        = Notice("Ignore stale message from {by} in shard {shard}; gossip config epoch: {epoch}, current config \
                  epoch: {newer}");
    LeavesShard { node: NodeId, shard: ShardId, count: u16 } only REDIS_7_4_AND_VALKEY_8
        = Notice("Node {node} is no longer {master} of shard {shard}; removed all {count} slot(s) it used to own");
    JoinsShard { node: NodeId, shard: ShardId } only REDIS_7_4_AND_VALKEY_8
        = Notice("Node {node} is now part of shard {shard}");
    SlotsHandedOver { by: NodeId, to: NodeId, shard: ShardId, count: u16, epoch: Epoch } only REDIS_7_4_AND_VALKEY_8
        = Notice("A failover occurred in shard {shard}; node {by} lost {count} slot(s) to node {to} with a config \
                  epoch of {epoch}"),
        in VALKEY_8
        = Notice("A failover occurred in shard {shard}; node {by} lost {count} slot(s) and failed over to node {to} \
                  with a config epoch of {epoch}");
    DirtySlot { slot: Slot, me: NodeId, shard: ShardId } only VALKEY_9
        = Notice("Deleting keys in dirty slot {slot} on node {me} in shard {shard}");
    SlotsMoved { first: Slot, last: Slot, from: NodeId, from_shard: ShardId, to: NodeId, shard: ShardId }
        only VALKEY_8
        = Notice("Slot {first} is migrated from node {from} in shard {from_shard} to node {to} in shard {shard}."),
        in VALKEY_9
        = Notice("Slot range [{first}, {last}] is migrated from node {from} in shard {from_shard} to node {to} in \
                  shard {shard}.");
    MigrationEnds { slot: Slot, to: NodeId, shard: ShardId } only VALKEY_8
        = Notice("Slot {slot} is no longer being migrated to node {to} in shard {shard}.");
    ImportEnds { slot: Slot, from: NodeId, shard: ShardId } only VALKEY_8
        = Notice("Slot {slot} is no longer being imported from node {from} in shard {shard}.");
    ImportReleased { slot: Slot, from: NodeId, shard: ShardId } only VALKEY_8
        = Notice("Slot {slot} is no longer being imported from node {from} in shard {shard}; Clear my importing \
                  source for the slot.");
    LastSlotGiven { of: NodeId, shard: ShardId }
        = Warning("Configuration change detected. Reconfiguring myself as a replica of {of}"),
        in VALKEY_8
        = Notice("Lost my last slot during slot migration. Reconfiguring myself as a replica of {of} in shard {shard}");
    NowEmptyMaster { to: NodeId, shard: ShardId } only VALKEY_8
        = Notice("My last slot was migrated to node {to} in shard {shard}. I am now an empty primary.");
    SuccessorPromoted { by: NodeId, to: NodeId, shard: ShardId, epoch: Epoch } only VALKEY_8
        = Notice("A failover occurred in shard {shard}; node {by} failed over to node {to} with a config epoch of \
                  {epoch}");
    Migrating { to: NodeId } = Warning("Migrating to orphaned {master} {to}");
    EpochTaken { epoch: Epoch } = Warning("New configEpoch set to {epoch}");
    EpochCollision { with: NodeId, epoch: Epoch }
        = Verbose("WARNING: configEpoch collision with node {with}. configEpoch set to {epoch}");
    SlotMigrating { slot: Slot, to: NodeId } only VALKEY_8
        = Notice("Migrating slot {slot} to node {to}");
    SlotImporting { slot: Slot, from: NodeId } only VALKEY_8
        = Notice("Importing slot {slot} from node {from}");
    SlotAssigned { slot: Slot, to: NodeId, shard: ShardId } only VALKEY_8
        = Notice("Assigning slot {slot} to node {to} in shard {shard}");
    SlotStable { slot: Slot } only VALKEY_8 = Notice("Marking slot {slot} stable");
    EpochAfterImport { slot: Slot } = Warning("configEpoch updated after importing slot {slot}"),
        in VALKEY_8 = Warning("ConfigEpoch updated after importing slot {slot}");
    EpochAssigned { epoch: Epoch } = Warning("configEpoch set to {epoch} via CLUSTER SET-CONFIG-EPOCH");
    EpochReset = Warning("configEpoch set to 0 via CLUSTER RESET HARD");
    Forgets { node: NodeId, client: &'a str } only VALKEY_8_1
        = Notice("Cluster forget {node} (user request from '{client}').");
    Resets { client: &'a str } only VALKEY_8_1
        = Notice("Cluster reset (user request from '{client}').");
    LeavesMaster { client: &'a str } only VALKEY_9
        = Notice("Stop replication and turning myself into empty primary (request from '{client}').");
    NewShard { shard: ShardId } only VALKEY_9_1
        = Notice("Moving myself to a new shard {shard}.");
    HardReset { me: NodeId } = Notice("Node hard reset, now I'm {me}");

    // Elections (§8.2, §8.3).
    ElectionDelayed { delay: Millis, rank: u32, shard_rank: u32, offset: u64, priority: u32 }
        = Warning("Start of election delayed for {delay} milliseconds (rank #{rank}, offset {offset})."),
        in VALKEY_9_2
        = Warning("Start of election delayed for {delay} milliseconds (rank #{rank}, primary rank \
                   #{shard_rank}, offset {offset}, replica priority {priority})."),
        in VALKEY_8_1
        = Warning("Start of election delayed for {delay} milliseconds (rank #{rank}, primary rank \
                   #{shard_rank}, offset {offset}).");
    RankRaised { rank: u32, added: Millis }
        = Warning("Replica rank updated to #{rank}, added {added} milliseconds of delay.");
    BestReplica = Notice("This is the best ranked replica and can initiate the election immediately.");
    NowBestReplica = Notice("Myself become the best ranked replica, initiate the election immediately.");
    ShardRankChanged { rank: u32, added: Millis }
        = Notice("Failed primary rank updated to #{rank}, added {added} milliseconds of delay.");
    ElectionGivenUp { epoch: Epoch, by: NodeId, newer: Epoch }
        = Warning("Failover election in progress for epoch {epoch}, but received a claim from node {by} with an \
                   equal or higher epoch {newer}. Resetting the election since we cannot win an election in the past.");
    ElectionDiscarded { epoch: Epoch }
        = Warning("Failover election in progress for epoch {epoch}, but received a new manual failover. Resetting \
                   the election.");
    ElectionStarts { epoch: Epoch, config_epoch: Epoch }
        = Warning("Starting a failover election for epoch {epoch}."),
        in VALKEY_8_1
        = Warning("Starting a failover election for epoch {epoch}, node config epoch is {config_epoch}");
    VoteReceived { by: NodeId, epoch: Epoch, votes: u32, needed: u32 } only VALKEY_9_2
        = Notice("Failover auth ACK from {by} for epoch {epoch} (ACKs {votes}, quorum {needed})");
    NackReceived { reason: NackReason, by: NodeId, epoch: Epoch }
        = Notice("Failover auth NACK [{reason}] from {by} for epoch {epoch}");
    NackIgnored { reason: NackReason, by: NodeId, epoch: Epoch }
        = Notice("Ignoring failover auth NACK [{reason}] from {by} for epoch {epoch}: a new election would draw the \
                  same answer.");
    ElectionUnwinnable { epoch: Epoch, needed: u32, votes: u32, nacks: u32, dead: u32 }
        = Notice("Failover election for epoch {epoch} cannot reach quorum {needed} (ACKs {votes}, NACKs {nacks}, dead \
                  voters {dead}). Resetting the election since we cannot win an election without quorum.");
    ElectionWon = Warning("Failover election won: I'm the new {master}.");
    EpochWon { epoch: Epoch } = Warning("configEpoch set to {epoch} after successful failover");
    NoFailover { why: CantFailoverReason } = Warning("Currently unable to failover: {}", why.explain(master));

    // Votes (§8.4).
    VoteGranted { to: NodeId, epoch: Epoch }
        = Warning("Failover auth granted to {to} for epoch {epoch}");
    OldRequest { to: NodeId, epoch: Epoch, current: Epoch }
        = Warning("Failover auth denied to {to}: reqEpoch ({epoch}) < curEpoch({current})");
    AlreadyVoted { to: NodeId, epoch: Epoch }
        = Warning("Failover auth denied to {to}: already voted for epoch {epoch}");
    RequesterIsMaster { to: NodeId, epoch: Epoch } = Warning("Failover auth denied to {to}: it is a {master} node"),
        in VALKEY_8 = Warning("Failover auth denied to {to} for epoch {epoch}: it is a {master} node");
    MasterUnknown { to: NodeId, epoch: Epoch } = Warning("Failover auth denied to {to}: I don't know its {master}"),
        in VALKEY_8 = Warning("Failover auth denied to {to} for epoch {epoch}: I don't know its {master}");
    NotSafeToVote { to: NodeId }
        = Warning("Failover auth denied to {to}: it is not safe to vote in this moment)");
    MasterUp { to: NodeId, epoch: Epoch } = Warning("Failover auth denied to {to}: its {master} is up"),
        in VALKEY_8 = Warning("Failover auth denied to {to} for epoch {epoch}: its {master} is up");
    VotedRecently { to: NodeId, rest: Millis }
        = Warning("Failover auth denied to {to}: can't vote about this {master} before {rest} milliseconds");
    OldSlot { to: NodeId, slot: Slot, newer: Epoch, epoch: Epoch }
        = Warning("Failover auth denied to {to}: slot {slot} epoch ({newer}) > reqEpoch ({epoch})"),
        in VALKEY_8_1 = Warning("Failover auth denied to {to}: slot {slot} epoch ({newer}) > reqConfigEpoch ({epoch})");

    // Manual failovers (§8.5).
    TakesOver { client: &'a str } = Warning("Taking over the {master} (user request)."),
        in VALKEY_8 = Notice("Taking over the {master} (user request from '{client}').");
    FailoverAccepted { client: &'a str } = Warning("Manual failover user request accepted."),
        in VALKEY_8 = Notice("Manual failover user request accepted (user request from '{client}').");
    ForceAcceptedFromMaster { client: &'a str }
        = Notice("Forced failover primary request accepted (primary request from '{client}').");
    ForceAccepted { client: &'a str } = Warning("Forced failover user request accepted."),
        in VALKEY_8 = Notice("Forced failover user request accepted (user request from '{client}').");
    FailoverRequested { by: NodeId } = Warning("Manual failover requested by replica {by}.");
    PausedOffset { offset: u64 }
        = Warning("Received replication offset for paused {master} manual failover: {offset}");
    StreamProcessed = Warning("All {master} replication stream processed, manual failover can start.");
    VotesSoFar { needed: u32, votes: u32 }
        = Notice("Needed quorum: {needed}. Number of votes received so far: {votes}");
    NewMaster { shard: ShardId, old: NodeId } only VALKEY_8_1
        = Notice("Setting myself to primary in shard {shard} after failover; my old primary is {old}");
    FailoverTimedOut = Warning("Manual failover timed out.");
}

impl Bus {
    /// Writes a cluster log line in the wording of the simulated release, if its level is enabled.
    #[inline(always)]
    pub(crate) fn log(&self, ctx: &mut BusCtx<'_>, line: BusLine<'_>) {
        if ctx.out.log_level.is_some()
            && ctx.is_log_enabled(line.level(ctx.config.version.release()))
        {
            self.log_by_level(ctx, line);
        }
    }

    #[cold]
    fn log_by_level(&self, ctx: &mut BusCtx<'_>, line: BusLine<'_>) {
        let release = ctx.config.version.release();
        let level = match line.level(release) {
            Level::Warning if !line.is_always_warning() => DEMOTED_LEVEL.get(release),
            level => level,
        };
        if ctx.is_log_enabled(level) && line.is_in(release) {
            let names = LogNameSource { bus: self, ids: ctx.ids, release };
            let names = line.includes_node_names(release).then_some(names);
            let text = format_with(|out| line.write(release, names, out));
            let role = if ctx.replication().has_master { Role::Replica } else { Role::Master };
            ctx.out.effects.push(Effect::Log { level, role, text });
        }
    }
}

impl BusLine<'_> {
    /// Returns true if later versions still log this line as a warning. Most warnings in Redis
    /// 6.2.3 were later demoted to notices.
    fn is_always_warning(&self) -> bool {
        matches!(
            self,
            BusLine::UnknownVariable { .. }
                | BusLine::ClusterDown
                | BusLine::DownUncovered
                | BusLine::DownMinority
                | BusLine::ElectionGivenUp { .. }
                | BusLine::ElectionDiscarded { .. }
                | BusLine::OldRequest { .. }
                | BusLine::AlreadyVoted { .. }
                | BusLine::RequesterIsMaster { .. }
                | BusLine::MasterUnknown { .. }
                | BusLine::MasterUp { .. }
                | BusLine::NotSafeToVote { .. }
                | BusLine::VotedRecently { .. }
                | BusLine::OldSlot { .. }
                | BusLine::FailoverTimedOut
        )
    }

    /// Returns true if `release` adds node names to the IDs in this line.
    fn includes_node_names(&self, release: Release) -> bool {
        match self {
            BusLine::ConfigLoaded { .. }
            | BusLine::NoConfig { .. }
            | BusLine::HardReset { .. }
            | BusLine::Forgets { .. }
            | BusLine::Connecting { .. }
            | BusLine::Refused { .. }
            | BusLine::Gossip { .. }
            | BusLine::PossiblyFailing { .. } => false,
            BusLine::Renamed { .. } | BusLine::SenderIdMismatch { .. } => VALKEY_8.is_in(release),
            BusLine::Pinging { .. } | BusLine::HandshakeCompleted { .. } => {
                VALKEY_9_1.is_in(release)
            }
            _ => release.logs_node_names(),
        }
    }
}

/// A shard ID, as shown in log lines and `nodes.conf`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ShardId(pub(crate) NodeId);

impl ShardId {
    pub(crate) fn id(self) -> NodeId {
        self.0.to_shard_id()
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id().fmt(f)
    }
}

impl CantFailoverReason {
    fn explain(self, master: &str) -> String {
        match self {
            CantFailoverReason::DataAge => format!(
                "Disconnected from {master} for longer than allowed. Please check the \
                 'cluster-replica-validity-factor' configuration option."
            ),
            CantFailoverReason::NoData => format!(
                "Replication offset is 0 and no data has been received from the {master}. Please \
                 check the 'cluster-replica-no-failover' configuration option."
            ),
            CantFailoverReason::WaitingDelay => {
                "Waiting the delay before I can start a new failover.".into()
            }
            CantFailoverReason::Expired => "Failover attempt expired.".into(),
            CantFailoverReason::WaitingVotes => {
                "Waiting for votes, but majority still not reached.".into()
            }
        }
    }
}

impl fmt::Display for CantFailoverReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.explain("master"))
    }
}

/// A fake `clusterNode` pointer for debug log lines, distinct for each node.
struct FakePointer(Option<PeerIx>);

impl fmt::Display for FakePointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            None => f.write_str("(nil)"),
            Some(ix) => write!(f, "{:#x}", 0x7f00_0000_0000_u64 + u64::from(ix.0) * 0x1000),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{Lab, id};
    use sim_core::Release::{Redis, Valkey};
    use sim_core::Version;

    #[test]
    fn wording_depends_on_release() {
        let line = BusLine::ElectionStarts { epoch: Epoch(7), config_epoch: Epoch(1) };
        let text = |release| format_with(|out| line.write(release, None, out));
        assert_eq!(text(Redis(8, 2, 3)), "Starting a failover election for epoch 7.");
        assert_eq!(text(Valkey(8, 0, 1)), text(Redis(8, 2, 3)));
        let valkeys = "Starting a failover election for epoch 7, node config epoch is 1";
        assert_eq!(text(Valkey(8, 1, 8)), valkeys);
    }

    #[test]
    fn debug_lines_name_nodes_as_real_servers_do() {
        for (version, name) in
            [("redis-8.2", ""), ("valkey-8.1", ""), ("valkey-9.1", " (10.0.0.2:7000)")]
        {
            let mut lab = Lab::formed(3, 0, 3_000);
            lab.record_debug_lines();
            lab.set_version(Version::named(version).unwrap());
            lab.run(10_000);

            let node = id(1);
            assert!(lab.logged(0, &format!("Pinging node {node}{name}")), "{version}");
            assert!(
                lab.logged(0, &format!("GOSSIP {node} 10.0.0.2:7000@17000 master")),
                "{version}"
            );
        }
    }

    #[test]
    fn later_versions_append_node_names() {
        for (version, name) in
            [("redis-7.0", ""), ("redis-8.2", " ()"), ("valkey-9.1", " (10.0.0.2:7000)")]
        {
            let mut lab = Lab::formed(3, 0, 3_000);
            lab.record_debug_lines();
            lab.set_version(Version::named(version).unwrap());
            lab.on_bus(0, |bus, ctx| bus.log(ctx, BusLine::MarkedFailing { node: id(1) }));
            let expected = format!("Marking node {}{name} as failing (quorum reached).", id(1));
            assert!(
                lab.logged(0, &expected),
                "{version}: {:?}",
                lab.lines.last().map(|line| &line.text)
            );
        }
    }
}
