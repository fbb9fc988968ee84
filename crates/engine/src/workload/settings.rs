//! Workload configuration.

use crate::network::Site;
use sim_core::Span;

/// The configuration of a workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkloadSettings {
    pub name: String,
    pub clients: u32,
    /// The network location of the clients.
    pub site: Site,
    /// The command rate of each client.
    pub pace: Pace,
    /// The number of keys per client.
    pub keys: u32,
    /// The prefix of every key name.
    pub prefix: String,
    pub command: WriteCommand,
    /// The proportion of commands that are reads, in parts per thousand.
    pub reads_per_mille: u16,
    /// The maximum number of in-flight commands per client.
    pub pipeline: u32,
    /// Whether clients read and verify each key before writing it.
    pub checks: bool,
    pub library: ClientLibrary,
    /// The maximum number of redirections per command.
    pub redirections: u32,
    /// The maximum number of retries for a command that gets no reply.
    pub retries: u32,
    /// The delay before the first retry, which doubles on each further retry.
    pub back_off: Span,
    /// Whether a CLUSTERDOWN reply makes a client fetch the slot map again.
    pub refreshes_on_clusterdown: bool,
    /// Whether slot map requests and retries prefer the nodes to which a client is connected.
    pub reuses_connections: bool,
    /// The interval at which clients also write to each shard that has had no write, if any.
    pub shard_interval: Option<Span>,
    /// The reply timeout.
    pub timeout: Span,
    /// The `WAIT` to send after each write, if any.
    pub wait: Option<WaitArgs>,
    /// The password with which each connection authenticates, if any.
    pub password: Option<String>,
}

/// The command that clients use for writes. Both commands return the number of writes applied to
/// the key so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum WriteCommand {
    /// Increments a counter with `INCR`.
    #[default]
    Incr,
    /// Appends the write's sequence number with `RPUSH`, which lets the audit verify each element.
    Rpush,
}

impl WriteCommand {
    pub const BY_NAME: [(&'static str, WriteCommand); 2] =
        [("incr", WriteCommand::Incr), ("rpush", WriteCommand::Rpush)];
}

/// The rate at which a client issues commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// One command per interval. Missed intervals are skipped.
    Interval(Span),
    /// Each command is sent as soon as the previous reply arrives.
    Unbounded,
}

/// The client library to imitate, which determines the retry and redirection policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClientLibrary {
    /// A typical cluster client. Unanswered commands are retried on a random node with exponential
    /// backoff. The slot map is refreshed from a random node after a `MOVED` or a lost connection.
    #[default]
    Generic,
    /// redis-rb-cluster, the original reference client.
    ///
    /// `MOVED`, `ASK` and timeouts all count towards the same attempt limit. Other errors are not
    /// retried. After a timeout, the client pings nodes until one replies. The first half of the
    /// attempts are made without a delay. The slot map is only refreshed after a `MOVED`, and the
    /// client queries its local node first.
    RedisRbCluster,
}

impl ClientLibrary {
    pub const BY_NAME: [(&'static str, ClientLibrary); 1] =
        [("redis-rb-cluster", ClientLibrary::RedisRbCluster)];
    /// The maximum number of attempts per command in redis-rb-cluster.
    pub(crate) const ATTEMPTS_MAX: u32 = 16;
    /// The delay between retries in redis-rb-cluster. It only applies to the second half of the
    /// attempts.
    pub(crate) const LATE_RETRY_DELAY: Span = Span::millis(100);
}

/// The arguments of the `WAIT` sent after each write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WaitArgs {
    /// The number of replicas that must acknowledge the write.
    pub replicas: u32,
    /// The `WAIT` timeout.
    pub timeout: Span,
}

impl WorkloadSettings {
    /// The maximum retry delay.
    pub(crate) const BACK_OFF_MAX: Span = Span::secs(1);

    /// Returns the default settings: one client making 100 writes per second across 1,000 keys.
    #[must_use]
    pub fn new(name: impl Into<String>) -> WorkloadSettings {
        let name = name.into();
        WorkloadSettings {
            prefix: name.clone(),
            name,
            clients: 1,
            site: Site::Clients,
            pace: Pace::Interval(Span::millis(10)),
            keys: 1_000,
            command: WriteCommand::Incr,
            reads_per_mille: 0,
            checks: false,
            library: ClientLibrary::Generic,
            pipeline: 1,
            redirections: 16,
            retries: 8,
            back_off: Span::millis(100),
            refreshes_on_clusterdown: false,
            reuses_connections: false,
            shard_interval: None,
            timeout: Span::millis(500),
            wait: None,
            password: None,
        }
    }

    pub(crate) fn is_read_only(&self) -> bool {
        !self.checks && self.reads_per_mille >= 1_000
    }

    /// Returns the backoff delay for a zero-based retry number.
    #[must_use]
    pub(crate) fn retry_delay(&self, attempt: u32) -> Span {
        let doubled = self.back_off.0.saturating_mul(1 << attempt.min(20));
        Span(doubled.min(WorkloadSettings::BACK_OFF_MAX.0.max(self.back_off.0)))
    }
}
