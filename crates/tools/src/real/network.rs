//! A network between real servers that can be broken: small proxies before their ports.
//!
//! Each server announces the ports of its proxies, so the others and clients come through them. A proxy knows the sender
//! by what it says first, and holds back what is sent on a path that is cut. As kernels do, it tries again after pauses
//! that double, so a path that was mended is quiet for a while.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::real::RealError;
use crate::real::ports::BUS_OFFSET;
use sim_engine::network::graph::Paths;
use sim_engine::network::{NodeNo, Site};

/// When a kernel sends something again for the first time, and when it tries again to connect.
const DATA_RETRY: Duration = Duration::from_millis(200);
const CONNECTION_RETRY: Duration = Duration::from_secs(1);
/// Where the sender's port for clients stands in each message of the cluster bus.
const PORT_IN_MESSAGE: usize = 10;
/// Where the sender's id stands there.
const ID_IN_MESSAGE: Range<usize> = 40..80;
/// What a replica says of itself before the port that it announces.
const REPLICA_SAYS: &[u8] = b"listening-port\r\n";
/// What a node that gets slots with all their keys says of itself before its id.
const IMPORTER_SAYS: &[u8] = b"NODE-ID\r\n";
/// The first messages of a connection are held against it so often.
const INTRODUCTIONS: u32 = 4;
/// No node: the sender is a client, or has not said yet which node it is.
const CLIENT: u32 = u32::MAX;

/// Proxies before all servers.
#[derive(Debug)]
pub struct ProxyNetwork {
    shared: Arc<SharedPaths>,
    doors: Vec<ProxyDoor>,
}

#[derive(Debug)]
struct SharedPaths {
    paths: Mutex<Paths>,
    /// The paths have changed, or all is over.
    changed: Condvar,
    is_over: AtomicBool,
    /// The port that each node announces.
    announced: Vec<u16>,
    /// The ids that nodes have had, as their messages say.
    ids: Mutex<BTreeMap<Vec<u8>, u32>>,
}

/// The way to one server.
#[derive(Debug)]
struct ProxyDoor {
    node: NodeNo,
    announced: u16,
    real: u16,
    /// While the server runs: the proxies that listen.
    listening: Option<Listening>,
}

#[derive(Debug)]
struct Listening {
    is_open: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

/// What a port is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PortKind {
    Clients,
    Bus,
}

impl ProxyNetwork {
    /// Proxies for nodes with these announced and real ports. None of them listens yet.
    #[must_use]
    pub fn new(ports: &[(u16, u16)]) -> ProxyNetwork {
        let nodes = u32::try_from(ports.len()).unwrap_or(u32::MAX);
        let door = |(node, &(announced, real)): (u32, &(u16, u16))| ProxyDoor {
            node: NodeNo(node),
            announced,
            real,
            listening: None,
        };
        ProxyNetwork {
            shared: Arc::new(SharedPaths {
                paths: Mutex::new(Paths::new(nodes)),
                changed: Condvar::new(),
                is_over: AtomicBool::new(false),
                announced: ports.iter().map(|(announced, _)| *announced).collect(),
                ids: Mutex::default(),
            }),
            doors: (0..).zip(ports).map(door).collect(),
        }
    }

    /// A server is started: its proxies listen.
    ///
    /// # Errors
    /// If another process has taken a port.
    pub fn open(&mut self, node: NodeNo) -> Result<(), RealError> {
        let door = &mut self.doors[node.index()];
        if door.listening.is_some() {
            return Ok(());
        }
        let listening = door
            .listening
            .insert(Listening { is_open: Arc::new(AtomicBool::new(true)), threads: Vec::new() });
        for (kind, offset) in [(PortKind::Clients, 0), (PortKind::Bus, BUS_OFFSET)] {
            let port = door.announced + offset;
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
                .map_err(RealError::refused(format!("listen on port {port}")))?;
            let real = SocketAddr::from((Ipv4Addr::LOCALHOST, door.real + offset));
            let (shared, is_open, node) =
                (Arc::clone(&self.shared), Arc::clone(&listening.is_open), door.node);
            listening.threads.push(thread::spawn(move || {
                for incoming in listener.incoming() {
                    if !is_open.load(Ordering::Relaxed) {
                        return;
                    }
                    let Ok(incoming) = incoming else { continue };
                    let shared = Arc::clone(&shared);
                    thread::spawn(move || bridge(&shared, &incoming, node, real, kind));
                }
            }));
        }
        Ok(())
    }

