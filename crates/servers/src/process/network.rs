//! TCP proxies that inject partitions and delays between real servers.
//!
//! Each server announces the ports of its proxies, so all peers and clients connect through the
//! proxies. A proxy identifies the sender from the first bytes of a connection, and holds back data
//! while the path is cut. Like TCP, the proxy retries with exponential backoff, so traffic does not
//! resume immediately after a partition heals.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::process::RealServerError;
use crate::process::ports::BUS_OFFSET;
use sim_engine::{NodeNo, Paths, Site};

/// The initial TCP retransmission timeouts for data and for SYN packets.
const DATA_RETRY_TIMEOUT: Duration = Duration::from_millis(200);
const CONNECT_RETRY_TIMEOUT: Duration = Duration::from_secs(1);
/// The offset of the sender's client port in a cluster bus message header.
const SENDER_PORT_OFFSET: usize = 10;
/// The position of the sender's node ID in a cluster bus message header.
const SENDER_ID_POSITION: Range<usize> = 40..80;
/// The REPLCONF option that precedes a replica's announced port.
const REPLICA_PORT_MARKER: &[u8] = b"listening-port\r\n";
/// The argument that precedes the importing node's ID during an atomic slot migration.
const IMPORTER_ID_MARKER: &[u8] = b"NODE-ID\r\n";
/// How many reads to inspect when identifying the sender on a new connection.
const MAX_READS_TO_IDENTIFY: u32 = 4;
/// The sentinel node number for a client, or for a sender that has not been identified yet.
const CLIENT: u32 = u32::MAX;

/// The proxies for all servers of a run.
#[derive(Debug)]
pub(crate) struct ProxyNetwork {
    shared: Arc<SharedPaths>,
    proxies: Vec<NodeProxy>,
}

#[derive(Debug)]
struct SharedPaths {
    paths: Mutex<Paths>,
    /// Notified when the paths change or the network shuts down.
    changed: Condvar,
    is_shut_down: AtomicBool,
    /// The port that each node announces.
    announced_ports: Vec<u16>,
    /// Maps the node IDs seen in bus messages to node numbers.
    ids: Mutex<BTreeMap<Vec<u8>, u32>>,
}

/// The proxies for one server's client port and bus port.
#[derive(Debug)]
struct NodeProxy {
    node: NodeNo,
    announced: u16,
    real: u16,
    /// The listener threads, or `None` while the server is down.
    listeners: Option<ProxyListeners>,
}

#[derive(Debug)]
struct ProxyListeners {
    is_open: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PortKind {
    Clients,
    Bus,
}

/// The server port to which a proxy forwards its connections.
#[derive(Debug, Clone, Copy)]
struct ProxyTarget {
    node: NodeNo,
    address: SocketAddr,
    kind: PortKind,
}

impl ProxyNetwork {
    /// Creates a proxy for each `(announced, real)` pair of ports. Call [`open`](Self::open) to
    /// start listening.
    #[must_use]
    pub(crate) fn new(ports: &[(u16, u16)]) -> ProxyNetwork {
        let node_count = u32::try_from(ports.len()).unwrap_or(u32::MAX);
        let shared = SharedPaths {
            paths: Mutex::new(Paths::new(node_count)),
            changed: Condvar::new(),
            is_shut_down: AtomicBool::new(false),
            announced_ports: ports.iter().map(|(announced, _)| *announced).collect(),
            ids: Mutex::default(),
        };

        let mut proxies = Vec::new();
        for (number, &(announced, real)) in (0..).zip(ports) {
            proxies.push(NodeProxy { node: NodeNo(number), announced, real, listeners: None });
        }
        ProxyNetwork { shared: Arc::new(shared), proxies }
    }

