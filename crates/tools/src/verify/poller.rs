//! Polls real nodes and converts their state changes into the same
//! [records](sim_engine::world::observe) that simulated nodes emit. This allows the measures of
//! `sim sweep` to be used for both real and simulated nodes.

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
use sim_engine::world::observe::{Fault, Observer, Record, RecordPayload};
use sim_node::config::Mode;
use sim_node::effect::notice::{Coverage, FailEvidence, Notice, PromotionBasis, Suspicion};
use sim_node::wire::flags::Flags;
use sim_node::wire::packet::Epoch;
use sim_scenario::listing::NodeLine;
use sim_store::id::{Ids, NodeId};
use sim_store::time::{EventId, Millis, Time, Wall};

/// The polling interval for a cluster of up to 12 nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for a single poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// The node state needed to compute the measures.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct PolledState {
    myself: Option<NodeId>,
    state_ok: bool,
    is_master: bool,
    /// The PFAIL, FAIL and HANDSHAKE flags of each known peer.
    peers: BTreeMap<NodeId, (bool, bool, bool)>,
}

/// An event that is recorded directly rather than detected by polling.
#[derive(Debug, Clone)]
pub(super) enum RecordedEvent {
    Fault(Fault),
    /// A replica logged the start of an election in this epoch.
    Election(NodeNo, u64),
}

#[derive(Debug)]
enum PollEntry {
    State(PolledState),
    Event(RecordedEvent),
}

type PollLog = Arc<Mutex<Vec<(Time, NodeNo, PollEntry)>>>;

