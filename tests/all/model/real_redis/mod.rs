//! Runs the simulated `redis-cli` and the real one against the same real servers, and compares
//! their output.
//!
//! `REAL_REDIS_DIR` must be set to the directory that contains `redis-server` and `redis-cli`.
//! The order of a real server's CLUSTER NODES output changes when nodes join or leave, so most
//! tests reuse one cluster and reset it to the same state before each run.
#![cfg(unix)]

mod client;
mod fixing;
mod joining;
mod outages;
mod planned_stops;
mod power_losses;
mod read_only;
mod resharding;
mod serving;

use crate::support::masking;
use crate::support::real::{Binaries, Servers};
use crate::support::tcp_host::{CliOutput, run_ours};
use sim_engine::redis_cli::ShellEnvironment;

/// Starts three masters, joined by the real redis-cli, and `spare` servers outside the cluster.
fn three_masters(binaries: &Binaries, spare: usize) -> Servers {
    let servers = Servers::start(binaries, 3 + spare);
    let addresses: Vec<String> = (0..3).map(|number| servers.address(number)).collect();
    let [a, b, c] = [0, 1, 2].map(|number| addresses[number].as_str());
    let ran = binaries.run_cli(&["--cluster", "create", a, b, c, "--cluster-yes"], &[]);
    assert_eq!(ran.exit, 0, "{ran:?}");
    servers.wait_until_settled(0..3);
    servers
}

/// Runs both implementations of redis-cli and compares stdout, stderr and the exit code.
struct Comparison<'a> {
    binaries: &'a Binaries,
}

impl Comparison<'_> {
    /// Runs a read-only command with both implementations and compares the results.
    fn same(&self, words: &[&str]) -> CliOutput {
        self.same_after(|| {}, words, &[])
    }

    /// Runs a command with both implementations and compares the results. `prepare` is called
    /// before each run, and `input` is passed on stdin. Gossip can change the cluster state between
    /// runs, so the comparison is retried twice on a mismatch.
    fn same_after(&self, prepare: impl Fn(), words: &[&str], input: &[&str]) -> CliOutput {
        let run = || {
            prepare();
            let real = self.binaries.run_cli(words, input);
            prepare();
            (run_ours(words, &ShellEnvironment::default(), input), real)
        };
        let (mut ours, mut real) = run();
        for _ in 0..2 {
            if ours != real {
                (ours, real) = run();
            }
        }
        assert_same(words, &ours, &real);
        ours
    }

    /// Runs a command with both implementations and compares the results, ignoring node IDs and the
    /// order of nodes.
    fn same_ignoring_order_and_ids(&self, prepare: impl Fn(), words: &[&str]) -> CliOutput {
        prepare();
        let real = comparable(self.binaries.run_cli(words, &[]));
        prepare();
        let ours = comparable(run_ours(words, &ShellEnvironment::default(), &[]));
        assert_same(words, &ours, &real);
        ours
    }
}

/// Masks node IDs, sorts the nodes, and removes the progress dots printed while nodes join.
fn comparable(ran: CliOutput) -> CliOutput {
    let text = masking::sort_by_address(&masking::sort_listings(&masking::ids(&ran.stdout)));
    let lines =
        text.split_inclusive('\n').filter(|line| !line.trim_matches(['.', '\n']).is_empty());
    CliOutput { stdout: lines.collect(), stderr: masking::ids(&ran.stderr), exit: ran.exit }
}

fn assert_same(words: &[&str], ours: &CliOutput, real: &CliOutput) {
    let mut lines = ours.stdout.lines().zip(real.stdout.lines());
    if let Some((ours, real)) = lines.find(|(ours, real)| ours != real) {
        panic!("{words:?}: the real redis-cli printed\n{real}\nthe simulated one printed\n{ours}");
    }
    assert_eq!(ours.stdout, real.stdout, "stdout of {words:?}");
    assert_eq!(ours.stderr, real.stderr, "stderr of {words:?}");
    assert_eq!(ours.exit, real.exit, "exit code of {words:?}");
}
