//! The meaning of each symptom, and the next step. Unlike remedies, these steps are not simulated.

use crate::diagnosis::Symptom;

/// Returns the name in JSON and the explanation of a symptom.
pub(super) fn explain(symptom: Symptom) -> (&'static str, &'static str) {
    match symptom {
        Symptom::ViewChanged => (
            "view-changed",
            "Listings from the same node ID differ, so they were taken at different times, or \
             several servers share that ID. These entries changed, in the order of the input. Any \
             other entries in this report are from the last listing of each node.",
        ),
        Symptom::ConnectionFailed => (
            "connection-failed",
            "The client could not connect to an address. The node there may be down, have moved, \
             or be unreachable from the client. `redis-cli --cluster` skips a peer that it cannot \
             reach, so an `[OK]` does not cover that peer.",
        ),
        Symptom::RebalanceUnfinished => (
            "rebalance-unfinished",
            "The output of a rebalance shows fewer moved slots (`#`) than it announced: redis-cli \
             was still running or ended early, or the output was cut. Once it has ended, look for \
             an open slot with `redis-cli --cluster check` before you rebalance again.",
        ),
        Symptom::ClusterDisabled => (
            "cluster-disabled",
            "A server is reported as not being in cluster mode. A member needs `cluster-enabled \
             yes` in the configuration that it starts with. Sentinel and standalone replication \
             are not diagnosed.",
        ),
        Symptom::SharedId => (
            "shared-id",
            "Several addresses have the same node ID: they lead to one server, or the servers \
             share or copied a nodes.conf. Give each new node its own empty directory or \
             `cluster-config-file`, and create the cluster again.",
        ),
        Symptom::SharedAddress => (
            "shared-address",
            "Clients and peers that connect to a shared address can reach the wrong node. Usual \
             causes are NAT, a proxy or a load balancer between the nodes, and identical announce \
             settings. Give each node an address that leads only to it, with \
             `cluster-announce-ip`, `cluster-announce-port` and `cluster-announce-bus-port`. Do so \
             before you restart, promote or forget a node, because running nodes can be flagged as \
             failing. If one node has just replaced another, take a new listing after the node \
             timeout instead.",
        ),
        Symptom::NodeNotEmpty => (
            "node-not-empty",
            "A node already has peers, keys or slots, from an existing cluster or an earlier \
             attempt to create one. An existing cluster must not be created again: its nodes \
             rejoin from their nodes.conf. Only if the node's data is disposable, run FLUSHALL \
             (on a master) and CLUSTER RESET HARD on it and retry. Its keys are then LOST.",
        ),
        Symptom::MixedLoopback => (
            "loopback-address",
            "Some nodes are listed at a loopback address, which peers and clients on other hosts \
             cannot reach. Use routable addresses in `--cluster create` and CLUSTER MEET, and \
             check `bind` and `cluster-announce-ip`.",
        ),
        Symptom::JoinPending => (
            "join-pending",
            "The output does not show that the nodes joined. If the wait lasts more than a few \
             seconds, check that they reach each other's bus ports (by default, the port plus \
             10000) at the addresses given to redis-cli. Usual obstacles are a firewall, an \
             unpublished container port, 127.0.0.1 first in `bind`, and NAT without the right \
             `cluster-announce-ip`.",
        ),
        Symptom::NoBusMessages => (
            "silent-bus",
            "A node has received no message on the cluster bus. Unless it has only just started, \
             its peers are down, have new addresses, or cannot be reached on their bus ports (by \
             default, the port plus 10000). Compare the addresses in its CLUSTER NODES with the \
             real ones. If they changed, as when all pods restart at once, send it a CLUSTER MEET \
             for each new address.",
        ),
        Symptom::Isolated => (
            "isolated",
            "A node flags all of its listed peers as failing. If they are running, compare their \
             listed addresses with the real ones. If those changed, as when all pods restart at \
             once, it needs a CLUSTER MEET for each new address. If not, check the bus ports (by \
             default, the port plus 10000).",
        ),
        Symptom::NeverJoined => (
            "never-joined",
            "A node knows no peer and has no slots. If every node looks like this, the cluster \
             was never created, or all nodes lost their state: run `redis-cli --cluster create` \
             with all their addresses, or read the log of the job or pod that should have done \
             so. If the others form a cluster, this node is new, was reset or has lost its \
             nodes.conf: it has to join them, and must not be assigned slots.",
        ),
        Symptom::NoPeers => (
            "alone",
            "A node knows no peer. Unless it is meant to run alone with all 16384 slots, it never \
             met the others, has forgotten them or has lost its nodes.conf. If `--cluster create` \
             or CLUSTER MEET was tried, check that the nodes reach each other's bus ports (by \
             default, the port plus 10000).",
        ),
        Symptom::NoSlots => (
            "no-slots",
            "A node knows no owner for any slot, so it serves no keys. CLUSTER MEET alone assigns \
             none: a new cluster needs `redis-cli --cluster create` on empty nodes, or CLUSTER \
             ADDSLOTS for all 16384 slots.",
        ),
        Symptom::UnassignedSlots => (
            "unassigned-slots",
            "A node knows an owner for only some of the 16384 slots, and by default serves no \
             keys until all have one. In a new cluster, assign the rest with CLUSTER ADDSLOTS. \
             Otherwise first look for a forgotten or unreachable master, or its replica, which \
             may have their keys.",
        ),
        Symptom::UncoveredSlots => (
            "uncovered-slots",
            "The nodes that redis-cli reached do not own all slots: a master is unreachable or \
             was removed, or the slots are unassigned, as after an interrupted creation or \
             migration. Bring back any missing master or promote its replica before you run \
             `--cluster fix`, which can assign the slots without their keys.",
        ),
        Symptom::Minority => (
            "minority",
            "The queried node seems to reach no majority of the masters. If they are \
             really down, no replica can be elected, because that takes the votes of a majority: \
             enough masters must return with their data, or their replicas need CLUSTER FAILOVER \
             TAKEOVER, which loses unreplicated writes. If they are running, promote nothing, and \
             check their addresses and bus ports.",
        ),
        Symptom::FailedMaster => (
            "failed-master",
            "A master is flagged `fail` and is still listed with slots. By default, a node with \
             this view serves no keys. If that lasts a minute, a replica may be missing, stale or \
             set to `nofailover`, lack votes, or have been promoted without this node accepting \
             it; see the replica's log. Before you restart a master without persistence, back up \
             its replica, which would resync to an empty dataset.",
        ),
        Symptom::LostAddress => (
            "lost-address",
            "An entry has lost its address (`noaddr`), usually because the node there came back \
             without its nodes.conf, under a new ID. Unless the old ID returns, the entry stays \
             until every node gets a CLUSTER FORGET. Do not forget it while it owns slots: a \
             replica has to take them over first.",
        ),
        Symptom::Suspected => (
            "suspected",
            "A node got no reply from some peers within the node timeout (`fail?`). They are \
             down, overloaded, at new addresses, or cut off on the bus port. The listing of \
             another node shows whether it reaches them.",
        ),
        Symptom::FailedNode => (
            "failed-node",
            "Nodes that are listed without slots are flagged `fail`, as a replica or a replaced \
             master is when it stops. Restart each with its nodes.conf, or check its address and \
             bus port if it is running. If one is gone for good and owns no slots, send CLUSTER \
             FORGET to every node within a minute.",
        ),
        Symptom::Handshake => (
            "handshake",
            "A handshake has not completed. If this persists, check `tls-cluster` and the bus \
             port of that address (by default, the port plus 10000). The entry has a temporary ID \
             and expires on its own. If it keeps returning for a removed node, forget that node's \
             real ID on the members that still list it.",
        ),
        Symptom::NoOwnAddress => (
            "no-own-address",
            "A node shows no IP address for itself, which some clients cannot handle. It learns \
             one from an incoming CLUSTER MEET, or from `cluster-announce-ip`.",
        ),
        Symptom::UnreachableRedirect => (
            "unreachable-redirect",
            "The client was redirected to an address that it cannot reach. That node may be down \
             or behind a firewall, or the address may be internal, as behind Docker's NAT. In the \
             last case, run the client in the same network, use host networking, or set \
             `cluster-announce-ip`, `cluster-announce-port` and `cluster-announce-bus-port`.",
        ),
        Symptom::MigrationFailed => (
            "migration-failed",
            "Moving a slot failed, which can leave it open with keys on both nodes. Remove the \
             cause of the error (for a timeout, look for a large key and raise \
             `--cluster-timeout`), and finish that slot before you reshard again.",
        ),
        Symptom::OpenSlots => (
            "open-slots",
            "Slots are marked as importing or migrating, so their keys may be on several nodes. A \
             migration sets such marks, and so does a master that starts with keys of another \
             master's slots, as after a restore of the wrong RDB file. If no reshard is running, \
             find them with CLUSTER COUNTKEYSINSLOT on every master, back those up, and run \
             `redis-cli --cluster fix` while all masters are up. It can overlook the keys of a \
             target that has lost its importing mark, as after a failover or CLUSTER SETSLOT \
             STABLE, so restore that mark first. If the owner has fewer keys than the target, \
             MIGRATE them first, or they can be LOST.",
        ),
        Symptom::Disagreement => (
            "contradiction",
            "The nodes disagree on who owns the slots. That is normal for a few seconds after a \
             change. If it lasts, compare their CLUSTER NODES: possible causes are a blocked bus \
             port, a partly recorded migration, and slots that were assigned by hand.",
        ),
        Symptom::ClusterDown => (
            "cluster-down",
            "A node reports that the cluster is down or a slot is not served. It does so while a \
             slot has no owner or a failed one, while it reaches no majority of the masters, and \
             briefly after it starts or rejoins.",
        ),
        Symptom::PersistenceError => (
            "persistence-error",
            "A node failed to write its RDB file or AOF, so it may refuse writes with MISCONF, \
             and a restart may lose data. Its log has the reason.",
        ),
        Symptom::WritesBlocked => {
            ("writes-blocked", "INFO shows a state in which a master refuses or holds writes.")
        }
        Symptom::NotInSync => (
            "not-in-sync",
            "INFO shows that a node is loading, or that a replica is missing or not in sync. Pass \
             the logs of that shard. If a link stays down, check `masterauth` and that \
             `master_host` is the master's current address.",
        ),
        Symptom::UnexpectedErrors => (
            "unexpected-errors",
            "A replica may lack writes, which a failover to it would lose. INFO counts each \
             command from its master that failed, as when Redis 7 skips the HSETEX with which \
             Redis 8 replicates HINCRBYFLOAT. The counter also includes errors in loading the AOF \
             or in serving a replica, and it remains after a full resync has repaired the data. \
             Check the `== CRITICAL ==` lines in the node's log. Once the cause is fixed and the \
             data is complete, clear the counter with CONFIG RESETSTAT.",
        ),
        Symptom::EmptyMaster => (
            "masters-without-slots",
            "A master is listed without slots. It may be new or drained, or a former replica. If \
             all slots have a working master and its DBSIZE is 0, make it a replica, or give it \
             slots with `--cluster rebalance --cluster-use-empty-masters`.",
        ),
        Symptom::NoReplica => (
            "no-replica",
            "redis-cli reached no replica of a master, so it may not be able to fail over. If it \
             had one, that node may be unreachable, follow another master, or have lost its \
             nodes.conf.",
        ),
        Symptom::PodNotReady => {
            ("pod-not-ready", "A pod is not ready. See `kubectl describe pod`, and pass its log.")
        }
        Symptom::PodRestarts => (
            "pod-restarts",
            "A container of a pod keeps restarting, and the kubelet can delay its next restart by up \
             to 5 minutes. A master that returns before a failover loses the writes that it has \
             not saved, and so do its replicas. `kubectl describe pod` shows the last reason, such \
             as OOMKilled or a failed liveness probe, and `kubectl logs --previous` has the log.",
        ),
        Symptom::WorkerNotReady => {
            ("worker-not-ready", "A Kubernetes worker is not ready. See `kubectl describe node`.")
        }
    }
}