    /// A server has ended: connections to it are refused.
    pub fn close(&mut self, node: NodeNo) {
        let door = &mut self.doors[node.index()];
        let Some(Listening { is_open, threads }) = door.listening.take() else { return };
        is_open.store(false, Ordering::Relaxed);
        for (offset, thread) in [0, BUS_OFFSET].into_iter().zip(threads) {
            // It waits for a connection, and sees then that it is to end. Until it has ended, the kernel still accepts
            // connections for it.
            if TcpStream::connect((Ipv4Addr::LOCALHOST, door.announced + offset)).is_ok() {
                let _ = thread.join();
            }
        }
    }

    /// The paths as they are.
    pub fn paths(&self) -> Paths {
        self.shared.lock().clone()
    }

    /// Changes paths.
    pub fn change(&self, change: impl FnOnce(&mut Paths)) {
        change(&mut self.shared.lock());
        self.shared.changed.notify_all();
    }
}

impl Drop for ProxyNetwork {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
        self.shared.changed.notify_all();
        (0..self.doors.len() as u32).for_each(|node| self.close(NodeNo(node)));
    }
}

impl SharedPaths {
    fn lock(&self) -> MutexGuard<'_, Paths> {
        self.paths.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until something that was sent now gets through. `None`: all is over.
    fn pass(&self, from: Site, to: Site) -> Option<()> {
        let sent = Instant::now();
        self.wait_for_retry(DATA_RETRY, |paths| !paths.between(from, to).is_closed())?;
        let delay = self.lock().between(from, to).delay;
        // Any number does that differs from message to message.
        let lot = u64::from(sent.elapsed().subsec_nanos()) % (delay.high.0 - delay.low.0 + 1);
        thread::sleep(Duration::from_micros(delay.low.0 + lot));
        Some(())
    }

    /// Waits until a connection that was asked for now comes about. `None`: it was given up before that, or all is over.
    fn establish(&self, incoming: &TcpStream, from: Site, to: Site) -> Option<()> {
        let is_open = |paths: &Paths| {
            !paths.between(from, to).is_closed() && !paths.between(to, from).is_closed()
        };
        let waited = self.wait_for_retry(CONNECTION_RETRY, is_open)?;
        (waited.is_zero() || !is_given_up(incoming)).then_some(())
    }

    /// Waits until a try succeeds, and says how long that took. `None`: all is over.
    fn wait_for_retry(
        &self,
        first: Duration,
        is_open: impl Fn(&Paths) -> bool,
    ) -> Option<Duration> {
        let begun = Instant::now();
        let mut retry = Duration::ZERO;
        loop {
            let mut paths = self.lock();
            if self.is_over.load(Ordering::Relaxed) {
                return None;
            }
            if is_open(&paths) {
                return Some(retry);
            }
            while !is_open(&paths) && !self.is_over.load(Ordering::Relaxed) {
                paths = self.changed.wait(paths).unwrap_or_else(PoisonError::into_inner);
            }
            drop(paths);
            while begun.elapsed() > retry {
                retry = retry * 2 + first;
            }
            self.wait(retry.saturating_sub(begun.elapsed()));
        }
    }

    /// Lets time pass, unless all is over before.
    fn wait(&self, span: Duration) {
        let end = Instant::now() + span;
        while !self.is_over.load(Ordering::Relaxed) && Instant::now() < end {
            let rest = end.saturating_duration_since(Instant::now());
            thread::sleep(rest.min(Duration::from_millis(100)));
        }
    }

