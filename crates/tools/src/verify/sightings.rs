//! Polls real nodes and converts their state changes into the same
//! [records](sim_engine::world::observe) that simulated nodes emit, so that the measures of
//! `sim sweep` work for both.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::real::allowlist::Allowlist;
use crate::real::checked::CheckedClient;
use crate::verify::view::NodeSnapshot;
use sim_engine::network::NodeNo;
use sim_engine::world::observe::{Fault, Observer, Record, What};
use sim_node::config::Mode;
use sim_node::effect::notice::{Coverage, FailEvidence, Mandate, Notice, Suspicion};
use sim_node::wire::flags::Flags;
use sim_node::wire::packet::Epoch;
use sim_scenario::listing::NodeLine;
use sim_store::id::{Ids, NodeId};
use sim_store::time::{EventId, Millis, Time, Wall};

/// The polling interval for a cluster of up to 12 nodes.
const PAUSE: Duration = Duration::from_millis(20);
/// The timeout for a single poll.
const PATIENCE: Duration = Duration::from_millis(500);

/// The parts of a node's state that the measures depend on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Seen {
    myself: Option<NodeId>,
    state_ok: bool,
    is_master: bool,
    /// The PFAIL, FAIL and HANDSHAKE flags of each known peer.
    others: BTreeMap<NodeId, (bool, bool, bool)>,
}

/// An event that is recorded directly instead of being detected by polling.
#[derive(Debug, Clone)]
pub(super) enum Deed {
    Fault(Fault),
    /// A replica started an election in this epoch, according to its log.
    Election(NodeNo, u64),
}

#[derive(Debug)]
enum Happening {
    Seen(Seen),
    Deed(Deed),
}

type Happenings = Arc<Mutex<Vec<(Time, NodeNo, Happening)>>>;

