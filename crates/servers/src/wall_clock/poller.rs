//! Polls nodes that run on the wall clock, and records their state changes in a [`ServerTrace`].

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::process::allowlist::Allowlist;
use crate::process::checked::CheckedClient;
use crate::virtual_time::{NodeSnapshot, ServerTrace, ServerTraceEvent};
use sim_core::{SharedSort, Time};
use sim_engine::NodeNo;

/// The polling interval for a cluster of up to 12 nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for a single poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// Polls each node on its own thread and records the state changes.
#[derive(Debug)]
pub(crate) struct NodePoller {
    started: Instant,
    /// The events, in the order in which they were added.
    trace: Arc<Mutex<ServerTrace>>,
    is_stopped: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl NodePoller {
    /// Starts polling the servers on `ports`. Timestamps are relative to `started`.
    pub(crate) fn start(started: Instant, ports: impl Iterator<Item = u16>) -> NodePoller {
        let ports: Vec<u16> = ports.collect();
        // Poll large clusters less often, since their replies are longer.
        let interval = POLL_INTERVAL * u32::try_from(ports.len().div_ceil(12)).unwrap_or(1);

        let mut poller = NodePoller {
            started,
            trace: Arc::default(),
            is_stopped: Arc::new(AtomicBool::new(false)),
            threads: Vec::new(),
        };
        for (number, port) in (0..).zip(ports) {
            poller.spawn_thread(NodeNo(number), port, interval);
        }
        poller
    }

    /// Starts a thread that polls one node, and records each snapshot that shows a change.
    fn spawn_thread(&mut self, node: NodeNo, port: u16, interval: Duration) {
        let started = self.started;
        let trace = Arc::clone(&self.trace);
        let is_stopped = Arc::clone(&self.is_stopped);

        self.threads.push(thread::spawn(move || {
            let mut client = None;
            let mut previous: Option<Arc<NodeSnapshot>> = None;
            while !is_stopped.load(Ordering::Relaxed) {
                // The first state after a node becomes reachable again always counts as a change.
                let current = poll_node(&mut client, port).map(Arc::new);
                if let Some(snapshot) = &current
                    && previous.is_none_or(|previous| !is_same_state(&previous, snapshot))
                {
                    let event = ServerTraceEvent::Snapshot(node, Arc::clone(snapshot));
                    lock(&trace).events.push((elapsed(started), event));
                }

                previous = current;
                thread::sleep(interval);
            }
        }));
    }

    /// Waits for the first poll result from each node, up to the poll timeout.
    pub(crate) fn wait_for_first_polls(&self, nodes: usize) {
        let end = Instant::now() + POLL_TIMEOUT;
        while lock(&self.trace).events.len() < nodes && Instant::now() < end {
            thread::sleep(POLL_INTERVAL / 4);
        }
    }

    /// Records an event at the current time.
    pub(crate) fn add(&self, event: ServerTraceEvent) {
        self.add_at(elapsed(self.started), event);
    }

    pub(crate) fn add_at(&self, at: Time, event: ServerTraceEvent) {
        lock(&self.trace).events.push((at, event));
    }

    /// Stops polling and returns the recorded events in time order.
    pub(crate) fn finish(mut self) -> ServerTrace {
        self.is_stopped.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
        let mut trace = std::mem::take(&mut *lock(&self.trace));
        trace.events.shared_sort_by_key(|(at, _)| *at);
        trace
    }
}

/// Stops the threads if a run ends with an error.
impl Drop for NodePoller {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }
}

fn is_same_state(old: &NodeSnapshot, new: &NodeSnapshot) -> bool {
    old.state_ok() == new.state_ok() && old.lines == new.lines
}

fn elapsed(started: Instant) -> Time {
    Time(started.elapsed().as_micros() as u64)
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Queries a node's state, reusing the connection in `client` if there is one.
fn poll_node(client: &mut Option<CheckedClient>, port: u16) -> Option<NodeSnapshot> {
    if client.is_none() {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        *client = CheckedClient::connect(&Allowlist::new([address]), address, POLL_TIMEOUT).ok();
    }
    let snapshot = NodeSnapshot::fetch(client.as_mut()?);
    if snapshot.is_none() {
        *client = None;
    }
    snapshot
}
