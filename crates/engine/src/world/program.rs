//! The interface between the engine and the program that runs on each node.
//!
//! [`Node`] is the only real implementation. The engine's tests use small scripted programs.

use std::sync::Arc;

use sim_core::{RngPurpose, RngStream, Span, Wall};
use sim_node::config::{Config, ConfigError};
use sim_node::config_file::ConfigEdit;
use sim_node::{
    Boot, Capabilities, Ctx, DatasetState, Input, LinkEnd, LinkId, Node, PeerIx, Termination,
    WriteLoad,
};
use sim_store::keys::{Ballast, Dump, Keyspace, MemoryUsage};

/// A server process, modelled as a state machine with no I/O of its own.
pub trait Program: Sized {
    /// Creates the initial state of a new process.
    fn start(boot: Boot, ctx: &mut Ctx<'_>) -> Self;

    fn handle(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>);

    /// A fast path for idle ticks. Returns true if the tick was fully handled, or false if it needs
    /// `handle`.
    fn try_idle_tick(&mut self, _now: Wall) -> bool {
        false
    }

    /// See [`Node::try_drop_refused_link`].
    fn try_drop_refused_link(&mut self, _peer: PeerIx, _ctx: &mut Ctx<'_>) -> bool {
        false
    }

    /// Initialises the process as a member of a converged cluster. `links` contains the process's
    /// open link to each member, in the order of the member list.
    fn init_converged(&mut self, _links: &[Option<LinkId>], _ctx: &mut Ctx<'_>) {}

    /// See [`Node::init_inbound_link`].
    fn init_inbound_link(&mut self, _peer: PeerIx, _link: LinkId) {}

    /// See [`Node::capabilities`].
    fn capabilities(&self) -> Capabilities {
        Capabilities::empty()
    }

    /// See [`Node::init_peer_capabilities`].
    fn init_capabilities(&mut self, _peer: PeerIx, _announced: Capabilities) {}

    /// See [`Node::fsyncs_per_config_save`].
    fn fsyncs_per_config_save(&self) -> u64 {
        1
    }

    /// See [`Node::init_keys`].
    fn init_keys(&mut self, _keys: Keyspace) {}

    /// See [`Node::init_snapshot`].
    fn init_snapshot(&mut self, _ctx: &Ctx<'_>) {}

    /// See [`Node::set_data`].
    fn set_data(&mut self, _ballast: Ballast, _writes: WriteLoad) {}

    /// Attaches an already synchronised replica to this master, and returns the dataset that the
    /// replica should load.
    fn init_replica(
        &mut self,
        _end: &LinkEnd,
        _replica_config: &Config,
        _ctx: &mut Ctx<'_>,
    ) -> Option<Arc<Dump>> {
        None
    }

    /// Initialises the process as a replica that is already in sync and has loaded the given dump.
    fn init_master_link(&mut self, _link: LinkId, _sent: &Arc<Dump>, _ctx: &mut Ctx<'_>) {}

    /// Sets the replication offsets that the process knows for the members of its cluster.
    fn init_offsets(&mut self, _offsets: &[(PeerIx, u64)]) {}

    /// See [`Node::publish_initial_admission`].
    fn publish_initial_admission(&mut self, _ctx: &mut Ctx<'_>) {}

    /// Replaces the process's random streams.
    fn reseed(&mut self, _stream: &dyn Fn(RngPurpose) -> RngStream) {}

    /// Returns the cron period, excluding jitter.
    fn tick_period(&self) -> Span;

    /// Returns true if the process handles bus traffic while loading.
    fn serves_bus_while_loading(&self) -> bool {
        true
    }

    /// Returns the current redis.conf, if the program can rewrite it.
    fn config_file(&self) -> Option<&Config> {
        None
    }

    /// See [`Node::edit_config_file`].
    fn edit_config_file(&mut self, _edit: &ConfigEdit) -> Result<(), ConfigError> {
        Ok(())
    }

    /// Returns the keys that a disk snapshot taken now would contain.
    fn keys_on_disk(&self) -> Option<Keyspace> {
        None
    }

    /// See [`Node::unused_file_keys`].
    fn unselected_keys(&self, _death: Termination) -> Option<Keyspace> {
        None
    }

    /// See [`Node::set_slow_fsync`].
    fn set_slow_fsync(&mut self, _takes: Span) {}

    /// See [`Node::finish_rdb_rename`].
    fn finish_rdb_rename(&mut self) {}

    /// Describes the origin of the process's data, for observers.
    fn dataset_state(&self) -> Option<DatasetState> {
        None
    }

    /// Measures the process's data for the memory budget.
    fn count_memory(&mut self) -> MemoryUsage {
        MemoryUsage::default()
    }

    /// Returns the keys that remain on disk after the process dies.
    fn surviving_keys(self, termination: Termination) -> Option<Keyspace>;

    /// Returns the program as a [`Node`] if it is one, for audits and fast paths.
    fn as_node(&self) -> Option<&Node> {
        None
    }

    fn as_node_mut(&mut self) -> Option<&mut Node> {
        None
    }
}

impl Program for Node {
    fn start(boot: Boot, ctx: &mut Ctx<'_>) -> Node {
        Node::start(boot, ctx)
    }

    #[inline]
    fn handle(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>) {
        Node::handle(self, input, ctx);
    }

    #[inline(always)]
    fn try_idle_tick(&mut self, now: Wall) -> bool {
        Node::try_skip_cron(self, now.millis())
    }

    #[inline(always)]
    fn try_drop_refused_link(&mut self, peer: PeerIx, ctx: &mut Ctx<'_>) -> bool {
        Node::try_drop_refused_link(self, peer, ctx)
    }

    fn init_converged(&mut self, links: &[Option<LinkId>], ctx: &mut Ctx<'_>) {
        Node::init_steady_state(self, ctx, links);
    }

    fn init_inbound_link(&mut self, peer: PeerIx, link: LinkId) {
        Node::init_inbound_link(self, peer, link);
    }

    fn capabilities(&self) -> Capabilities {
        Node::capabilities(self)
    }

    fn init_capabilities(&mut self, peer: PeerIx, announced: Capabilities) {
        Node::init_peer_capabilities(self, peer, announced);
    }

    fn fsyncs_per_config_save(&self) -> u64 {
        Node::fsyncs_per_config_save(self)
    }

    fn init_keys(&mut self, keys: Keyspace) {
        Node::init_keys(self, keys);
    }

    fn init_snapshot(&mut self, ctx: &Ctx<'_>) {
        Node::init_snapshot(self, ctx);
    }

    fn set_data(&mut self, ballast: Ballast, writes: WriteLoad) {
        Node::set_data(self, ballast, writes);
    }

    fn init_replica(
        &mut self,
        end: &LinkEnd,
        replica_config: &Config,
        ctx: &mut Ctx<'_>,
    ) -> Option<Arc<Dump>> {
        Node::init_synced_replica(self, ctx, end, replica_config)
    }

    fn init_master_link(&mut self, link: LinkId, sent: &Arc<Dump>, ctx: &mut Ctx<'_>) {
        Node::init_master_link(self, ctx, link, sent);
    }

    fn init_offsets(&mut self, offsets: &[(PeerIx, u64)]) {
        Node::init_peer_offsets(self, offsets);
    }

    fn publish_initial_admission(&mut self, ctx: &mut Ctx<'_>) {
        Node::publish_initial_admission(self, ctx);
    }

    fn reseed(&mut self, stream: &dyn Fn(RngPurpose) -> RngStream) {
        Node::reseed(self, stream);
    }

    fn serves_bus_while_loading(&self) -> bool {
        Node::accepts_bus_links(self)
    }

    fn tick_period(&self) -> Span {
        Node::tick_period(self)
    }

    fn config_file(&self) -> Option<&Config> {
        Some(Node::config_file(self))
    }

    fn edit_config_file(&mut self, edit: &ConfigEdit) -> Result<(), ConfigError> {
        Node::edit_config_file(self, edit)
    }

    fn keys_on_disk(&self) -> Option<Keyspace> {
        Node::keys_on_disk(self)
    }

    fn unselected_keys(&self, termination: Termination) -> Option<Keyspace> {
        Node::unused_file_keys(self, termination)
    }

    fn set_slow_fsync(&mut self, latency: Span) {
        Node::set_slow_fsync(self, latency);
    }

    fn finish_rdb_rename(&mut self) {
        Node::finish_rdb_rename(self);
    }

    fn dataset_state(&self) -> Option<DatasetState> {
        Some(Node::dataset_state(self))
    }

    fn count_memory(&mut self) -> MemoryUsage {
        Node::count_memory(self)
    }

    fn surviving_keys(self, termination: Termination) -> Option<Keyspace> {
        Node::surviving_keys(self, termination)
    }

    fn as_node(&self) -> Option<&Node> {
        Some(self)
    }

    fn as_node_mut(&mut self) -> Option<&mut Node> {
        Some(self)
    }
}