/// Polls each node on its own thread and records the state changes.
#[derive(Debug)]
pub(super) struct Watch {
    begun: Instant,
    happened: Happenings,
    is_over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Watch {
    /// Starts polling the servers on `ports`. Timestamps are relative to `begun`.
    pub(super) fn begin(begun: Instant, ports: impl Iterator<Item = u16>) -> Watch {
        let ports: Vec<u16> = ports.collect();
        let (happened, is_over) = (Happenings::default(), Arc::new(AtomicBool::new(false)));
        // Poll large clusters less often, since their replies are longer.
        let pause = PAUSE * u32::try_from(ports.len().div_ceil(12)).unwrap_or(1);
        let look = |(node, port): (u32, u16)| {
            let (happened, is_over) = (Arc::clone(&happened), Arc::clone(&is_over));
            thread::spawn(move || {
                let mut last = None;
                let mut client = None;
                while !is_over.load(Ordering::Relaxed) {
                    let seen = look(&mut client, port);
                    if seen.is_none() {
                        // Always record the first state after a node becomes reachable again.
                        last = None;
                    }
                    if seen.is_some() && seen != last {
                        last.clone_from(&seen);
                        let at = Time(begun.elapsed().as_micros() as u64);
                        let seen = Happening::Seen(seen.unwrap_or_default());
                        lock(&happened).push((at, NodeNo(node), seen));
                    }
                    thread::sleep(pause);
                }
            })
        };
        let threads = (0..).zip(ports).map(look).collect();
        Watch { begun, happened, is_over, threads }
    }

    /// Waits until `nodes` nodes have been polled once, or until the poll timeout.
    pub(super) fn wait_for_first_looks(&self, nodes: usize) {
        let end = Instant::now() + PATIENCE;
        while lock(&self.happened).len() < nodes && Instant::now() < end {
            thread::sleep(PAUSE / 4);
        }
    }

    /// Records an event at the current time.
    pub(super) fn add(&self, deed: Deed) {
        self.add_at(Time(self.begun.elapsed().as_micros() as u64), deed);
    }

    pub(super) fn add_at(&self, at: Time, deed: Deed) {
        lock(&self.happened).push((at, NodeNo(0), Happening::Deed(deed)));
    }

    /// Stops polling and replays the recorded events to `observer` in time order.
    pub(super) fn tell(mut self, observer: &mut dyn Observer) {
        self.is_over.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
        let mut happened = std::mem::take(&mut *lock(&self.happened));
        happened.sort_by_key(|(at, ..)| *at);
        let mut teller = Teller { ids: Ids::new(), before: BTreeMap::new(), observer };
        for (at, node, happening) in happened {
            match happening {
                Happening::Deed(deed) => teller.tell_deed(at, deed),
                Happening::Seen(seen) => teller.tell_seen(at, node, seen),
            }
        }
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Queries a node's state, reusing the connection in `client` if there is one.
fn look(client: &mut Option<CheckedClient>, port: u16) -> Option<Seen> {
    if client.is_none() {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        *client = CheckedClient::connect(&Allowlist::new([address]), address, PATIENCE).ok();
    }
    let Some(snapshot) = NodeSnapshot::take(client.as_mut()?) else {
        *client = None;
        return None;
    };
    let mut seen = Seen { state_ok: snapshot.state_ok(), ..Seen::default() };
    for NodeLine { id, flags, .. } in snapshot.lines {
        if flags.any(Flags::MYSELF) {
            seen.myself = Some(id);
            seen.is_master = flags.is_master();
        } else {
            let states =
                (flags.any(Flags::PFAIL), flags.any(Flags::FAIL), flags.any(Flags::HANDSHAKE));
            seen.others.insert(id, states);
        }
    }
    Some(seen)
}

/// Converts polled states and recorded events into observer records.
struct Teller<'o> {
    ids: Ids,
    before: BTreeMap<NodeNo, Seen>,
    observer: &'o mut dyn Observer,
}

impl Teller<'_> {
    fn record(&mut self, at: Time, what: What<'_>) {
        let (event, cause) = (EventId::OUTSIDE, EventId::OUTSIDE);
        let record = Record { at, wall: Wall(at.0), event, cause, what };
        if self.observer.wants().covers(&record.what) {
            self.observer.record(&record, &self.ids);
        }
    }

    fn tell_deed(&mut self, at: Time, deed: Deed) {
        match deed {
            Deed::Fault(Fault::Crash(node)) => self.record(at, What::Crashed { node }),
            Deed::Fault(Fault::Start(node)) => {
                self.before.remove(&node);
                let what = What::Started { node, mode: Mode::Cluster, pid: 0, incarnation: 0 };
                self.record(at, what);
            }
            Deed::Fault(ref fault) => self.record(at, What::Fault(fault)),
            Deed::Election(node, epoch) => {
                let (epoch, delay) = (Epoch(epoch), Millis(0));
                let notice = Notice::Election { epoch, rank: 0, delay, offset: 0 };
                self.record(at, What::Notice { node, notice });
            }
        }
        if let Deed::Fault(Fault::Kill(node) | Fault::Crash(node)) = deed {
            self.record(at, What::Ended { node, pid: 0, exit: None });
        }
    }

    fn tell_seen(&mut self, at: Time, node: NodeNo, seen: Seen) {
        let before = self.before.get(&node).cloned().unwrap_or_default();
        let mut notices = Vec::new();
        if let Some(id) = seen.myself.filter(|_| seen.myself != before.myself) {
            notices.push(Notice::Myself(self.ids.intern(id)));
        }
        for (&id, &(pfail, fail, greeted)) in &seen.others {
            let about = self.ids.intern(id);
            let known = before.others.get(&id).copied();
            let (was_pfail, was_failed, was_greeted) = known.unwrap_or_default();
            if greeted && known.is_none() {
                notices.push(Notice::Stranger(about));
            }
            if !greeted && (known.is_none() || was_greeted) {
                notices.push(Notice::Known(about));
            }
            if pfail && !was_pfail {
                notices.push(Notice::Pfail { about, why: Suspicion::Inherited });
            }
            if fail && !was_failed {
                notices.push(Notice::Fail { about, by: FailEvidence::Inherited });
            }
            if was_failed && !fail {
                notices.push(Notice::FailCleared(about));
            }
            if was_pfail && !pfail && !fail {
                notices.push(Notice::PfailCleared(about));
            }
        }
        for id in before.others.keys().filter(|id| !seen.others.contains_key(id)) {
            notices.push(Notice::Forgotten(self.ids.intern(*id)));
        }
        if seen.state_ok != before.state_ok {
            let why = Coverage::Served { reachable: 0, masters: 0 };
            notices.push(Notice::State { ok: seen.state_ok, why });
        }
        if let Some(id) = before.myself.filter(|_| seen.is_master && !before.is_master) {
            let over = self.ids.intern(id);
            notices.push(Notice::Promoted { over, epoch: Epoch(0), by: Mandate::Nobody });
        }
        self.before.insert(node, seen);
        for notice in notices {
            self.record(at, What::Notice { node, notice });
        }
    }
}
