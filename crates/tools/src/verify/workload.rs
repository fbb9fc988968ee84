//! The clients of workloads on real servers: they write as the virtual ones do, and count the same.
//!
//! Each client is a thread with one command under way. A lost write shows when its key is counted again from where it was
//! before, or is missing in the end; which event has taken it is not known here.

use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::real::allowlist::Allowlist;
use crate::real::checked::CheckedClient;
use sim_engine::network::NodeNo;
use sim_engine::workload::{
    Cause, Event, Figure, Loss, Pace, PlaceNo, Settings, Summary, Write, WriteAttempt, WriteOutages,
};
use sim_store::resp::{Reply, args};
use sim_store::rng::{Purpose, Seed, SmallStream};
use sim_store::slot::{SLOTS, Slot};
use sim_store::time::Time;

/// How long reading a key may take when all is over.
const PATIENCE: Duration = Duration::from_secs(2);

/// Clients that write to real servers.
#[derive(Debug)]
pub(super) struct RealWorkload {
    pub(super) settings: Settings,
    ports: Vec<u16>,
    begun: Instant,
    ledger: Arc<Mutex<Ledger>>,
    is_over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

/// What all clients of a workload have counted.
#[derive(Debug)]
struct Ledger {
    summary: Summary,
    outages: WriteOutages,
    /// By key, the acknowledged writes that are still there, by the number to which each has counted the key.
    acknowledged: BTreeMap<String, BTreeSet<i64>>,
    lost: Vec<(String, i64)>,
}

impl RealWorkload {
    /// The clients begin. Times count from `begun`; `ports` are those of all members of the cluster.
    pub(super) fn start(
        settings: &Settings,
        seed: Seed,
        number: u32,
        ports: Vec<u16>,
        begun: Instant,
    ) -> RealWorkload {
        let summary = Summary { name: settings.name.clone(), ..Summary::default() };
        let (outages, acknowledged) = (WriteOutages::new(), BTreeMap::new());
        let ledger = Ledger { summary, outages, acknowledged, lost: Vec::new() };
        let (ledger, is_over) = (Arc::new(Mutex::new(ledger)), Arc::new(AtomicBool::new(false)));
        let client = |client: u32| {
            let subject = u64::from(number + 1) << 32 | u64::from(client);
            let client = RealClient {
                settings: settings.clone(),
                number: client,
                draws: seed.small_stream(Purpose::Workload, subject, 0),
                ports: ports.clone(),
                begun,
                ledger: Arc::clone(&ledger),
                is_over: Arc::clone(&is_over),
                map: vec![None; usize::from(SLOTS)],
                connections: BTreeMap::new(),
            };
            thread::spawn(move || client.work())
        };
        let threads = (0..settings.clients).map(client).collect();
        RealWorkload { settings: settings.clone(), ports, begun, ledger, is_over, threads }
    }

    /// The clients end, and what became of their writes is looked up, while the script goes on.
    pub(super) fn stop(&mut self) -> JoinHandle<Summary> {
        self.is_over.store(true, Ordering::Relaxed);
        let end = now(self.begun);
        let clients = std::mem::take(&mut self.threads);
        let (ledger, command) = (Arc::clone(&self.ledger), self.settings.command);
        let reader = Reader { ports: self.ports.clone(), connections: BTreeMap::new() };
        thread::spawn(move || {
            for client in clients {
                let _ = client.join();
            }
            lock(&ledger).close(end, reader, command)
        })
    }

    /// What has been counted so far.
    pub(super) fn summary(&self) -> Summary {
        lock(&self.ledger).summary.clone()
    }
}

impl Drop for RealWorkload {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

/// Whether a number can be counted without looking into the servers.
pub(super) fn can_be_counted(figure: Figure) -> bool {
    !matches!(
        figure,
        Figure::LostByFailover
            | Figure::LostByMerge
            | Figure::LostUnseen
            | Figure::StaleReads
            | Figure::NoticedLost
            | Figure::NoticedApplied
            | Figure::Failovers
    )
}

fn lock(ledger: &Mutex<Ledger>) -> MutexGuard<'_, Ledger> {
    ledger.lock().unwrap_or_else(PoisonError::into_inner)
}

fn now(begun: Instant) -> Time {
    Time(u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX))
}

