//! Simulated clients and their results.

use sim_core::Span;
use sim_engine::{Counter, WorkloadSummary};

/// Simulated clients that increment counters, and whose acknowledged writes are audited.
///
/// ```
/// use redis_cluster_sim::{Cluster, Seed, Span, Workload};
///
/// let mut cluster = Cluster::build(Seed(1))
///     .node_timeout(Span::secs(1))
///     .workload(Workload::new("shop").clients(2).rate(50))
///     .start()?;
/// cluster.run_for(Span::secs(1))?;
/// cluster.step("stop workload shop")?;
///
/// let report = cluster.workload("shop")?;
/// assert!(report.acknowledged() > 0);
/// assert_eq!(report.kept(), report.acknowledged());
/// # Ok::<(), redis_cluster_sim::Error>(())
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct Workload {
    pub(super) name: String,
    pub(super) is_started: bool,
    pub(super) options: Vec<(String, String)>,
}

impl Workload {
    /// Creates a workload. Steps and [`Cluster::workload`](crate::Cluster::workload) refer to it by
    /// this name.
    pub fn new(name: &str) -> Workload {
        Workload { name: name.to_owned(), is_started: true, options: Vec::new() }
    }

    /// Sets the number of clients. The default is 1.
    pub fn clients(self, clients: u32) -> Workload {
        self.option("clients", &clients.to_string())
    }

    /// Sets the number of commands that each client sends per second. The default is 100.
    pub fn rate(self, per_second: u32) -> Workload {
        self.option("rate", &per_second.to_string())
    }

    /// Sets the number of keys that each client writes to. The default is 1000.
    pub fn keys(self, keys: u32) -> Workload {
        self.option("keys", &keys.to_string())
    }

    /// Places the clients on this node's side of every partition. By default, they reach all nodes.
    pub fn beside(self, port: u16) -> Workload {
        self.option("beside", &format!("'{port}'"))
    }

    /// Leaves the workload stopped until the step `start workload NAME`.
    pub fn stopped(self) -> Workload {
        Workload { is_started: false, ..self }
    }

    /// Sets another key of a scenario's `[[workload]]` table, such as `("reads", "20%")`,
    /// `("wait", "1")` or `("timeout", "2s")`. `sim man workloads` lists the keys.
    pub fn option(mut self, key: &str, value: &str) -> Workload {
        self.options.push((key.to_owned(), value.to_owned()));
        self
    }
}

/// The results of a [`Workload`] so far. Each acknowledged write is kept, lost or unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkloadReport(pub(super) WorkloadSummary);

impl WorkloadReport {
    /// Returns the number of writes that a server acknowledged.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        self.0.acknowledged
    }

    /// Returns the number of acknowledged writes that are still present.
    #[must_use]
    pub fn kept(&self) -> u64 {
        self.0.kept
    }

    /// Returns the number of acknowledged writes that are gone.
    #[must_use]
    pub fn lost(&self) -> u64 {
        self.0.counter(Counter::Lost)
    }

    /// Returns the number of acknowledged writes in slots that no node currently serves.
    #[must_use]
    pub fn unknown(&self) -> u64 {
        self.0.unknown
    }

    /// Returns the longest period in which every write to some slot failed.
    #[must_use]
    pub fn longest_outage(&self) -> Span {
        self.0.longest_outage()
    }

    /// Returns a counter of the step `expect workload`, such as `refused`, `stale-reads` or
    /// `lost-by-failover`, or `None` if there is no such counter.
    #[must_use]
    pub fn counter(&self, name: &str) -> Option<u64> {
        let &(_, counter) = Counter::ALL.iter().find(|(known, _)| *known == name)?;
        Some(self.0.counter(counter))
    }
}
