//! Publishes a node's [`Admission`]. It is the result of passing a GET and a SET through the same
//! routing and checks as a client's command, without executing them.

use std::net::SocketAddr;
use std::sync::LazyLock;

use crate::Node;
use crate::clients::client::ClientFlags;
use crate::clients::command::gate::{self, GateRefusal};
use crate::clients::command::maxmemory::MeasuredMemory;
use crate::clients::command::{Spec, expect_command};
use crate::clients::redirect::{self, Redirect};
use crate::effect::admission::{
    Access, Admission, AskTarget, PauseReason, SlotRoute, UnavailableCause,
};
use crate::effect::{Ctx, Effect, LinkId};
use sim_core::{Args, Ids, Millis, Rule, Slot, Span, args};

struct SampleCommand {
    spec: &'static Spec,
    args: Args,
}

static READ: LazyLock<SampleCommand> =
    LazyLock::new(|| SampleCommand { spec: expect_command("get"), args: args(["GET", "key"]) });
static WRITE: LazyLock<SampleCommand> = LazyLock::new(|| SampleCommand {
    spec: expect_command("set"),
    args: args(["SET", "key", "value"]),
});

/// The admission that observers last received.
#[derive(Debug, Clone, Default)]
pub(crate) struct PublishedAdmission {
    last: Option<Admission>,
    observer_generation: u32,
    /// True if an input may have changed the admission.
    pub(crate) is_stale: bool,
    memory: MeasuredMemory,
}

/// Saves repeated readers of one process's admission from measuring its memory each time.
#[derive(Debug, Default)]
pub struct AdmissionCache(MeasuredMemory);

impl Node {
    /// Returns the admission that observers would receive now, unless the node is still starting.
    pub fn current_admission(&self, ids: &Ids, cache: &mut AdmissionCache) -> Option<Admission> {
        if self.cluster().is_none() || !self.is_listening() {
            return None;
        }
        Some(self.admission(ids, &mut cache.0))
    }

    /// Returns the reason why clients are paused, and the length of the pause as far as it is known.
    #[must_use]
    pub fn client_pause(&self, now: Millis) -> Option<(PauseReason, Span)> {
        self.clients.effective_pause()?;
        let reason = self.clients.pause_reason();
        let ends_at_deadline = match reason {
            PauseReason::Command => true,
            PauseReason::Failover => !self.bus.rules.version.has(Rule::UnpauseAfterFailover),
            PauseReason::Migration | PauseReason::Shutdown | PauseReason::Unknown => false,
        };

        let (since, deadline) = self.clients.pause_period();
        let end = if ends_at_deadline { deadline } else { now };
        // The clock may have been set back.
        let millis = u64::try_from(end.0.saturating_sub(since.0)).unwrap_or(0);
        Some((reason, Span::micros(millis.saturating_mul(1_000))))
    }

    /// Publishes the admission of a node that starts settled, and so serves before its first input.
    pub fn publish_initial_admission(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.out.wants_views {
            self.publish_admission(ctx);
        }
    }

    /// Emits [`Effect::Admission`] if the admission has changed, or if a new observer has attached.
    /// The admission describes how this node currently treats single-key commands.
    #[inline(never)]
    pub(crate) fn publish_admission(&mut self, ctx: &mut Ctx<'_>) {
        if self.cluster().is_none() || !self.is_listening() {
            return;
        }

        let mut memory = self.clients.admission.memory;
        let admission = self.admission(ctx.ids, &mut memory);
        // In these states, even a heartbeat or a simple write can change the admission.
        let is_volatile = admission.has_postponed_writes
            || self.config.maxmemory != 0
            || !self.slot_migration.is_idle();

        let published = &mut self.clients.admission;
        published.memory = memory;
        published.is_stale = is_volatile;

        if published.observer_generation == ctx.out.view_observers
            && published.last.as_ref() == Some(&admission)
        {
            return;
        }
        published.observer_generation = ctx.out.view_observers;
        published.last = Some(admission.clone());
        ctx.out.effects.push(Effect::Admission(Box::new(admission)));
    }