    /// Starts accepting connections for a node. Does nothing if its proxies are already open.
    ///
    /// # Errors
    /// Fails if one of the ports is in use by another process.
    pub(crate) fn open(&mut self, node: NodeNo) -> Result<(), RealServerError> {
        let proxy = &mut self.proxies[node.index()];
        if proxy.listeners.is_some() {
            return Ok(());
        }

        let is_open = Arc::new(AtomicBool::new(true));
        let listeners = proxy.listeners.insert(ProxyListeners { is_open, threads: Vec::new() });
        for (kind, offset) in [(PortKind::Clients, 0), (PortKind::Bus, BUS_OFFSET)] {
            let port = proxy.announced + offset;
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
                .map_err(RealServerError::system_call(format!("listen on port {port}")))?;

            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, proxy.real + offset));
            let target = ProxyTarget { node: proxy.node, address, kind };
            let shared = Arc::clone(&self.shared);
            let is_open = Arc::clone(&listeners.is_open);
            let acceptor = thread::spawn(move || accept_loop(&shared, &listener, &is_open, target));
            listeners.threads.push(acceptor);
        }
        Ok(())
    }

    /// Stops listening for a node, so that new connections are refused.
    pub(crate) fn close(&mut self, node: NodeNo) {
        let proxy = &mut self.proxies[node.index()];
        let Some(ProxyListeners { is_open, threads }) = proxy.listeners.take() else { return };
        is_open.store(false, Ordering::Relaxed);
        for (offset, thread) in [0, BUS_OFFSET].into_iter().zip(threads) {
            // Connect once to wake the thread from `accept`, then join it. The kernel keeps
            // accepting connections until the listener is dropped.
            if TcpStream::connect((Ipv4Addr::LOCALHOST, proxy.announced + offset)).is_ok() {
                let _ = thread.join();
            }
        }
    }

    /// Returns a copy of the current path states.
    pub(crate) fn paths(&self) -> Paths {
        self.shared.lock().clone()
    }

    /// Modifies the paths and wakes any blocked connections.
    pub(crate) fn update_paths(&self, change: impl FnOnce(&mut Paths)) {
        change(&mut self.shared.lock());
        self.shared.changed.notify_all();
    }
}

impl Drop for ProxyNetwork {
    fn drop(&mut self) {
        self.shared.is_shut_down.store(true, Ordering::Relaxed);
        self.shared.changed.notify_all();
        for number in 0..self.proxies.len() as u32 {
            self.close(NodeNo(number));
        }
    }
}

impl SharedPaths {
    fn lock(&self) -> MutexGuard<'_, Paths> {
        self.paths.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks for as long as the network would delay data on this path. Returns `None` if the
    /// network shuts down.
    fn wait_for_delivery(&self, from: Site, to: Site) -> Option<()> {
        let sent = Instant::now();
        self.wait_for_retry(DATA_RETRY_TIMEOUT, |paths| !paths.between(from, to).is_closed())?;
        let delay = self.lock().between(from, to).delay;
        // The nanosecond part of the clock is random enough for jitter.
        let jitter = u64::from(sent.elapsed().subsec_nanos()) % (delay.high.0 - delay.low.0 + 1);
        thread::sleep(Duration::from_micros(delay.low.0 + jitter));
        Some(())
    }

    /// Blocks until a connection attempt would succeed. Returns `None` if the peer disconnects
    /// first or the network shuts down.
    fn wait_for_connect(&self, incoming: &TcpStream, from: Site, to: Site) -> Option<()> {
        // The TCP handshake needs both directions.
        let waited = self.wait_for_retry(CONNECT_RETRY_TIMEOUT, |paths| {
            !paths.between(from, to).is_closed() && !paths.between(to, from).is_closed()
        })?;
        if !waited.is_zero() && is_peer_closed(incoming) {
            return None;
        }
        Some(())
    }

    /// Blocks as TCP retransmission with exponential backoff would, until `is_open` holds at the
    /// time of a retry. Returns the total backoff, or `None` if the network shuts down.
    fn wait_for_retry(
        &self,
        initial_timeout: Duration,
        is_open: impl Fn(&Paths) -> bool,
    ) -> Option<Duration> {
        let started = Instant::now();
        let mut total_backoff = Duration::ZERO;
        loop {
            let mut paths = self.lock();
            if self.is_shut_down.load(Ordering::Relaxed) {
                return None;
            }
            if is_open(&paths) {
                return Some(total_backoff);
            }

            // Every retry would fail until the path opens, so sleep through them.
            while !is_open(&paths) && !self.is_shut_down.load(Ordering::Relaxed) {
                paths = self.changed.wait(paths).unwrap_or_else(PoisonError::into_inner);
            }
            drop(paths);

            // Wait for the next retry. They are due after 1, 3, 7, ... times the initial timeout.
            while started.elapsed() > total_backoff {
                total_backoff = total_backoff * 2 + initial_timeout;
            }
            self.wait(total_backoff.saturating_sub(started.elapsed()));
        }
    }

    /// Sleeps for `span`, or until the network shuts down.
    fn wait(&self, span: Duration) {
        let end = Instant::now() + span;
        while !self.is_shut_down.load(Ordering::Relaxed) && Instant::now() < end {
            let rest = end.saturating_duration_since(Instant::now());
            thread::sleep(rest.min(Duration::from_millis(100)));
        }
    }

    fn node_at(&self, port: u16) -> Option<u32> {
        let node = self.announced_ports.iter().position(|&announced| announced == port)?;
        u32::try_from(node).ok()
    }