/// Polls each node on its own thread and records the state changes.
#[derive(Debug)]
pub(super) struct NodePoller {
    started: Instant,
    entries: PollLog,
    is_stopped: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl NodePoller {
    /// Starts polling the servers on `ports`. Timestamps are relative to `started`.
    pub(super) fn start(started: Instant, ports: impl Iterator<Item = u16>) -> NodePoller {
        let ports: Vec<u16> = ports.collect();
        let (entries, is_stopped) = (PollLog::default(), Arc::new(AtomicBool::new(false)));
        // Poll large clusters less often, since their replies are longer.
        let pause = POLL_INTERVAL * u32::try_from(ports.len().div_ceil(12)).unwrap_or(1);
        let spawn_poller = |(node, port): (u32, u16)| {
            let (happened, is_over) = (Arc::clone(&entries), Arc::clone(&is_stopped));
            thread::spawn(move || {
                let mut last = None;
                let mut client = None;
                while !is_over.load(Ordering::Relaxed) {
                    let seen = poll_node(&mut client, port);
                    if seen.is_none() {
                        // Always record the first state after a node becomes reachable again.
                        last = None;
                    }
                    if seen.is_some() && seen != last {
                        last.clone_from(&seen);
                        let at = Time(started.elapsed().as_micros() as u64);
                        let seen = PollEntry::State(seen.unwrap_or_default());
                        lock(&happened).push((at, NodeNo(node), seen));
                    }
                    thread::sleep(pause);
                }
            })
        };
        let threads = (0..).zip(ports).map(spawn_poller).collect();
        NodePoller { started, entries, is_stopped, threads }
    }

    /// Waits for the first poll result from each node, up to the poll timeout.
    pub(super) fn wait_for_first_polls(&self, nodes: usize) {
        let end = Instant::now() + POLL_TIMEOUT;
        while lock(&self.entries).len() < nodes && Instant::now() < end {
            thread::sleep(POLL_INTERVAL / 4);
        }
    }

    /// Records an event at the current time.
    pub(super) fn add(&self, event: RecordedEvent) {
        self.add_at(Time(self.started.elapsed().as_micros() as u64), event);
    }

    pub(super) fn add_at(&self, at: Time, event: RecordedEvent) {
        lock(&self.entries).push((at, NodeNo(0), PollEntry::Event(event)));
    }

    /// Stops polling and replays the recorded events to `observer` in time order.
    pub(super) fn replay(mut self, observer: &mut dyn Observer) {
        self.is_stopped.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
        let mut entries = std::mem::take(&mut *lock(&self.entries));
        entries.sort_by_key(|(at, ..)| *at);
        let mut emitter = RecordEmitter { ids: Ids::new(), before: BTreeMap::new(), observer };
        for (at, node, entry) in entries {
            match entry {
                PollEntry::Event(deed) => emitter.emit_event(at, deed),
                PollEntry::State(seen) => emitter.emit_changes(at, node, seen),
            }
        }
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Queries a node's state, reusing the connection in `client` if there is one.
fn poll_node(client: &mut Option<CheckedClient>, port: u16) -> Option<PolledState> {
    if client.is_none() {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        *client = CheckedClient::connect(&Allowlist::new([address]), address, POLL_TIMEOUT).ok();
    }
    let Some(snapshot) = NodeSnapshot::take(client.as_mut()?) else {
        *client = None;
        return None;
    };
    let mut seen = PolledState { state_ok: snapshot.state_ok(), ..PolledState::default() };
    for NodeLine { id, flags, .. } in snapshot.lines {
        if flags.any(Flags::MYSELF) {
            seen.myself = Some(id);
            seen.is_master = flags.is_master();
        } else {
            let states =
                (flags.any(Flags::PFAIL), flags.any(Flags::FAIL), flags.any(Flags::HANDSHAKE));
            seen.peers.insert(id, states);
        }
    }
    Some(seen)
}

/// Converts polled states and recorded events into observer records.
struct RecordEmitter<'o> {
    ids: Ids,
    before: BTreeMap<NodeNo, PolledState>,
    observer: &'o mut dyn Observer,
}

impl RecordEmitter<'_> {
    fn record(&mut self, at: Time, what: RecordPayload<'_>) {
        let (event, cause) = (EventId::OUTSIDE, EventId::OUTSIDE);
        let record = Record { at, wall: Wall(at.0), event, cause, what };
        if self.observer.wants().covers(&record.what) {
            self.observer.record(&record, &self.ids);
        }
    }

    fn emit_event(&mut self, at: Time, event: RecordedEvent) {
        match event {
            RecordedEvent::Fault(Fault::Crash(node)) => {
                self.record(at, RecordPayload::Crashed { node })
            }
            RecordedEvent::Fault(Fault::Start(node)) => {
                self.before.remove(&node);
                let what =
                    RecordPayload::Started { node, mode: Mode::Cluster, pid: 0, incarnation: 0 };
                self.record(at, what);
            }
            RecordedEvent::Fault(ref fault) => self.record(at, RecordPayload::Fault(fault)),
            RecordedEvent::Election(node, epoch) => {
                let (epoch, delay) = (Epoch(epoch), Millis(0));
                let notice = Notice::Election { epoch, rank: 0, delay, offset: 0 };
                self.record(at, RecordPayload::Notice { node, notice });
            }
        }
        if let RecordedEvent::Fault(Fault::Kill(node) | Fault::Crash(node)) = event {
            self.record(at, RecordPayload::Ended { node, pid: 0, exit: None });
        }
    }

    fn emit_changes(&mut self, at: Time, node: NodeNo, state: PolledState) {
        let before = self.before.get(&node).cloned().unwrap_or_default();
        let mut notices = Vec::new();
        if let Some(id) = state.myself.filter(|_| state.myself != before.myself) {
            notices.push(Notice::Myself(self.ids.intern(id)));
        }
        for (&id, &(pfail, fail, handshake)) in &state.peers {
            let about = self.ids.intern(id);
            let known = before.peers.get(&id).copied();
            let (was_pfail, was_failed, was_handshake) = known.unwrap_or_default();
            if handshake && known.is_none() {
                notices.push(Notice::Stranger(about));
            }
            if !handshake && (known.is_none() || was_handshake) {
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
        for id in before.peers.keys().filter(|id| !state.peers.contains_key(id)) {
            notices.push(Notice::Forgotten(self.ids.intern(*id)));
        }
        if state.state_ok != before.state_ok {
            let why = Coverage::Served { reachable: 0, masters: 0 };
            notices.push(Notice::State { ok: state.state_ok, why });
        }
        if let Some(id) = before.myself.filter(|_| state.is_master && !before.is_master) {
            let over = self.ids.intern(id);
            notices.push(Notice::Promoted { over, epoch: Epoch(0), by: PromotionBasis::Nobody });
        }
        self.before.insert(node, state);
        for notice in notices {
            self.record(at, RecordPayload::Notice { node, notice });
        }
    }
}
