//! A size and a write rate give the same outcome and times as real servers whose saves and loads are
//! stretched, and whose clients write at that rate.

use crate::real_nodes::run::with_real_servers;
use crate::real_nodes::{model_of, servers};
use crate::support::size::extended;

/// The bytes of the 1,000 keys that a real master gets.
const SIZE: u64 = 60_000_000;
const WRITES_PER_SECOND: u64 = 20;

struct Case {
    save_secs: u64,
    load_secs: u64,
    bytes_per_second: u64,
    hard_limit: &'static str,
}

/// The last case loops, unless the server has an RDB channel.
const CASES: [Case; 4] = [
    Case { save_secs: 7, load_secs: 19, bytes_per_second: 30_000, hard_limit: "256mb" },
    Case { save_secs: 23, load_secs: 9, bytes_per_second: 120_000, hard_limit: "256mb" },
    Case { save_secs: 14, load_secs: 14, bytes_per_second: 60_000, hard_limit: "256mb" },
    Case { save_secs: 19, load_secs: 5, bytes_per_second: 250_000, hard_limit: "3mb" },
];

const RESTART: &str = "wait 5s
    after 1ms restart 7000
    wait until 7003 is master within 20s
    wait until 7000 is replica of 7003 within 100s
    wait until 7000 master_link_status = up within 60s
    wait 3s
    expect 7003 sync_full = 1";

impl Case {
    /// The flush is lazy, because no setting stretches a real one.
    fn scenario(&self, top_level: &str, setup: &str, config: &str) -> String {
        format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n{top_level}\n\
             script.steps = '''\n{setup}\n{RESTART}\n'''\n\
             [config]\ncluster-node-timeout = 3000\nsave = '3600 1'\nrepl-backlog-size = '256kb'\n\
             rdbcompression = false\nreplica-lazy-flush = true\n\
             client-output-buffer-limit = 'replica {} 0 0'\n{config}",
            self.hard_limit
        )
    }

    fn with_size(&self) -> String {
        let data = format!(
            "data = {{ size = '{SIZE}', writes = '{}', save-speed = '{}', load-speed = '{}' }}",
            self.bytes_per_second,
            SIZE / self.save_secs,
            SIZE / self.load_secs
        );
        self.scenario(&data, "", "")
    }

    fn stretched(&self) -> String {
        // The name of the key makes up nearly all of a write.
        let padding = "p".repeat((self.bytes_per_second / WRITES_PER_SECOND) as usize);
        let workload = format!(
            "workload = [{{ name = 'w', rate = {WRITES_PER_SECOND}, keys = 1, retries = 0, \
             refresh-on-clusterdown = true, prefix = '{{06S}}{padding}' }}]"
        );
        let setup = "send 1000 times via 7000 setrange {06S}{n} 60000 x\nstart workload w";
        let delays = format!(
            "rdb-key-save-delay = {}\nkey-load-delay = {}\n",
            self.save_secs * 1_000,
            self.load_secs * 1_000
        );
        self.scenario(&workload, setup, &delays)
    }
}

/// Returns the seconds from the restart to the end of each `wait until`.
fn milestones(transcript: &str) -> Vec<f64> {
    let mut elapsed = 0.0;
    let mut times = Vec::new();
    for line in transcript.lines().filter(|line| line.contains(" wait until ")) {
        let seconds = line.rsplit_once('(').unwrap().1.strip_suffix("s)").unwrap();
        elapsed += seconds.parse::<f64>().unwrap();
        times.push(elapsed);
    }
    times
}

#[test]
#[ignore = "real servers"]
fn a_restart_takes_as_long_as_on_stretched_servers() {
    let (project, links) = with_real_servers("");
    for (link, server) in links.iter().zip(servers()) {
        for case in &CASES[..extended(1, CASES.len())] {
            project.write("real.toml", &case.stretched());
            project.write("model.toml", &case.with_size());
            let real = project.sim(&format!("run real.toml --server {link}"));
            let model = project.sim(&format!("run model.toml --as {}", model_of(&server)));

            let context = format!("{}\n{}\n{}", server.display(), real.stdout, model.stdout);
            let real_times = milestones(&real.stdout);
            let model_times = milestones(&model.stdout);
            assert!(real_times.len() >= 2, "{context}");
            assert_eq!((real.code, real_times.len()), (model.code, model_times.len()), "{context}");
            // The promotion depends on the phase of the pings, and not on the data.
            for (real, model) in real_times.iter().zip(&model_times).skip(1) {
                assert!((model / real - 1.0).abs() < 0.2, "{context}");
            }
        }
    }
}
