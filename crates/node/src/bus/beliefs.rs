//! What observers are told of roles, slots and epochs in my view.
//!
//! Roles and slots change in many places, and one packet can change many of them. So observers are told the
//! difference to what they knew, after each input. Without an observer nothing is remembered.
//!
//! When a pass of the event loop is over that has led to any notice, [`Notice::AllTold`] comes last.

use std::collections::BTreeMap;

use crate::bus::Bus;
use crate::config::Config;
use crate::effect::notice::{NodeRole, Settings};
use crate::effect::{Ctx, Notice};
use crate::table::PeerIx;
use sim_store::id::NodeIx;
use sim_store::slot::owners::{OwnedRun, Owners};

/// What observers know.
#[derive(Debug, Clone, Default)]
pub struct Told {
    /// How many had begun to listen.
    audience: u32,
    /// Which topology of the table, and which state of the slots they know.
    topology: Option<u64>,
    changes: Option<u64>,
    roles: BTreeMap<NodeIx, NodeRole>,
    slots: Owners<NodeIx>,
    master_link: bool,
    settings: Option<Settings>,
    /// Whether I have told anything since I last said that this is all.
    tells: bool,
}

impl Bus {
    /// Whether observers know my view as it is, and that this is all. Most inputs change nothing in it.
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

    /// Tells observers what has changed in my view since they last heard of it. One that has just begun is told
    /// everything. `master_link` says whether my master's stream reaches me.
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

    /// Says that this is all, if anything was told.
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

    /// What a node does in the cluster, in my view.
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
