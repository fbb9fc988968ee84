//! A fast path for bus connections to closed ports.
//!
//! Every cron run redials every dead peer (§3.1), so after a zone failure, refusals outnumber all
//! other events by ten to one or more. Almost none of them has any consequence. Such an attempt gets
//! no connection state unless something needs it, for example a packet that is sent on the link.
//!
//! The events, their order and their link IDs are the same as on the general path in `links`, which
//! is used whenever an observer subscribes to links.

use crate::network::message::LinkKind;
use crate::network::{NodeNo, RefusedConnect, Site};
use crate::world::calendar::{Calendar, HORIZON};
use crate::world::event::{LinkEvent, ScheduledEvent, WorldEvent};
use crate::world::fingerprint::EventTag;
use crate::world::queue::EventKey;
use crate::world::{BudgetSpent, Program, World};
use sim_core::{Endpoint, EventId, Time};
use sim_node::{Ctx, LinkId, PeerIx, Redial};

/// The marker of a position that holds no refusal.
const VACANT: u32 = u32::MAX;
/// The marker of a refusal whose connection state has been created.
const MATERIALISED: u32 = u32::MAX - 1;

/// The refusals in flight.
#[derive(Debug, Clone, Default)]
pub(super) struct Refusals {
    calendar: Calendar<PendingRefusal>,
    /// The link ID or a marker for each position in the calendar.
    links: Vec<u32>,
}

#[derive(Debug, Clone, Copy)]
struct PendingRefusal {
    cause: EventId,
    link: LinkId,
    node: NodeNo,
    peer: PeerIx,
    request: RefusedConnect,
}

impl Refusals {
    #[inline]
    pub(super) fn peek(&self) -> EventKey {
        self.calendar.peek()
    }

    #[inline(always)]
    fn push(&mut self, key: EventKey, refusal: PendingRefusal) {
        let position = self.calendar.push(key, refusal);
        match self.links.get_mut(position) {
            Some(vacant) => *vacant = refusal.link.0,
            None => self.links.push(refusal.link.0),
        }
    }

    /// Returns the position of a link that has no connection state.
    pub(super) fn find(&self, link: LinkId) -> Option<usize> {
        link.position_in(&self.links)
    }

    /// Returns the links on whose connections a refusal holds a reference.
    pub(super) fn references(&self) -> impl Iterator<Item = LinkId> {
        let positions = (0..self.links.len()).filter(|&at| self.links[at] == MATERIALISED);
        positions.map(|position| self.calendar.get(position).1.link)
    }
}

impl<P: Program> World<P> {
    /// Schedules the refusal of a new bus link. Returns false if it needs the general path.
    #[inline(always)]
    pub(super) fn try_schedule_refusal(
        &mut self,
        node: NodeNo,
        link: LinkId,
        peer: PeerIx,
        to: &Endpoint,
    ) -> bool {
        if self.observers.subscription.links || self.refusals.calendar.is_full() {
            return false;
        }
        let Some(request) = self.network.predict_refusal(self.now, node, link, to) else {
            return false;
        };
        if request.round_trip() >= HORIZON {
            return false;
        }

        self.stats.dialled += 1;
        let key = EventKey { at: self.now + request.round_trip(), id: self.next_event_id() };
        let refusal = PendingRefusal { cause: self.current_event, link, node, peer, request };
        self.refusals.push(key, refusal);
        true
    }

    /// Schedules the refusal of an attempt that began while its peer was parked.
    pub(super) fn insert_refusal(
        &mut self,
        key: EventKey,
        cause: EventId,
        node: NodeNo,
        Redial { peer, link, .. }: Redial,
        request: RefusedConnect,
    ) {
        if !self.refusals.calendar.is_full() {
            return self.refusals.push(key, PendingRefusal { cause, link, node, peer, request });
        }
        self.network.dial_refused(key.at, node, link, LinkKind::Bus(peer), request);
        self.network.connection_mut(link).references += 1;
        let kind = WorldEvent::Link(link, LinkEvent::NoListener);
        self.queue.push(key, ScheduledEvent { cause, kind });
    }

    /// Runs the events before `end` for as long as they are refusals that change nothing but the
    /// state of their link. They do not count as [activity](World::activity).
    pub(crate) fn run_trivial_refusals(&mut self, end: Time) {
        let end =
            EventKey { at: end, id: EventId(0) }.min(self.queue.peek()).min(self.ticks.peek());
        while self.refusals.peek() < end && self.stats.events < self.event_budget {
            let was_trivial = self.try_trivial_refusal();
            if !was_trivial {
                return;
            }
        }
    }