    fn node_at(&self, port: u16) -> Option<u32> {
        let node = self.announced.iter().position(|&announced| announced == port)?;
        u32::try_from(node).ok()
    }

    fn ids(&self) -> MutexGuard<'_, BTreeMap<Vec<u8>, u32>> {
        self.ids.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The node that has sent the first bytes of a connection, if they tell.
    fn sender(&self, bytes: &[u8], kind: PortKind) -> Option<u32> {
        match kind {
            PortKind::Bus => {
                let port = bytes.get(PORT_IN_MESSAGE..PORT_IN_MESSAGE + 2)?;
                let node = self.node_at(u16::from_be_bytes([port[0], port[1]]))?;
                if let Some(id) = bytes.get(ID_IN_MESSAGE) {
                    self.ids().insert(id.to_vec(), node);
                }
                Some(node)
            }
            PortKind::Clients => {
                let port = || std::str::from_utf8(said_after(bytes, REPLICA_SAYS)?).ok();
                let importer = || self.ids().get(said_after(bytes, IMPORTER_SAYS)?).copied();
                port().and_then(|port| self.node_at(port.parse().ok()?)).or_else(importer)
            }
        }
    }
}

/// The argument that follows some words in a command.
fn said_after<'a>(bytes: &'a [u8], words: &[u8]) -> Option<&'a [u8]> {
    let said = bytes.windows(words.len()).position(|part| part == words)?;
    // Its length stands on a line of its own.
    let mut lines = bytes[said + words.len()..].split(|&byte| byte == b'\n');
    Some(lines.nth(1)?.trim_ascii())
}

/// Carries what is said over one connection in both directions, until both are over.
fn bridge(
    shared: &SharedPaths,
    incoming: &TcpStream,
    node: NodeNo,
    real: SocketAddr,
    kind: PortKind,
) {
    let Ok(outgoing) = TcpStream::connect(real) else { return };
    let _ = (incoming.set_nodelay(true), outgoing.set_nodelay(true));
    let sender = AtomicU32::new(CLIENT);
    let site = || match sender.load(Ordering::Relaxed) {
        CLIENT => Site::Clients,
        node => Site::Node(NodeNo(node)),
    };
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut heard = 0;
            pump(incoming, &outgoing, |bytes| {
                if heard < INTRODUCTIONS {
                    heard += 1;
                    if let Some(node) = shared.sender(bytes, kind) {
                        sender.store(node, Ordering::Relaxed);
                    }
                }
                if heard == 1 {
                    shared.establish(incoming, site(), node.into())?;
                }
                shared.pass(site(), node.into())
            })
        });
        scope.spawn(|| pump(&outgoing, incoming, |_| shared.pass(node.into(), site())));
    });
}

/// Whether the other end has closed a connection, whatever it has sent before.
fn is_given_up(stream: &TcpStream) -> bool {
    let mut asked = [PollFd::new(stream, PollFlags::RDHUP)];
    let at_once = Timespec { tv_sec: 0, tv_nsec: 0 };
    poll(&mut asked, Some(&at_once)).is_ok_and(|closed| closed > 0)
}