impl Ledger {
    /// A write was acknowledged that has counted its key to this number. All that had counted it further are lost.
    fn acknowledge(&mut self, key: &str, value: i64) {
        let there = self.acknowledged.entry(key.to_owned()).or_default();
        let lost = there.split_off(&value);
        there.insert(value);
        self.lost.extend(lost.into_iter().map(|value| (key.to_owned(), value)));
        self.summary.acknowledged += 1;
    }

    /// Looks up what became of all writes. The clients were told to end at `end`.
    fn close(&mut self, end: Time, mut reader: Reader, command: Write) -> Summary {
        self.outages.end(end);
        let keys: Vec<String> = self.acknowledged.keys().cloned().collect();
        for key in keys {
            let there = reader.count(&key, command);
            self.compare(&key, there);
        }
        let lost = std::mem::take(&mut self.lost);
        let event = Event { at: end, cause: Cause::Unseen(NodeNo(0)), lost: lost.len() as u64 };
        let losses = lost.into_iter().map(|(key, value)| Loss {
            key,
            value: u32::try_from(value).unwrap_or(u32::MAX),
            acknowledged: None,
            event: 0,
        });
        self.summary.losses = losses.collect();
        self.summary.events = vec![event];
        self.summary.outages = self.outages.until(end);
        self.summary.clone()
    }

    /// Compares what was acknowledged of a key with what is there in the end.
    fn compare(&mut self, key: &str, count: Option<i64>) {
        let Some(there) = self.acknowledged.get_mut(key) else { return };
        let Some(count) = count else {
            self.summary.unknown += there.len() as u64;
            return;
        };
        let lost = there.split_off(&(count + 1));
        let kept = there.len() as u64;
        self.lost.extend(lost.into_iter().map(|value| (key.to_owned(), value)));
        self.summary.kept += kept;
        self.summary.applied += u64::try_from(count).unwrap_or(0).saturating_sub(kept);
    }
}

/// One client.
struct RealClient {
    settings: Settings,
    number: u32,
    draws: SmallStream,
    ports: Vec<u16>,
    begun: Instant,
    ledger: Arc<Mutex<Ledger>>,
    is_over: Arc<AtomicBool>,
    /// The port of each slot's owner, as far as it was told.
    map: Vec<Option<u16>>,
    connections: BTreeMap<u16, CheckedClient>,
}

impl RealClient {
    fn work(mut self) {
        self.look_up_slots();
        let mut due = Instant::now();
        while !self.is_over.load(Ordering::Relaxed) {
            if let Pace::Every(span) = self.settings.pace {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                due = (due + Duration::from_micros(span.0)).max(Instant::now());
            }
            let key = self.number * self.settings.keys + self.draws.below(self.settings.keys);
            let key = format!("{}:{}:{}", self.settings.prefix, self.number, key);
            let reads = u32::from(self.settings.reads_per_mille);
            if reads > 0 && self.draws.below(1_000) < reads {
                self.read(&key);
            } else {
                self.write(&key);
            }
        }
    }

    fn any_port(&mut self) -> u16 {
        let lot = self.draws.below(u32::try_from(self.ports.len()).unwrap_or(1).max(1));
        self.ports[lot as usize]
    }

    fn look_up_slots(&mut self) {
        let port = self.any_port();
        let Ok(Reply::Array(ranges)) = self.call(port, &["CLUSTER", "SLOTS"]) else { return };
        let mut told = Vec::new();
        for range in ranges {
            let Reply::Array(parts) = range else { continue };
            let [Reply::Int(first), Reply::Int(last), Reply::Array(master), ..] = &parts[..] else {
                continue;
            };
            let slot = |number: i64| u16::try_from(number).ok().filter(|slot| *slot < SLOTS);
            let port = master.get(1).and_then(|port| match port {
                Reply::Int(port) => u16::try_from(*port).ok(),
                _ => None,
            });
            if let (Some(first), Some(last)) = (slot(*first), slot(*last)) {
                self.map[usize::from(first)..=usize::from(last)].fill(port);
                told.push((first, last));
            }
        }
        told.sort_unstable();
        let is_whole = told.iter().map(|(first, last)| last - first + 1).sum::<u16>() == SLOTS;
        if is_whole {
            lock(&self.ledger).outages.divide(told);
        }
    }