    fn ids(&self) -> MutexGuard<'_, BTreeMap<Vec<u8>, u32>> {
        self.ids.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Identifies the sending node from the first bytes of a connection, if possible.
    fn identify_sender(&self, bytes: &[u8], kind: PortKind) -> Option<u32> {
        match kind {
            PortKind::Bus => self.identify_bus_peer(bytes),
            PortKind::Clients => {
                self.identify_replica(bytes).or_else(|| self.identify_importer(bytes))
            }
        }
    }

    /// Identifies the sender of a bus message by its port, and remembers its node ID.
    fn identify_bus_peer(&self, bytes: &[u8]) -> Option<u32> {
        let port = bytes.get(SENDER_PORT_OFFSET..SENDER_PORT_OFFSET + 2)?;
        let node = self.node_at(u16::from_be_bytes([port[0], port[1]]))?;
        if let Some(id) = bytes.get(SENDER_ID_POSITION) {
            self.ids().insert(id.to_vec(), node);
        }
        Some(node)
    }

    fn identify_replica(&self, bytes: &[u8]) -> Option<u32> {
        let port = argument_after(bytes, REPLICA_PORT_MARKER)?;
        self.node_at(str::from_utf8(port).ok()?.parse().ok()?)
    }

    fn identify_importer(&self, bytes: &[u8]) -> Option<u32> {
        let id = argument_after(bytes, IMPORTER_ID_MARKER)?;
        self.ids().get(id).copied()
    }
}

/// Returns the RESP argument that follows `marker`.
fn argument_after<'a>(bytes: &'a [u8], marker: &[u8]) -> Option<&'a [u8]> {
    let start = bytes.windows(marker.len()).position(|part| part == marker)?;
    // Skip the line with the bulk string's length.
    let mut lines = bytes[start + marker.len()..].split(|&byte| byte == b'\n');
    Some(lines.nth(1)?.trim_ascii())
}

/// Forwards each new connection on a thread of its own, until `is_open` is cleared.
fn accept_loop(
    shared: &Arc<SharedPaths>,
    listener: &TcpListener,
    is_open: &AtomicBool,
    target: ProxyTarget,
) {
    for incoming in listener.incoming() {
        if !is_open.load(Ordering::Relaxed) {
            return;
        }
        let Ok(incoming) = incoming else { continue };
        let shared = Arc::clone(shared);
        thread::spawn(move || bridge(&shared, &incoming, target));
    }
}

/// Forwards a connection in both directions until both halves are closed.
fn bridge(shared: &SharedPaths, incoming: &TcpStream, target: ProxyTarget) {
    let Ok(outgoing) = TcpStream::connect(target.address) else { return };
    let _ = incoming.set_nodelay(true);
    let _ = outgoing.set_nodelay(true);

    let server = Site::Node(target.node);
    // The sender counts as a client until its first bytes identify it as a node.
    let sender = AtomicU32::new(CLIENT);

    thread::scope(|scope| {
        // From the sender to the server.
        scope.spawn(|| {
            let mut reads = 0;
            pump(incoming, &outgoing, |bytes| {
                if reads < MAX_READS_TO_IDENTIFY {
                    reads += 1;
                    if let Some(node) = shared.identify_sender(bytes, target.kind) {
                        sender.store(node, Ordering::Relaxed);
                    }
                }
                // The first bytes also wait for the simulated TCP handshake.
                if reads == 1 {
                    shared.wait_for_connect(incoming, site_of(&sender), server)?;
                }
                shared.wait_for_delivery(site_of(&sender), server)
            });
        });

        // From the server to the sender.
        scope.spawn(|| {
            pump(&outgoing, incoming, |_| shared.wait_for_delivery(server, site_of(&sender)));
        });
    });
}

fn site_of(sender: &AtomicU32) -> Site {
    match sender.load(Ordering::Relaxed) {
        CLIENT => Site::Clients,
        node => Site::Node(NodeNo(node)),
    }
}

/// Returns true if the peer has closed the connection, even if unread data remains.
fn is_peer_closed(stream: &TcpStream) -> bool {
    #[cfg(target_os = "linux")]
    let interest = PollFlags::RDHUP;
    // macOS has no RDHUP, and reports HUP to a reader instead.
    #[cfg(not(target_os = "linux"))]
    let interest = PollFlags::IN;

    let mut fds = [PollFd::new(stream, interest)];
    let at_once = Timespec { tv_sec: 0, tv_nsec: 0 };
    let polled = poll(&mut fds, Some(&at_once));
    polled.is_ok() && !fds[0].revents().difference(PollFlags::IN).is_empty()
}

