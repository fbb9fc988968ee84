//! Aliases that keep the old names of renamed methods working. Nothing in the workspace calls them.

use sim_store::renamed_methods;
use sim_store::rng::Stream;

use crate::bus::manual_failover::ManualFailover;
use crate::bus::{Bus, FormedCluster};
use crate::clients::client::Client;
use crate::config::{Directive, Mode};
use crate::effect::notice::Notice;
use crate::effect::{Effect, Outbox};
use crate::replication::history::History;
use crate::table::{FailReport, PeerCounts, PeerIx, Sampler, Table};
use crate::wire::packet::Epoch;
use crate::wire::section::Gossip;

impl Bus {
    renamed_methods! { fn slot_speaker(self: &Self, ix: PeerIx) -> Option<PeerIx> = master_of; }
}

impl Client {
    renamed_methods! { fn listens(self: &Self) -> bool = is_subscribed; }
}

impl Directive {
    renamed_methods! { const fn is_acted_on(self: &Self) -> bool = is_modelled; }
    renamed_methods! { fn is_called(self: &Self, name: &str) -> bool = has_name; }
}

impl Effect {
    renamed_methods! { fn leaves_the_process(self: &Self) -> bool = is_output; }
}

impl FormedCluster {
    renamed_methods! {
        fn at_least_in(self: Self, epoch: Epoch) -> FormedCluster = with_min_epoch;
    }
}

impl History {
    renamed_methods! { fn remember(self: &mut Self, size: u64) = ensure_backlog; }
}

impl ManualFailover {
    renamed_methods! {
        fn may_go_on(self: &Self) -> bool = is_ready;
        fn runs(self: &Self) -> bool = in_progress;
    }
}

impl Mode {
    renamed_methods! { const fn word(self: Self) -> &'static str = as_str; }
}

impl Notice {
    renamed_methods! { const fn is_belief(self: &Self) -> bool = is_view_notice; }
}

impl Outbox {
    renamed_methods! {
        fn belief(self: &mut Self, view_notice: impl FnOnce() -> Notice) = view_notice;
    }
}

impl Table {
    renamed_methods! {
        fn advance_pulse(self: &mut Self, ix: PeerIx, seconds: u32) = advance_pong;
        fn census(self: &Self) -> PeerCounts = counts;
        fn describe(self: &Self, ix: crate::wire::names::PeerIx) -> Gossip = gossip_entry;
        fn is_calm(self: &Self, ix: crate::wire::names::PeerIx) -> bool = is_healthy;
        fn lottery(self: &Self, stream: &mut Stream) -> Sampler<'_> = sampler;
        fn pulse(self: &Self, ix: crate::wire::names::PeerIx) -> u32 = pong_secs;
    }

    /// Modifies the failure reports about a node. Only the last report of each reporter is kept.
    #[doc(hidden)]
    pub fn change_reports<T>(
        &mut self,
        ix: PeerIx,
        change: impl FnOnce(&mut Vec<FailReport>) -> T,
    ) -> T {
        let mut reports = self.fail_reports(ix);
        for report in &reports {
            self.remove_report(ix, report.reporter);
        }

        let result = change(&mut reports);
        for report in reports {
            self.put_report(ix, report);
        }
        result
    }
}