    /// Sends a command. `Err` says whether it was sent.
    fn call(&mut self, port: u16, words: &[&str]) -> Result<Reply, bool> {
        let timeout = Duration::from_micros(self.settings.timeout.0);
        let client = match self.connections.entry(port) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
                let allowlist = Allowlist::loopback(self.ports.iter().copied());
                entry.insert(
                    CheckedClient::connect(&allowlist, address, timeout).map_err(|_| false)?,
                )
            }
        };
        client.call(&args(words)).map_err(|_| {
            self.connections.remove(&port);
            true
        })
    }

    fn read(&mut self, key: &str) {
        lock(&self.ledger).summary.reads += 1;
        let slot = Slot::of_key(key.as_bytes());
        let port = self.map[slot.index()].unwrap_or_else(|| self.any_port());
        let verb = if self.settings.command == Write::Count { "GET" } else { "LLEN" };
        let answered = self.call(port, &[verb, key]).is_ok_and(|reply| reply.error().is_none());
        if !answered {
            lock(&self.ledger).summary.failed_reads += 1;
            self.look_up_slots();
        }
    }

    fn write(&mut self, key: &str) {
        let number = {
            let mut ledger = lock(&self.ledger);
            ledger.summary.writes += 1;
            ledger.summary.writes.to_string()
        };
        let slot = Slot::of_key(key.as_bytes());
        let (mut redirections, mut retries, mut asks) = (0, 0, None);
        let sent = now(self.begun);
        loop {
            let known = asks.or(self.map[slot.index()]);
            let port = known.unwrap_or_else(|| self.any_port());
            if asks.take().is_some() {
                let _ = self.call(port, &["ASKING"]);
            }
            let place = PlaceNo(port.into());
            let attempt = WriteAttempt { sent, to: place, was_told: known.is_some() };
            let words: &[&str] = match self.settings.command {
                Write::Count => &["INCR", key],
                Write::Push => &["RPUSH", key, &number],
            };
            match self.call(port, words) {
                Ok(Reply::Int(value)) => return self.acknowledged(key, slot, port, value),
                Ok(reply) => {
                    let error = reply.error().unwrap_or("ERR").to_owned();
                    let mut parts = error.split(' ');
                    let (code, to) = (parts.next().unwrap_or_default(), parts.nth(1));
                    let to = to.and_then(|to| to.rsplit_once(':')?.1.parse().ok());
                    redirections += 1;
                    let may_follow = redirections <= self.settings.redirections;
                    match (code, to) {
                        ("MOVED", Some(to)) if may_follow => {
                            self.look_up_slots();
                            self.map[slot.index()] = Some(to);
                        }
                        ("ASK", Some(to)) if may_follow => asks = Some(to),
                        ("TRYAGAIN", _) if may_follow => self.rest(retries),
                        _ => {
                            let mut ledger = lock(&self.ledger);
                            ledger.outages.failed(slot, attempt);
                            *ledger.summary.refused.entry(code.to_owned()).or_default() += 1;
                            return;
                        }
                    }
                    lock(&self.ledger).summary.redirections += 1;
                }
                Err(was_sent) => {
                    {
                        let mut ledger = lock(&self.ledger);
                        ledger.outages.failed(slot, attempt);
                        let summary = &mut ledger.summary;
                        let count = if was_sent {
                            &mut summary.unanswered
                        } else {
                            &mut summary.unreachable
                        };
                        *count += 1;
                    }
                    let is_over = self.is_over.load(Ordering::Relaxed);
                    if retries >= self.settings.retries || is_over {
                        lock(&self.ledger).summary.given_up += 1;
                        return;
                    }
                    self.rest(retries);
                    retries += 1;
                    self.map[slot.index()] = None;
                    self.look_up_slots();
                }
            }
        }
    }

    fn rest(&self, retries: u32) {
        thread::sleep(Duration::from_micros(self.settings.pause(retries).0));
    }

    fn acknowledged(&mut self, key: &str, slot: Slot, port: u16, value: i64) {
        let enough = self.settings.quorum.is_none_or(|quorum| {
            let (replicas, limit) = (quorum.replicas.to_string(), quorum.limit.as_millis());
            let reply = self.call(port, &["WAIT", &replicas, &limit.to_string()]);
            matches!(reply, Ok(Reply::Int(have)) if have >= i64::from(quorum.replicas))
        });
        let mut ledger = lock(&self.ledger);
        ledger.outages.succeeded(slot, PlaceNo(port.into()), now(self.begun));
        if enough {
            ledger.acknowledge(key, value);
        } else {
            ledger.summary.too_few_replicas += 1;
        }
    }
}

