//! Measures the speed of six real servers on virtual time, for each server in REAL_SERVERS.
//!
//! The figures are virtual time divided by the CPU time of the driver and the servers, including
//! startup. An argument selects one case.

#[cfg(all(feature = "servers", target_os = "linux", target_env = "gnu"))]
#[allow(dead_code)] // The tests use more of it.
#[path = "../tests/lockstep/support.rs"]
mod support;

#[cfg(not(all(feature = "servers", target_os = "linux", target_env = "gnu")))]
fn main() {}

#[cfg(all(feature = "servers", target_os = "linux", target_env = "gnu"))]
fn main() {
    use sim_core::{Span, Time, args};
    use sim_engine::NodeNo;
    use sim_servers::process::LockstepCluster;
    use support::{CLUSTER, address, for_each_server, form, start, wait_for};

    /// Returns the CPU time of this process and of its reaped children, in seconds.
    fn cpu_time() -> [f64; 2] {
        let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
        let fields = stat.rsplit_once(") ").unwrap().1.split(' ').skip(11).take(4);
        let ticks: Vec<f64> = fields.map(|field| field.parse().unwrap()).collect();
        [(ticks[0] + ticks[1]) / 100.0, (ticks[2] + ticks[3]) / 100.0]
    }

    fn run_until(cluster: &mut LockstepCluster, secs: u64) {
        cluster.run_for((Time::ZERO + Span::secs(secs)).since(cluster.now())).unwrap();
    }

    fn fail_over(cluster: &mut LockstepCluster) {
        cluster.kill(NodeNo(0));
        wait_for(cluster, 3, "INFO replication", "role:master");
        start(cluster, 0);
        run_until(cluster, 28);
    }

    /// Sends 100 writes per second to the masters in turn.
    fn write(cluster: &mut LockstepCluster) {
        let clients = [0, 1, 2].map(|node| cluster.connect(address(node), None).unwrap());
        for (client, key) in clients.iter().zip(["b", "c", "a"]).cycle().take(10_000) {
            cluster.send(client, &args(["INCR", key])).unwrap();
            cluster.run_for(Span::millis(10)).unwrap();
            assert!(cluster.read(client).starts_with(b":"));
        }
    }

    type Case = (&'static str, &'static str, u64, fn(&mut LockstepCluster));
    let cases: [Case; 3] = [
        ("failover", CLUSTER, 5, fail_over),
        ("idle", "cluster-enabled yes\n", 1, |cluster| run_until(cluster, 300)),
        ("workload", "cluster-enabled yes\n", 1, write),
    ];
    let filter = std::env::args().skip(1).find(|it| !it.starts_with('-')).unwrap_or_default();
    for_each_server(|server| {
        for (name, config, runs, run) in cases.into_iter().filter(|it| it.0.contains(&filter)) {
            let (before, mut secs, mut events) = (cpu_time(), 0.0, 0);
            for seed in 0..runs {
                let cluster = &mut form(server, config, seed);
                run(cluster);
                secs += cluster.now().0 as f64 / 1e6;
                events += cluster.turn_count();
            }
            let after = cpu_time();
            let (driver, servers) = (after[0] - before[0], after[1] - before[1]);
            println!(
                "  {name:8} {:4.0} times real time: {secs:.0} s, {events} turns, CPU time \
                 {driver:.2} s in the driver and {servers:.2} s in the servers",
                secs / (driver + servers)
            );
        }
    });
}
