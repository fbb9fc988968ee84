//! Scenarios that repeat the experiments on the real clusters.

use std::fmt::Write;

/// The name of each workload, and the number of writes per second that it sends to each master.
const WORKLOADS: [(&str, u32); 2] = [("calm", 200), ("rush", 1_000)];

/// The fsync latency of an in-memory file system. `ON_DISK` models the disk used for the recording
/// (median 4.5 ms, p90 19 ms, over 1,000 fsyncs).
const IN_MEMORY: &str = "0s";
pub(crate) const ON_DISK: &str = "about 5ms";

/// One recorded experiment.
pub(crate) struct Case {
    /// The name of this case in the recording.
    pub(crate) name: String,
    pub(crate) masters: usize,
    pub(crate) replicas: usize,
    /// Whether each node runs on its own host.
    pub(crate) separate_hosts: bool,
    /// The first word of the step or log line from which times are measured.
    pub(crate) fault: &'static str,
    /// The fsync latencies for nodes.conf. Successive runs cycle through them.
    pub(crate) syncs: &'static [&'static str],
    /// Alternative lists of steps. Successive runs cycle through them.
    pub(crate) variants: Vec<Vec<String>>,
}

/// Builds a case for three masters with one replica each. In `steps`, `{m0}` is a master, `{r0}` is
/// its replica, and `{m1}` is the next master.
pub(crate) fn on_one_host(name: &str, fault: &'static str, steps: &[&str]) -> Case {
    let steps = steps.iter().map(|&step| step.to_owned()).collect();
    let variants = vec![steps];
    let name = name.to_owned();
    let syncs = &[IN_MEMORY, ON_DISK];
    Case { name, masters: 3, replicas: 1, separate_hosts: false, fault, syncs, variants }
}

/// Builds a case that partitions five masters with one replica each for 1.5 to 60 s.
pub(crate) fn partition(shape: &str) -> Case {
    // Pairs of a duration in milliseconds and the number of recorded runs with that duration.
    let lengths = [(1_500, 4), (3_000, 6), (6_000, 6), (15_000, 6), (60_000, 4)];
    let variant = |length| {
        let mut steps: Vec<String> = cut(shape).iter().map(|&step| step.to_owned()).collect();
        steps.extend([format!("wait {length}ms"), "heal".to_owned(), "wait 30s".to_owned()]);
        steps
    };
    let variants =
        lengths.iter().flat_map(|&(length, times)| vec![variant(length); times]).collect();
    let fault = cut(shape)[0].split(' ').next().unwrap_or_default();
    let (name, syncs) = (shape.to_owned(), &[IN_MEMORY]);
    Case { name, masters: 5, replicas: 1, separate_hosts: true, fault, syncs, variants }
}

fn cut(shape: &str) -> &'static [&'static str] {
    match shape {
        "master-alone" => &["partition {m0} | rest"],
        "replica-alone" => &["partition {r0} | rest"],
        "two-pairs" => &["partition {m0} {r0} {m1} {r1} | rest"],
        "halves" => &["partition {m0} {m1} {r2} {r3} {r4} | rest"],
        "deaf" => &["cut {r0} {m1} {r1} {m2} {r2} {m3} {r3} {m4} {r4} -> {m0}"],
        "mute" => &["cut {m0} -> {r0} {m1} {r1} {m2} {r2} {m3} {r3} {m4} {r4}"],
        "pair" => &["cut {m0} -> {r0}", "cut {r0} -> {m0}"],
        _ => panic!("unknown partition shape {shape}"),
    }
}

impl Case {
    pub(crate) const fn nodes(&self) -> usize {
        self.masters * (1 + self.replicas)
    }

    /// Builds the scenario for one run. The scenario starts the nodes one by one and joins them
    /// with redis-cli. It then waits for their ping timers to drift apart before injecting the
    /// fault.
    pub(crate) fn scenario(&self, run: usize) -> String {
        let nodes = self.nodes();
        let ip = |node: usize| {
            if self.separate_hosts { format!("10.0.0.{}", node + 1) } else { "127.0.0.1".into() }
        };
        let mut tables = String::new();
        let mut steps = vec!["wait 0s..1s".to_owned()];
        let mut create = "redis-cli --cluster create".to_owned();
        for node in 0..nodes {
            let (ip, port) = (ip(node), 7_000 + node);
            writeln!(tables, "[[node]]\nport = {port}\nip = \"{ip}\"").unwrap();
            write!(create, " {ip}:{port}").unwrap();
            steps.extend([format!("start {port}"), format!("wait 0ms..{}ms", 2_000 / nodes)]);
        }
        write!(create, " --cluster-replicas {} --cluster-yes", self.replicas).unwrap();
        steps.extend([create, "wait until cluster ok within 60s".into(), "wait 30s..60s".into()]);
        for master in 0..self.masters {
            let which = (master + run) % self.masters;
            let slot = (2 * which + 1) * 16_384 / (2 * self.masters);
            steps.push(format!("let m{master} = owner of slot {slot}"));
            if self.replicas > 0 {
                steps.push(format!("let r{master} = replica of {{m{master}}}"));
            }
        }
        steps.extend_from_slice(&self.variants[run % self.variants.len()]);
        let workload = steps.iter().find_map(|step| step.strip_prefix("start workload "));
        let workload = workload.map_or_else(String::new, |name| {
            let rate = WORKLOADS
                .iter()
                .find(|(known, _)| *known == name)
                .expect("the workload should be in WORKLOADS")
                .1;
            format!("[[workload]]\nname = \"{name}\"\nclients = 3\nrate = {rate}")
        });
        let sync = self.syncs[run % self.syncs.len()];
        format!(
            r#"
            [config]
            cluster-node-timeout = 2000
            [network]
            latency = "50us..150us"
            handshake = "6us..14us"
            [disk]
            sync-takes = "{sync}"
            {tables}
            {workload}
            [script]
            steps = {steps:?}
            "#
        )
    }
}