    #[must_use]
    #[inline]
    pub fn has_refusals(&self) -> bool {
        !self.refusals.calendar.is_empty()
    }

    /// Like `step_until`, when the next event is a refusal.
    #[inline(never)]
    pub(super) fn step_refusal(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        if self.refusals.peek().at > limit {
            return Ok(false);
        }
        if self.stats.events >= self.event_budget {
            return Err(BudgetSpent { budget: self.event_budget });
        }
        self.run_refusal();
        Ok(true)
    }

    fn run_refusal(&mut self) {
        let position = self.refusals.calendar.first();
        let node = self.refusals.calendar.get(position).1.node;
        let was_trivial = self.try_trivial_refusal();
        if was_trivial {
            self.activity.touch(node);
            return;
        }

        self.materialise_at(position);
        let link = self.begin_refusal(position);
        self.dispatch(WorldEvent::Link(link, LinkEvent::NoListener));
    }

    /// Runs the earliest refusal if it has no consequences. Otherwise changes nothing.
    #[inline(always)]
    fn try_trivial_refusal(&mut self) -> bool {
        let position = self.refusals.calendar.first();
        let (key, &PendingRefusal { node, peer, .. }) = self.refusals.calendar.get(position);
        if self.refusals.links[position] == MATERIALISED {
            return false;
        }

        // The general path first ends the earlier attempts to reach parked peers.
        let machine = &mut self.machines[node.index()];
        if machine.has_parked_peers {
            return false;
        }
        let now = machine.clock(self.start, key.at);
        let Some(running) = machine.running.as_mut().filter(|running| !running.is_blocked()) else {
            return false;
        };
        let mut ctx = Ctx { now, ids: &mut self.ids, out: &mut self.outbox };
        let was_handled = running.program.try_drop_refused_link(peer, &mut ctx);
        if !was_handled {
            return false;
        }

        let link = self.begin_refusal(position);
        self.fingerprint.mix_event(EventTag::Refused, link.0);

        self.outbox.free_connections.push(link.connection() as u32);
        true
    }

    /// Makes the earliest refusal the current event.
    #[inline(always)]
    fn begin_refusal(&mut self, position: usize) -> LinkId {
        let (key, &PendingRefusal { cause, link, .. }) = self.refusals.calendar.get(position);
        self.refusals.calendar.remove_first();
        self.refusals.links[position] = VACANT;
        self.begin_event(key, cause);
        link
    }

    /// Creates the connection state of a bus link if it has none.
    #[inline(always)]
    pub(super) fn materialise(&mut self, link: LinkId) {
        if self.has_refusals()
            && self.network.connection(link).retired
            && let Some(position) = self.refusals.find(link)
        {
            self.materialise_at(position);
        }
    }

    /// Puts all refusals on the general path. This must precede a search for sockets, and any new
    /// listener or address.
    pub(super) fn materialise_all(&mut self) {
        self.unpark_all();
        self.materialise_refusals();
    }

    /// Like `materialise_all`, but leaves parked peers alone.
    pub(super) fn materialise_refusals(&mut self) {
        for position in 0..self.refusals.links.len() {
            self.materialise_at(position);
        }
    }

    /// Returns the connection ends of a node that are open or still connecting.
    pub(super) fn sockets_of(&mut self, node: NodeNo) -> Vec<LinkId> {
        let mut ends = self.ends_of(node);
        ends.retain(|&link| self.network.state(link).is_in_use());
        ends
    }

    /// Like `sockets_of`, but includes the ends that have been closed.
    pub(super) fn ends_of(&mut self, node: NodeNo) -> Vec<LinkId> {
        self.materialise_all();
        self.network.ends_at(Site::Node(node))
    }

    #[cold]
    fn materialise_at(&mut self, position: usize) {
        if matches!(self.refusals.links[position], VACANT | MATERIALISED) {
            return;
        }
        self.refusals.links[position] = MATERIALISED;

        let (key, &PendingRefusal { link, node, peer, request, .. }) =
            self.refusals.calendar.get(position);
        self.network.dial_refused(key.at, node, link, LinkKind::Bus(peer), request);
        self.network.connection_mut(link).references += 1;
    }
}