/// Copies one stream to another, calling `delay` before it forwards data or EOF. `delay` may block,
/// and returns `None` to end the connection.
fn pump(mut from: &TcpStream, mut to: &TcpStream, mut delay: impl FnMut(&[u8]) -> Option<()>) {
    let mut buffer = vec![0; 1 << 16];
    loop {
        let bytes = match from.read(&mut buffer) {
            Ok(count) => &buffer[..count],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            // Forward any other error as EOF.
            Err(_) => &[],
        };

        let is_delivered = delay(bytes).is_some();
        if !is_delivered || bytes.is_empty() {
            break;
        }
        let Ok(()) = to.write_all(bytes) else { break };
    }

    // Ignore errors, since either socket may already be closed.
    let _ = to.shutdown(Shutdown::Write);
    let _ = from.shutdown(Shutdown::Read);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::ports;

    /// Starts an echo server.
    fn echo(port: u16) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                thread::spawn(move || io::copy(&mut &stream, &mut &stream));
            }
        });
    }

    /// Reads once and returns the byte count. Retries on EINTR, because other tests raise signals
    /// in this process.
    fn read(stream: &mut TcpStream) -> io::Result<usize> {
        loop {
            match stream.read(&mut [0; 12]) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                other => return other,
            }
        }
    }

    #[test]
    fn importing_node_is_identified_by_its_id() {
        let network = ProxyNetwork::new(&[(7000, 7001), (7002, 7003)]);
        let id = [b'a'; 40];
        let command = [&b"*5\r\n$3\r\nCONF\r\n$7\r\nNODE-ID\r\n$40\r\n"[..], &id, b"\r\n"].concat();
        let mut message = [0; 80];
        message[SENDER_PORT_OFFSET..][..2].copy_from_slice(&7002_u16.to_be_bytes());
        message[SENDER_ID_POSITION].copy_from_slice(&id);
        let inputs = [(&command[..], PortKind::Clients), (&message, PortKind::Bus)];
        let senders =
            [0, 1, 0].map(|at| network.shared.identify_sender(inputs[at].0, inputs[at].1));
        assert_eq!(senders, [None, Some(1), Some(1)]);
    }

    #[test]
    fn data_sent_during_a_cut_arrives_after_healing() {
        let ports = ports::find_free(4).unwrap();
        let mut network = ProxyNetwork::new(&[(ports[0], ports[1]), (ports[2], ports[3])]);
        echo(ports[1] + BUS_OFFSET);
        network.open(NodeNo(0)).unwrap();
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, ports[0] + BUS_OFFSET)).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
        // Build the start of a bus message from the second node.
        let mut message = [0; 12];
        message[SENDER_PORT_OFFSET..].copy_from_slice(&ports[2].to_be_bytes());
        let mut answer = [0; 12];
        stream.write_all(&message).unwrap();
        stream.read_exact(&mut answer).unwrap();
        assert_eq!(answer, message);

        stream.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        let [first, second] = [0, 1].map(|node| Site::Node(NodeNo(node)));
        network.update_paths(|paths| paths.change(second, first, |path| path.cut = true));
        stream.write_all(&message).unwrap();
        assert!(stream.read_exact(&mut answer).is_err(), "the cut should block the reply");
        network.update_paths(Paths::heal);
        stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
        stream.read_exact(&mut answer).unwrap();

        network.close(NodeNo(0));
        assert!(TcpStream::connect((Ipv4Addr::LOCALHOST, ports[0])).is_err(), "refused");
    }

    mod wall_clock {
        use super::*;

        #[test]
        #[ignore = "wall clock"]
        fn connection_closed_during_a_cut_delivers_nothing() {
            let ports = ports::find_free(4).unwrap();
            let mut network = ProxyNetwork::new(&[(ports[0], ports[1]), (ports[2], ports[3])]);
            let server = TcpListener::bind((Ipv4Addr::LOCALHOST, ports[1] + BUS_OFFSET)).unwrap();
            network.open(NodeNo(0)).unwrap();
            let [first, second] = [0, 1].map(|node| Site::Node(NodeNo(node)));
            network.update_paths(|paths| paths.change(first, second, |path| path.cut = true));
            let mut message = [0; 12];
            message[SENDER_PORT_OFFSET..].copy_from_slice(&ports[2].to_be_bytes());
            for is_given_up in [true, false] {
                let bus = (Ipv4Addr::LOCALHOST, ports[0] + BUS_OFFSET);
                let mut stream = TcpStream::connect(bus).unwrap();
                stream.write_all(&message).unwrap();
                let kept = (!is_given_up).then_some(stream);
                let (mut accepted, _) = server.accept().unwrap();
                accepted.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
                assert!(read(&mut accepted).is_err(), "the cut should block the message");
                network.update_paths(Paths::heal);
                assert!(read(&mut accepted).is_err(), "the first retry should take a second");
                accepted.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
                let count = read(&mut accepted).unwrap();
                assert_eq!(count, if kept.is_some() { message.len() } else { 0 });
                network.update_paths(|paths| paths.change(first, second, |path| path.cut = true));
            }
        }
    }
}