/// Copies from one stream to another whatever `pass` lets through. The end is held back, too.
fn pump(mut from: &TcpStream, mut to: &TcpStream, mut pass: impl FnMut(&[u8]) -> Option<()>) {
    let mut buffer = vec![0; 1 << 16];
    let mut copy = || -> io::Result<bool> {
        let count = match from.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(true),
            read => read.unwrap_or(0),
        };
        if pass(&buffer[..count]).is_none() || count == 0 {
            return Ok(false);
        }
        to.write_all(&buffer[..count]).map(|()| true)
    };
    while copy().unwrap_or(false) {}
    // Either side may be gone already.
    let _ = to.shutdown(Shutdown::Write);
    let _ = from.shutdown(Shutdown::Read);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::real::ports;

    /// A server that sends back what it gets.
    fn echo(port: u16) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                thread::spawn(move || io::copy(&mut &stream, &mut &stream));
            }
        });
    }

    /// How much a read brings. Other tests raise signals in this process, which end a read.
    fn read(stream: &mut TcpStream) -> io::Result<usize> {
        loop {
            match stream.read(&mut [0; 12]) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                other => return other,
            }
        }
    }

    #[test]
    fn a_connection_that_is_given_up_before_a_cut_ends_delivers_nothing() {
        let ports = ports::free(4).unwrap();
        let mut network = ProxyNetwork::new(&[(ports[0], ports[1]), (ports[2], ports[3])]);
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, ports[1] + BUS_OFFSET)).unwrap();
        network.open(NodeNo(0)).unwrap();
        let [first, second] = [0, 1].map(|node| Site::Node(NodeNo(node)));
        network.change(|paths| paths.change(first, second, |path| path.cut = true));
        let mut message = [0; 12];
        message[PORT_IN_MESSAGE..].copy_from_slice(&ports[2].to_be_bytes());
        for is_given_up in [true, false] {
            let bus = (Ipv4Addr::LOCALHOST, ports[0] + BUS_OFFSET);
            let mut stream = TcpStream::connect(bus).unwrap();
            stream.write_all(&message).unwrap();
            let kept = (!is_given_up).then_some(stream);
            let (mut accepted, _) = server.accept().unwrap();
            accepted.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
            assert!(read(&mut accepted).is_err(), "it is held back");
            network.change(Paths::heal);
            assert!(read(&mut accepted).is_err(), "it is tried again after a second");
            accepted.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
            let count = read(&mut accepted).unwrap();
            assert_eq!(count, if kept.is_some() { message.len() } else { 0 });
            network.change(|paths| paths.change(first, second, |path| path.cut = true));
        }
    }

    #[test]
    fn a_node_that_gets_slots_says_its_id() {
        let network = ProxyNetwork::new(&[(7000, 7001), (7002, 7003)]);
        let id = [b'a'; 40];
        let command = [&b"*5\r\n$3\r\nCONF\r\n$7\r\nNODE-ID\r\n$40\r\n"[..], &id, b"\r\n"].concat();
        let mut message = [0; 80];
        message[PORT_IN_MESSAGE..][..2].copy_from_slice(&7002_u16.to_be_bytes());
        message[ID_IN_MESSAGE].copy_from_slice(&id);
        let told = [(&command[..], PortKind::Clients), (&message, PortKind::Bus)];
        let senders = [0, 1, 0].map(|at| network.shared.sender(told[at].0, told[at].1));
        assert_eq!(senders, [None, Some(1), Some(1)]);
    }

    #[test]
    fn what_is_sent_on_a_cut_path_arrives_when_it_is_mended() {
        let ports = ports::free(4).unwrap();
        let mut network = ProxyNetwork::new(&[(ports[0], ports[1]), (ports[2], ports[3])]);
        echo(ports[1] + BUS_OFFSET);
        network.open(NodeNo(0)).unwrap();
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, ports[0] + BUS_OFFSET)).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        // As the second node begins a message.
        let mut message = [0; 12];
        message[PORT_IN_MESSAGE..].copy_from_slice(&ports[2].to_be_bytes());
        let mut answer = [0; 12];
        stream.write_all(&message).unwrap();
        stream.read_exact(&mut answer).unwrap();
        assert_eq!(answer, message);

        stream.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        let [first, second] = [0, 1].map(|node| Site::Node(NodeNo(node)));
        network.change(|paths| paths.change(second, first, |path| path.cut = true));
        stream.write_all(&message).unwrap();
        assert!(stream.read_exact(&mut answer).is_err(), "it is held back");
        network.change(Paths::heal);
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        stream.read_exact(&mut answer).unwrap();

        network.close(NodeNo(0));
        assert!(TcpStream::connect((Ipv4Addr::LOCALHOST, ports[0])).is_err(), "refused");
    }
}
