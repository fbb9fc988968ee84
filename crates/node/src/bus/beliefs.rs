//! Publishes a node's view of roles, slots and epochs to observers.
//!
//! Roles and slots are modified in many places, and one packet can change many of them. Instead of
//! instrumenting each place, the node diffs its view against the last published one after every
//! input. No copy is kept unless an observer is attached.
//!
//! Every event loop iteration that emits a notice ends with [`Notice::AllTold`].

use std::collections::BTreeMap;

use crate::bus::Bus;
use crate::config::Config;
use crate::effect::notice::{NodeRole, Settings};
use crate::effect::{Ctx, Notice};
use crate::table::PeerIx;
use sim_store::id::NodeIx;
use sim_store::slot::owners::{OwnedRun, Owners};

/// The view as last published to observers.
#[derive(Debug, Clone, Default)]
pub struct Told {
    /// The observer generation that this view was published to. A new observer changes it.
    audience: u32,
    /// The change counters of the node table and the slot map at the time of publication.
    topology: Option<u64>,
    changes: Option<u64>,
    roles: BTreeMap<NodeIx, NodeRole>,
    slots: Owners<NodeIx>,
    master_link: bool,
    settings: Option<Settings>,
    /// True if notices have been emitted since the last [`Notice::AllTold`].
    tells: bool,
}

impl Bus {
    /// Returns true if observers are up to date. This is the fast path, since most inputs leave the
    /// view unchanged.
    #[inline]
    pub(crate) fn has_told_all(&self, ctx: &Ctx<'_>, config: &Config, master_link: bool) -> bool {
        let Some(told) = &self.told else { return false };
        !ctx.out.has_told
            && !told.tells
            && told.audience == ctx.out.audience
            && told.topology == Some(self.table.topology())
            && told.changes == Some(self.slots.changes())
            && told.master_link == master_link
            && told.settings == Some(Settings::from(config))
    }

    /// Emits a notice for each change since the last call, or the whole view if a new observer has
    /// attached. `master_link` is true if the replication link is up.
    #[cold]
    pub(crate) fn tell_beliefs(&mut self, ctx: &mut Ctx<'_>, config: &Config, master_link: bool) {
        if self.table.is_empty() {
            return;
        }
        let audience = ctx.out.audience;
        let told = self.told.take().filter(|told| told.audience == audience);
        let mut told = told.unwrap_or_else(|| {
            self.announce_all(ctx);
            self.tell_epochs_and_reports(ctx);
            Box::new(Told { audience, ..Told::default() })
        });
        let settings = Settings::from(config);
        if told.settings.replace(settings) != Some(settings) {
            ctx.out.belief(|| Notice::Settings(settings));
        }
        if told.topology != Some(self.table.topology()) {
            told.topology = Some(self.table.topology());
            self.tell_roles(ctx, &mut told.roles);
        }
        if told.changes != Some(self.slots.changes()) {
            told.changes = Some(self.slots.changes());
            self.tell_slots(ctx, &mut told.slots);
        }
        if std::mem::replace(&mut told.master_link, master_link) != master_link {
            ctx.out.belief(|| Notice::MasterLink { up: master_link });
        }
        told.tells |= std::mem::take(&mut ctx.out.has_told);
        self.told = Some(told);
    }

    /// Emits [`Notice::AllTold`] if the current batch contains any notices.
    pub(crate) fn end_telling(&mut self, ctx: &mut Ctx<'_>) {
        if let Some(told) = &mut self.told
            && std::mem::take(&mut told.tells)
        {
            ctx.out.belief(|| Notice::AllTold);
            ctx.out.has_told = false;
        }
    }

    fn tell_epochs_and_reports(&self, ctx: &mut Ctx<'_>) {
        let table = &self.table;
        ctx.out.belief(|| Notice::CurrentEpoch(self.current_epoch));
        for &ix in table.order() {
            let (of, epoch) = (table.node(ix), table.peer(ix).config_epoch);
            ctx.out.belief(|| Notice::ConfigEpoch { of, epoch });
            for report in table.fail_reports(ix) {
                let by = table.node(report.reporter);
                ctx.out.belief(|| Notice::Reported { about: of, by });
            }
        }
    }

    fn tell_roles(&self, ctx: &mut Ctx<'_>, told: &mut BTreeMap<NodeIx, NodeRole>) {
        let now = self.table.order().iter().map(|&ix| (self.table.node(ix), self.role(ix)));
        let now: BTreeMap<NodeIx, NodeRole> = now.collect();
        for (&of, &role) in now.iter().filter(|(of, role)| told.get(of) != Some(role)) {
            ctx.out.belief(|| Notice::Role { of, role });
        }
        *told = now;
    }

    fn tell_slots(&self, ctx: &mut Ctx<'_>, told: &mut Owners<NodeIx>) {
        let mut now = Owners::default();
        for (first, last, owner) in self.slots.runs() {
            now.assign(first, last, Some(self.table.node(owner)));
        }
        for OwnedRun { first, last, owner: (from, to) } in told.changes(&now) {
            ctx.out.belief(|| Notice::Slots { first, last, from, to });
        }
        *told = now;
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
}
