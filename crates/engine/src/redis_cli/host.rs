//! The interface between redis-cli and its environment: connections, a clock, a terminal and files.
//!
//! The simulator implements [`Host`] in virtual time, and tests implement it with scripts or real
//! sockets. Every blocking operation is an `async fn`, so the client can be suspended or dropped at
//! any of them. Dropping the future models Ctrl-C or a crash.

use std::fmt;

use sim_core::{Args, Release, Reply, Span, Wall, resp3};

/// A server address as given on the command line or in a reply.
///
/// The host is kept as a string because redis-cli prints it unresolved. The port comes from `atoi`,
/// so it may be out of range.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Address {
    pub host: String,
    pub port: i32,
}

impl Address {
    #[must_use]
    pub fn new(host: impl Into<String>, port: i32) -> Address {
        Address { host: host.into(), port }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// A handle to an open connection, allocated by the `Host`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Connection(pub u32);

/// The error returned when a connection is lost before the reply arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionLost;

/// The reason a connection was lost. The messages match those of hiredis.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, thiserror::Error)]
pub enum ConnectionLoss {
    /// The peer closed the connection.
    #[default]
    #[error("Server closed the connection")]
    Closed,
    /// The peer sent a TCP reset.
    #[error("Connection reset by peer")]
    Reset,
    /// The connection timed out while waiting for a reply.
    #[error("recv timeout")]
    NoReply,
    /// The connection timed out while idle.
    #[error("Connection timed out")]
    TimedOut,
}

/// An output stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputStream {
    Stdout,
    Stderr,
}

/// The terminal's echo mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Echo {
    /// Input is echoed as typed.
    Plain,
    /// Input is echoed as asterisks, for passwords.
    Masked,
}

/// The environment that redis-cli runs in.
// The futures stay on one thread, so they need not be `Send`.
#[allow(async_fn_in_trait)]
pub trait Host {
    /// Returns the release of redis-cli or valkey-cli to imitate.
    fn release(&self) -> Release {
        Release::Redis(6, 2, 3)
    }

    /// Returns `cluster-databases`. valkey-cli reads it with CONFIG GET, but that round trip is not
    /// simulated.
    fn cluster_databases(&self) -> u32 {
        1
    }

    /// Returns false if the server's configuration refuses DEBUG, although the server executes it.
    async fn allows_debug(&mut self, _server: &Address) -> bool {
        true
    }

    /// Limits the duration of all later connection attempts. A host whose attempts end at once can
    /// ignore this.
    fn set_connect_timeout(&mut self, _timeout: Span) {}

    /// Reports the number of redirections of the pending command, or zero if none is pending.
    fn set_redirections(&mut self, _count: u32) {}

    /// Opens a connection, by default with no client-side timeout (cli §3.1). Errors are OS messages
    /// such as `Connection refused`.
    async fn connect(&mut self, to: &Address) -> Result<Connection, String>;

    /// Sends a command and waits indefinitely for the reply (cli §3.8). Fails immediately if the
    /// connection is already lost.
    async fn call(
        &mut self,
        connection: Connection,
        command: Args,
    ) -> Result<Reply, ConnectionLost>;

    /// Like [`call`](Host::call), but keeps the RESP3 types of the reply if the host supports them.
    async fn call_typed(
        &mut self,
        connection: Connection,
        command: Args,
    ) -> Result<resp3::Reply, ConnectionLost> {
        self.call(connection, command).await.map(Into::into)
    }

    /// Returns the cause of a connection loss.
    fn loss_reason(&self, _: Connection) -> ConnectionLoss {
        ConnectionLoss::Closed
    }

    fn close(&mut self, connection: Connection);

    async fn sleep(&mut self, span: Span);

    /// Returns the wall-clock time on the client's machine.
    fn now(&self) -> Wall;

    /// Writes to stdout or stderr. Output order is preserved across both streams.
    fn print(&mut self, stream: OutputStream, text: &[u8]);

    /// Reads up to `limit` bytes from stdin with a single `read` call, and returns an empty buffer
    /// at EOF (cli §2.9). If stdin is a terminal, at most one line is read and the input is echoed.
    async fn read(&mut self, limit: usize, echo: Echo) -> Vec<u8>;

    /// Reseeds [`Host::random_below`] with the current time in seconds, like `srand(time(NULL))` (cli
    /// §3.4).
    fn seed_rng(&mut self);

    /// Returns a random number in `0..bound`.
    fn random_below(&mut self, bound: u32) -> u32;

    /// Writes a file, returning the OS error message on failure.
    fn write_file(&mut self, path: &str, contents: &[u8]) -> Result<(), String>;
}