/// Reads keys from wherever they are.
struct Reader {
    /// The nodes that answer, as far as is known.
    ports: Vec<u16>,
    connections: BTreeMap<u16, CheckedClient>,
}

impl Reader {
    /// How far a key was counted. None, if no node tells.
    fn count(&mut self, key: &str, command: Write) -> Option<i64> {
        // A node that has left the cluster, or came back as a new one, does not know where the key is.
        self.ports.clone().into_iter().find_map(|port| self.count_from(port, key, command))
    }

    /// The same, as one node and those to which it sends the client tell.
    fn count_from(&mut self, mut port: u16, key: &str, command: Write) -> Option<i64> {
        for _ in 0..8 {
            if !self.ports.contains(&port) {
                return None;
            }
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            if !self.connections.contains_key(&port) {
                let allowlist = Allowlist::loopback(self.ports.iter().copied());
                let Ok(client) = CheckedClient::connect(&allowlist, address, PATIENCE) else {
                    self.ports.retain(|other| *other != port);
                    return None;
                };
                self.connections.insert(port, client);
            }
            let verb = if command == Write::Count { "GET" } else { "LLEN" };
            let Ok(reply) = self.connections.get_mut(&port)?.call(&args([verb, key])) else {
                self.ports.retain(|other| *other != port);
                return None;
            };
            match &reply {
                Reply::Nil => return Some(0),
                Reply::Int(count) => return Some(*count),
                Reply::Bulk(_) => return reply.text()?.parse().ok(),
                _ => {
                    port =
                        reply.error()?.strip_prefix("MOVED ")?.rsplit_once(':')?.1.parse().ok()?
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write as _};
    use std::net::TcpListener;

    /// A server that answers its only client with this.
    fn answers(reply: &'static str) -> u16 {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            let read = client.read(&mut [0; 100]).unwrap();
            assert!(read > 0);
            client.write_all(reply.as_bytes()).unwrap();
        });
        port
    }

    #[test]
    fn a_node_that_knows_no_other_one_does_not_hide_what_became_of_a_write() {
        let ports = vec![answers("-CLUSTERDOWN Hash slot not served\r\n"), answers("$1\r\n3\r\n")];
        let mut reader = Reader { ports, connections: BTreeMap::new() };
        assert_eq!(reader.count("key", Write::Count), Some(3));
    }

    #[test]
    fn a_write_is_lost_if_its_key_is_counted_from_before_it() {
        let summary = Summary::default();
        let (outages, acknowledged) = (WriteOutages::new(), BTreeMap::new());
        let mut ledger = Ledger { summary, outages, acknowledged, lost: Vec::new() };
        for value in [1, 2, 3, 2, 3, 4] {
            ledger.acknowledge("key", value);
        }
        assert_eq!(ledger.lost.len(), 2);
        ledger.compare("key", Some(3));
        assert_eq!((ledger.summary.kept, ledger.lost.len(), ledger.summary.applied), (3, 3, 0));
    }
}
