//! Sets up replicas that are already in sync when a run starts. Both sides get the state that they
//! would have after a full resync (A.9).

use std::sync::Arc;

use crate::Node;
use crate::clients::client::Registration;
use crate::config::{Config, DisklessLoad};
use crate::effect::{Ctx, LinkEnd, LinkId};
use crate::replication::downstream::{Replica, ReplicaStage};
use crate::replication::pending_replicas::PendingReplica;
use crate::table::PeerIx;
use crate::wire::replication::StreamCommand;
use sim_core::{Rule, Since};
use sim_store::keys::rdb::RdbFormat;
use sim_store::keys::{Dump, Keyspace};

/// Since Redis 7.0, a replica with offset 0 counts as empty: CLUSTER SLOTS omits it, for example.
const OFFSET_ZERO_MEANS_EMPTY: Since = Since::redis(7, 0);

impl Config {
    /// Returns the format in which a replica with this configuration receives the RDB of `master`.
    fn sync_format(&self, master: &Config) -> RdbFormat {
        RdbFormat::for_replica(master.version.release(), self.announced_release())
    }

    /// Returns true if a replica with this configuration can complete a sync from `master`.
    #[must_use]
    pub fn can_sync_from(&self, master: &Config) -> bool {
        self.can_authenticate_to(master) && self.accepts_rdb_of(master)
    }

    /// Returns true if `master`, which has only the default user when it starts, accepts the
    /// credentials of a replica with this configuration.
    #[must_use]
    pub fn can_authenticate_to(&self, master: &Config) -> bool {
        let required = master.get("requirepass").unwrap_or_default();
        let password = self.get("masterauth").unwrap_or_default();
        let user = self.get("masteruser").unwrap_or_default();
        if password.is_empty() || user.is_empty() {
            return password == required;
        }
        // Unlike `AUTH PASSWORD`, `AUTH default PASSWORD` succeeds if no password is required.
        user == "default" && (required.is_empty() || password == required)
    }

    /// Returns true if a replica with this configuration accepts the RDB version of `master`.
    #[must_use]
    pub fn accepts_rdb_of(&self, master: &Config) -> bool {
        self.rdb_loader().check_file(self.sync_format(master), &Keyspace::default()).is_ok()
    }
}

impl Node {
    /// Adds an already synced replica on the given link. Returns the RDB that the replica would
    /// have received, or `None` if this node is still loading.
    pub fn init_synced_replica(
        &mut self,
        ctx: &mut Ctx<'_>,
        end: &LinkEnd,
        replica_config: &Config,
    ) -> Option<Arc<Dump>> {
        if self.is_loading() {
            return None;
        }

        self.add_replica_after_handshake(end, replica_config);
        self.begin_backlog(ctx);

        // A disk-based sync would have left an RDB file behind.
        let format = replica_config.sync_format(&self.config);
        let is_diskless = self.config.repl_diskless_sync || format != self.config.rdb_format();
        let leaves_file = !is_diskless && !self.config.deletes_sync_files();
        if leaves_file && self.server.storage.rdb_file.is_none() {
            self.server.storage.rdb_file = Some(Arc::new(self.dump(ctx)));
        }

        // A long-running replica would have received PINGs by now.
        if self.replication.history.offset == 0
            && self.needs_nonzero_offset(replica_config, leaves_file)
        {
            self.replication.history.feed(&StreamCommand::Ping);
        }

        let mut dump = self.dump(ctx);
        dump.keys.format = Some(format);

        // A new replica first asks to continue its own history, which the master refuses.
        self.server.stats.sync_refused += 1;
        self.server.stats.sync_full += 1;

        if let Some(replica) = self.replication.replicas.last_mut() {
            replica.stage = ReplicaStage::Online;
            replica.ack_offset = self.replication.history.offset;
            replica.output.record_read(replica.ack_offset, replica.ack_time);
        }
        self.count_good_replicas();
        Some(Arc::new(dump))
    }

    /// Adds a replica with the options that it would have announced in the handshake.
    fn add_replica_after_handshake(&mut self, end: &LinkEnd, replica_config: &Config) {
        let now = self.unix_now();
        let registration = Registration { last_command: "replconf", ..self.clients.register(now) };

        let mut pending = PendingReplica::new(end.remote_ip, registration);
        (pending.port, pending.announced_address) = replica_config.announced_replica_address();
        pending.release = replica_config.announced_release();
        self.replication.replicas.push(Replica::new(end.id, pending, now));
    }

    /// Returns true in the versions that assume that a replica with offset 0 is empty, and in those
    /// that could otherwise resync the replica partially from the file of its first sync.
    fn needs_nonzero_offset(&self, replica_config: &Config, leaves_file: bool) -> bool {
        let version = self.config.version;
        OFFSET_ZERO_MEANS_EMPTY.is_in(version.release())
            || OFFSET_ZERO_MEANS_EMPTY.is_in(replica_config.version.release())
            || version.has(Rule::ScaleElectionDelay)
            || (leaves_file && version.has(Rule::PsyncAfterMasterRestart))
    }

    /// Records the replication offsets that the other members would have announced on the bus.
    pub fn init_peer_offsets(&mut self, offsets: &[(PeerIx, u64)]) {
        let bus = &mut self.bus;
        for &(peer, offset) in offsets {
            if peer != bus.myself && peer.index() < bus.table.order().len() {
                bus.table.peer_mut(peer).repl_offset = offset;
            }
        }
    }

    /// Sets this node up as a fully synced replica on `link`, with `dump` as its dataset.
    pub fn init_master_link(&mut self, ctx: &mut Ctx<'_>, link: LinkId, dump: &Arc<Dump>) {
        let Some(master) = self.bus.my_master() else { return };
        let Some(position) = dump.keys.position else { return };

        self.replication.master = Some(ctx.ids.endpoint(self.bus.table.endpoint(master)));
        self.keys = dump.keys.after_load();
        let is_diskless = self.config.repl_diskless_load != DisklessLoad::Disabled;
        if !is_diskless && !self.config.deletes_sync_files() {
            self.server.storage.rdb_file = Some(initial_sync_rdb(dump));
        }
        self.start_stream_at(link, position);
    }
}

/// Returns the RDB file that a settled replica has kept. A new cluster syncs before its first PING.
fn initial_sync_rdb(current: &Arc<Dump>) -> Arc<Dump> {
    if current.keys.total_len() > 0 {
        return Arc::clone(current);
    }

    let mut keys = current.keys.clone();
    if let Some(position) = &mut keys.position {
        position.offset = 0;
    }
    Arc::new(Dump::new(keys))
}
