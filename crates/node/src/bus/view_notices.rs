//! Publishes a node's view of roles, slots and epochs to observers.
//!
//! Roles and slots are modified in many places, and one packet can change many of them. Instead of
//! instrumenting each place, the node diffs its view against the last published one after every
//! input. No copy is kept unless an observer is attached.
//!
//! Every event loop iteration that emits a notice ends with [`Notice::EndOfBatch`].

use crate::bus::Bus;
use crate::config::Config;
use crate::effect::notice::{ClusterSettings, NodeRole};
use crate::effect::{Ctx, Notice};
use crate::table::PeerIx;
use sim_core::{EndpointIx, NodeIx, OwnedRun, Owners};

/// Whether publishing a view ends the current batch of notices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoticeBatch {
    End,
    KeepOpen,
}

/// The view as last published to observers.
#[derive(Debug, Clone, Default)]
pub(crate) struct PublishedView {
    /// The observer generation when this view was published. The generation changes whenever an
    /// observer is attached.
    observer_generation: u32,
    /// The change counters of the node table and the slot map when the view was last published.
    topology_revision: Option<u64>,
    slot_revision: Option<u64>,
    role_revision: Option<u64>,
    /// Indexed by `PeerIx`.
    roles: Vec<Option<(NodeIx, NodeRole)>>,
    slots: Owners<NodeIx>,
    master_link: bool,
    settings: Option<ClusterSettings>,
    /// True if the configuration has been replaced since the view was last published.
    is_reconfigured: bool,
    /// True if notices have been emitted since the last [`Notice::EndOfBatch`].
    batch_open: bool,
}

impl Bus {
    /// Changes a peer's address, which observers see in this node's redirects.
    pub(super) fn set_peer_endpoint(&mut self, peer: PeerIx, endpoint: EndpointIx) {
        self.table.set_endpoint(peer, endpoint);
        if let Some(published) = &mut self.published_view {
            published.topology_revision = None;
        }
    }

    /// Returns true if observers are up to date. This is the fast path, since most inputs leave the
    /// view unchanged.
    #[inline]
    pub(crate) fn is_view_published(&self, ctx: &Ctx<'_>, master_link: bool) -> bool {
        let Some(published) = &self.published_view else { return false };
        !ctx.out.has_notice
            && !published.batch_open
            && published.observer_generation == ctx.out.view_observers
            && published.topology_revision == Some(self.table.topology_revision())
            && published.slot_revision == Some(self.slots.revision())
            && published.master_link == master_link
            && !published.is_reconfigured
    }

    /// Notes that the published settings may be out of date.
    pub(crate) fn note_reconfigured(&mut self) {
        if let Some(published) = &mut self.published_view {
            published.is_reconfigured = true;
        }
    }

    /// Emits a notice for each change since the last call, or the whole view if a new observer has
    /// attached. `master_link` is true if the replication link is up.
    #[cold]
    pub(crate) fn publish_view(&mut self, ctx: &mut Ctx<'_>, config: &Config, master_link: bool) {
        if self.table.is_empty() {
            return;
        }

        // A new observer has seen nothing, so start again from an empty view.
        let observer_generation = ctx.out.view_observers;
        let mut published = match self.published_view.take() {
            Some(previous) if previous.observer_generation == observer_generation => previous,
            _ => {
                self.announce_all(ctx);
                self.publish_epochs_and_reports(ctx);
                Box::new(PublishedView { observer_generation, ..PublishedView::default() })
            }
        };

        // Publish each part of the view that has changed.
        let settings = ClusterSettings::from(config);
        published.is_reconfigured = false;
        if published.settings != Some(settings) {
            published.settings = Some(settings);
            ctx.out.view_notice(|| Notice::Settings(settings));
        }
        published.topology_revision = Some(self.table.topology_revision());
        if published.role_revision != Some(self.table.role_revision()) {
            published.role_revision = Some(self.table.role_revision());
            self.publish_roles(ctx, &mut published.roles);
        }
        if published.slot_revision != Some(self.slots.revision()) {
            published.slot_revision = Some(self.slots.revision());
            self.publish_slots(ctx, &mut published.slots);
        }
        if published.master_link != master_link {
            published.master_link = master_link;
            ctx.out.view_notice(|| Notice::MasterLink { up: master_link });
        }

        // Any notice opens a batch, which `end_notice_batch` closes.
        let emitted_notice = ctx.out.has_notice;
        if emitted_notice {
            published.batch_open = true;
        }
        ctx.out.has_notice = false;
        self.published_view = Some(published);
    }

