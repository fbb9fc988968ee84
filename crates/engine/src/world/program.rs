//! What the engine asks of a program that it runs on its nodes.
//!
//! There is one program, [`Node`]. The engine's own tests run smaller ones, in which every message
//! is the test's.

use std::sync::Arc;

use sim_node::Node;
use sim_node::config::Config;
use sim_node::effect::{Ctx, Input, LinkEnd, LinkId};
use sim_node::process::{Boot, Death};
use sim_store::keys::dump::Dump;
use sim_store::keys::footprint::MemoryTally;
use sim_store::keys::keyspace::Keyspace;
use sim_store::rng::{Purpose, Stream};
use sim_store::time::{Span, Wall};

/// A process as a pure state machine.
pub trait Program: Sized {
    /// Executes the program.
    fn start(boot: Boot, ctx: &mut Ctx<'_>) -> Self;

    /// Handles one input.
    fn handle(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>);

    /// Has nothing to do in this tick but to count it, and does so; or says that there may be more.
    fn passes_quietly(&mut self, _now: Wall) -> bool {
        false
    }

    /// Has been a member of a cluster for some time: these are its links to the members, in their order,
    /// all of them open.
    fn settle(&mut self, _links: &[Option<LinkId>], _ctx: &mut Ctx<'_>) {}

    /// Has had a replica with this configuration for some time, at the other end of a link. Returns what
    /// it has sent there.
    fn settle_replica(
        &mut self,
        _end: &LinkEnd,
        _its: &Config,
        _ctx: &mut Ctx<'_>,
    ) -> Option<Arc<Dump>> {
        None
    }

    /// Has followed its master on this link for some time, since this came.
    fn settle_upstream(&mut self, _link: LinkId, _sent: &Arc<Dump>, _ctx: &mut Ctx<'_>) {}

    /// Draws from these streams from now on.
    fn reseed(&mut self, _stream: &dyn Fn(Purpose) -> Stream) {}

    /// How long after one tick the next is due, apart from what the ticks themselves take.
    fn tick_period(&self) -> Span;

    /// Whether it takes in what comes on the bus while it is loading.
    fn takes_in_peers(&self) -> bool {
        true
    }

    /// The configuration file as it is on disk now, if the program may have rewritten it.
    fn config_file(&self) -> Option<&Config> {
        None
    }

    /// The keys that a copy of the files would hold now.
    fn keys_on_disk(&self) -> Option<Keyspace> {
        None
    }

    /// Counts its data for the memory budget.
    fn count_memory(&mut self) -> MemoryTally {
        MemoryTally::default()
    }

    /// The keys that the next process on the same disk will find.
    fn surviving_keys(self, death: Death) -> Option<Keyspace>;
}

impl Program for Node {
    fn start(boot: Boot, ctx: &mut Ctx<'_>) -> Node {
        Node::start(boot, ctx)
    }

    #[inline]
    fn handle(&mut self, input: Input<'_>, ctx: &mut Ctx<'_>) {
        Node::handle(self, input, ctx);
    }

    #[inline]
    fn passes_quietly(&mut self, now: Wall) -> bool {
        Node::passes_quietly(self, now.millis())
    }

    fn settle(&mut self, links: &[Option<LinkId>], ctx: &mut Ctx<'_>) {
        Node::settle(self, ctx, links);
    }

    fn settle_replica(
        &mut self,
        end: &LinkEnd,
        its: &Config,
        ctx: &mut Ctx<'_>,
    ) -> Option<Arc<Dump>> {
        Node::settle_replica(self, ctx, end, its)
    }

    fn settle_upstream(&mut self, link: LinkId, sent: &Arc<Dump>, ctx: &mut Ctx<'_>) {
        Node::settle_upstream(self, ctx, link, sent);
    }

    fn reseed(&mut self, stream: &dyn Fn(Purpose) -> Stream) {
        Node::reseed(self, stream);
    }

    fn takes_in_peers(&self) -> bool {
        Node::takes_in_peers(self)
    }

    fn tick_period(&self) -> Span {
        Node::tick_period(self)
    }

    fn config_file(&self) -> Option<&Config> {
        Some(Node::config_file(self))
    }

    fn keys_on_disk(&self) -> Option<Keyspace> {
        Node::keys_on_disk(self)
    }

    fn count_memory(&mut self) -> MemoryTally {
        Node::count_memory(self)
    }

    fn surviving_keys(self, death: Death) -> Option<Keyspace> {
        Node::surviving_keys(self, death)
    }
}