    /// Asserts that no change of the admission has gone unnoticed.
    pub(crate) fn audit_admission(&self, ids: &Ids) {
        let published = &self.clients.admission;
        if let Some(last) = &published.last
            && !published.is_stale
        {
            let current = self.admission(ids, &mut MeasuredMemory::default());
            assert_eq!(*last, current, "stale admission");
        }
    }

    #[inline(always)]
    fn admission(&self, ids: &Ids, memory: &mut MeasuredMemory) -> Admission {
        let is_full = self.config.maxmemory != 0 && self.would_exceed_maxmemory(memory);
        let access = self.client_access(is_full);
        let has_postponed_writes = self.clients.effective_pause().is_some();

        let slots = &self.bus.slots;
        let is_stable = slots.migrating.is_empty()
            && slots.importing.is_empty()
            && self.slot_migration.is_idle();
        let open_slots = if is_stable { Vec::new() } else { self.slot_routes(ids) };
        Admission { access, has_postponed_writes, open_slots }
    }

    /// Determines whether this node would serve reads and writes of its own keys.
    #[inline(always)]
    fn client_access(&self, is_full: bool) -> Access {
        let Some(write_cause) = self.unavailable_cause(&WRITE, is_full) else {
            return Access::Served;
        };
        if let Some(read_cause) = self.unavailable_cause(&READ, is_full) {
            return Access::Down(read_cause);
        }
        match write_cause {
            UnavailableCause::Pause(_) => Access::WritesPostponed(write_cause),
            _ => Access::WritesRefused(write_cause),
        }
    }

    /// Returns the reason why a command would fail even if this node owned its key.
    #[inline(always)]
    fn unavailable_cause(
        &self,
        command: &SampleCommand,
        is_out_of_memory: bool,
    ) -> Option<UnavailableCause> {
        let SampleCommand { spec, args } = command;
        let is_write = || spec.flags.any(super::CommandFlags::WRITE);
        if redirect::check_state_for_keys(self, is_write).is_err() {
            return Some(UnavailableCause::ClusterDown(self.bus.down_reason));
        }

        // The remaining checks run for a placeholder client in the default state.
        let refusal =
            gate::check(self, LinkId::ENDED, ClientFlags::default(), spec, args, is_out_of_memory)
                .err()?;
        Some(match refusal {
            GateRefusal::OutOfMemory => UnavailableCause::OutOfMemory,
            GateRefusal::NoReplicas => UnavailableCause::NoReplicas,
            GateRefusal::ReadOnly => UnavailableCause::ReadOnly,
            GateRefusal::MasterDown => UnavailableCause::MasterDown,
            GateRefusal::Loading => UnavailableCause::Loading,
            GateRefusal::BusyScript(_) => UnavailableCause::BusyScript,
            GateRefusal::Paused => UnavailableCause::Pause(self.clients.pause_reason()),
            GateRefusal::Subscribed => unreachable!("the default client has no subscriptions"),
        })
    }

    /// Returns the route of each slot that is being migrated, imported or trimmed.
    #[cold]
    fn slot_routes(&self, ids: &Ids) -> Vec<(Slot, SlotRoute)> {
        let slots = &self.bus.slots;
        let open = slots.migrating.keys().chain(slots.importing.keys()).copied();
        let mut candidates: Vec<Slot> = open.chain(self.slot_migration.trimming_slots()).collect();
        candidates.sort();
        candidates.dedup();

        // Classify each slot by the redirect that a read of a missing key would get.
        let mut routes = Vec::new();
        for slot in candidates {
            let read_with_asking =
                |asking| redirect::redirect_for_missing_key(self, READ.spec, slot, asking);
            let route = match read_with_asking(false) {
                Err(Redirect::Ask(_, target)) => {
                    let endpoint = ids.endpoint(self.bus.table.endpoint(target));
                    let address = endpoint.ip.map(|ip| SocketAddr::new(ip, endpoint.port));
                    SlotRoute::Migrating(AskTarget { name: self.bus.table.node(target), address })
                }
                Err(Redirect::Trimming) => SlotRoute::Trimming,
                // The read is only served after ASKING.
                Err(_) if read_with_asking(true).is_ok() => SlotRoute::Importing,
                _ => continue,
            };
            routes.push((slot, route));
        }
        routes
    }
}