    /// Emits [`Notice::EndOfBatch`] if the current batch contains any notices.
    pub(crate) fn end_notice_batch(&mut self, ctx: &mut Ctx<'_>) {
        if let Some(published) = &mut self.published_view
            && published.batch_open
        {
            published.batch_open = false;
            ctx.out.view_notice(|| Notice::EndOfBatch);
            ctx.out.has_notice = false;
        }
    }

    fn publish_epochs_and_reports(&self, ctx: &mut Ctx<'_>) {
        let table = &self.table;
        ctx.out.view_notice(|| Notice::CurrentEpoch(self.current_epoch));
        for &ix in table.order() {
            let node = table.node(ix);
            let epoch = table.peer(ix).config_epoch;
            ctx.out.view_notice(|| Notice::ConfigEpoch { node, epoch });
            for report in table.fail_reports(ix) {
                let reporter = table.node(report.reporter);
                ctx.out.view_notice(|| Notice::ReportAdded { suspect: node, reporter });
            }
        }
    }

    fn publish_roles(&self, ctx: &mut Ctx<'_>, published: &mut Vec<Option<(NodeIx, NodeRole)>>) {
        published.resize(self.table.capacity(), None);
        let mut changes = Vec::new();
        for (index, entry) in published.iter_mut().enumerate() {
            let ix = PeerIx::nth(index);
            let current = self.table.contains(ix).then(|| (self.table.node(ix), self.role(ix)));
            if *entry != current {
                *entry = current;
                changes.extend(current);
            }
        }

        changes.sort_unstable_by_key(|&(node, _)| node);
        for (node, role) in changes {
            ctx.out.view_notice(|| Notice::Role { node, role });
        }
    }

    fn publish_slots(&self, ctx: &mut Ctx<'_>, published: &mut Owners<NodeIx>) {
        let mut now = Owners::default();
        for (first, last, owner) in self.slots.ranges() {
            now.assign(first, last, Some(self.table.node(owner)));
        }
        for OwnedRun { first, last, owner: (from, to) } in published.changes(&now) {
            ctx.out.view_notice(|| Notice::Slots { first, last, from, to });
        }
        *published = now;
    }

    /// Returns the role of a peer in this node's view.
    #[must_use]
    pub fn role(&self, ix: PeerIx) -> NodeRole {
        let flags = self.table.flags(ix);
        if flags.is_replica() {
            NodeRole::Replica(self.table.peer(ix).replica_of().map(|ix| self.table.node(ix)))
        } else if flags.is_master() {
            NodeRole::Master
        } else {
            NodeRole::Unknown
        }
    }

    /// Asserts that no change of the settings has gone unnoticed.
    pub(crate) fn audit_published_settings(&self, config: &Config) {
        if let Some(published) = &self.published_view
            && !published.is_reconfigured
        {
            assert_eq!(published.settings, Some(ClusterSettings::from(config)), "stale settings");
        }
    }

    /// Asserts that no role or slot has changed without incrementing its change counter.
    pub(super) fn audit_published_view(&self) {
        let Some(published) = &self.published_view else { return };
        if published.topology_revision == Some(self.table.topology_revision()) {
            for &ix in self.table.order() {
                let current = (self.table.node(ix), self.role(ix));
                assert_eq!(
                    published.roles.get(ix.index()).copied().flatten(),
                    Some(current),
                    "observers have a stale role"
                );
            }
        }
        if published.slot_revision == Some(self.slots.revision()) {
            let runs = self.slots.ranges().map(|(first, last, ix)| OwnedRun {
                first,
                last,
                owner: self.table.node(ix),
            });
            assert!(runs.eq(published.slots.runs().iter().copied()), "observers have stale slots");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audit_detects_unpublished_changes() {
        let mut lab = crate::lab::Lab::converged();
        lab.assert_audit_detects(0, "stale role", |node| {
            let topology_revision = Some(node.bus.table.topology_revision());
            node.bus.published_view =
                Some(Box::new(PublishedView { topology_revision, ..PublishedView::default() }));
        });
        lab.assert_audit_detects(0, "stale slots", |node| {
            let slot_revision = Some(node.bus.slots.revision());
            node.bus.published_view =
                Some(Box::new(PublishedView { slot_revision, ..PublishedView::default() }));
        });
    }
}
