//! A fast path for bus connections to closed ports.
//!
//! Every cron run redials every dead peer (§3.1), so after a zone failure, refusals outnumber all
//! other events by ten to one or more. Almost none of them has any consequence. Such an attempt gets
//! no connection state unless something needs it, for example a packet that is sent on the link.
//!
//! The events, their order and their link IDs are the same as on the general path in `links`, which
//! is used whenever an observer subscribes to links.

use crate::network::message::Kind;
use crate::network::{NodeNo, RefusedDial, Site};
use crate::world::calendar::{Calendar, HORIZON};
use crate::world::event::{LinkEvent, WorldEvent};
use crate::world::fingerprint::EventTag;
use crate::world::queue::EventKey;
use crate::world::{BudgetSpent, Program, World};
use sim_node::effect::{Ctx, LinkId};
use sim_node::table::PeerIx;
use sim_store::id::Endpoint;
use sim_store::time::{EventId, Time};

/// The marker of a position that holds no refusal.
const VACANT: u32 = u32::MAX;
/// The marker of a refusal whose connection state has been created.
const MATERIALISED: u32 = u32::MAX - 1;

/// The refusals in flight.
#[derive(Debug, Clone, Default)]
pub(super) struct Refusals {
    calendar: Calendar<Refusal>,
    /// The link ID or a marker for each position in the calendar.
    links: Vec<u32>,
}

#[derive(Debug, Clone, Copy)]
struct Refusal {
    cause: EventId,
    link: LinkId,
    node: NodeNo,
    peer: PeerIx,
    dial: RefusedDial,
}

impl Refusals {
    #[inline]
    pub(super) fn peek(&self) -> EventKey {
        self.calendar.peek()
    }

    /// Returns the position of a link that has no connection state.
    pub(super) fn find(&self, link: LinkId) -> Option<usize> {
        const GROUP: usize = 64;

        // `contains` is vectorised, and `position` is not.
        let start = GROUP * self.links.chunks(GROUP).position(|group| group.contains(&link.0))?;
        Some(start + self.links[start..].iter().position(|&other| other == link.0)?)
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
        if self.observers.wants.links || self.refusals.calendar.is_full() {
            return false;
        }
        let Some(dial) = self.network.predict_refusal(self.now, node, link, to) else {
            return false;
        };
        if dial.round_trip() >= HORIZON {
            return false;
        }

        self.stats.dialled += 1;
        let key = EventKey { at: self.now + dial.round_trip(), id: self.fresh_id() };
        let refusal = Refusal { cause: self.current, link, node, peer, dial };
        let position = self.refusals.calendar.push(key, refusal);
        match self.refusals.links.get_mut(position) {
            Some(vacant) => *vacant = link.0,
            None => self.refusals.links.push(link.0),
        }
        true
    }

    /// Runs the events before `end` for as long as they are refusals that change nothing but the
    /// state of their link. They do not count as [activity](World::activity).
    pub(crate) fn run_quiet_refusals(&mut self, end: Time) {
        let end =
            EventKey { at: end, id: EventId(0) }.min(self.queue.peek()).min(self.ticks.peek());
        while self.refusals.peek() < end && self.stats.events < self.event_budget {
            let was_quiet = self.try_refuse_quietly();
            if !was_quiet {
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
        let was_quiet = self.try_refuse_quietly();
        if was_quiet {
            self.activity.touch(node);
            return;
        }

        self.materialise_at(position);
        let link = self.begin_refusal(position);
        self.dispatch(WorldEvent::Link(link, LinkEvent::NoListener));
    }

    /// Runs the earliest refusal if it has no consequences. Otherwise changes nothing.
    #[inline(always)]
    fn try_refuse_quietly(&mut self) -> bool {
        let position = self.refusals.calendar.first();
        let (key, &Refusal { node, peer, .. }) = self.refusals.calendar.get(position);
        if self.refusals.links[position] == MATERIALISED {
            return false;
        }

        let machine = &mut self.machines[node.index()];
        let now = machine.clock(self.start, key.at);
        let Some(running) = machine.running.as_mut().filter(|running| !running.is_blocked()) else {
            return false;
        };
        let mut ctx = Ctx { now, ids: &mut self.ids, out: &mut self.out };
        let was_handled = running.program.try_drop_refused_link(peer, &mut ctx);
        if !was_handled {
            return false;
        }

        let link = self.begin_refusal(position);
        self.fingerprint.absorb_event(EventTag::Refused, link.0);

        self.out.free_connections.push(link.connection() as u32);
        true
    }

    /// Makes the earliest refusal the current event.
    #[inline(always)]
    fn begin_refusal(&mut self, position: usize) -> LinkId {
        let (key, &Refusal { cause, link, .. }) = self.refusals.calendar.get(position);
        self.refusals.calendar.remove_first();
        self.refusals.links[position] = VACANT;
        self.begin(key, cause);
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
    /// listener, address or observer.
    pub(super) fn materialise_all(&mut self) {
        for position in 0..self.refusals.links.len() {
            self.materialise_at(position);
        }
    }

    /// Returns the connection ends of a node that are open or still connecting.
    pub(super) fn sockets_of(&mut self, node: NodeNo) -> Vec<LinkId> {
        self.materialise_all();
        self.network.ends_at(Site::Node(node))
    }

    #[cold]
    fn materialise_at(&mut self, position: usize) {
        if matches!(self.refusals.links[position], VACANT | MATERIALISED) {
            return;
        }
        self.refusals.links[position] = MATERIALISED;

        let (key, &Refusal { link, node, peer, dial, .. }) = self.refusals.calendar.get(position);
        self.network.dial_refused(key.at, node, link, Kind::Bus(peer), dial);
        self.network.connection_mut(link).references += 1;
    }
}
