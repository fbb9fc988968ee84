//! Runs the simulated `redis-cli` and the real one against the same real servers, and compares
//! their output.
//!
//! `REAL_REDIS_DIR` must name the directory that contains `redis-server` and `redis-cli`, or the
//! tests do nothing. The order of a real server's listing changes when nodes join or leave, so most
//! tests reuse one cluster and reset it to the same state before each run.

mod client;
mod fixing;
mod joining;
mod looking;
mod moving;
mod outages;
mod planned_stops;
mod power_losses;
mod serving;

use crate::support::masking;
use crate::support::real::{Binaries, Servers};
use crate::support::tcp_host::{Ran, run_ours};
use redis_cluster_sim::admin::Shell;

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
    /// Compares a command that does not modify the cluster.
    fn same(&self, words: &[&str]) -> Ran {
        self.same_after(|| {}, words, &[])
    }

    /// Compares a command, calling `prepare` before each run and passing `input` on stdin. Gossip
    /// can change the state between runs, so a mismatch is retried twice.
    fn same_after(&self, prepare: impl Fn(), words: &[&str], input: &[&str]) -> Ran {
        let run = || {
            prepare();
            let theirs = self.binaries.run_cli(words, input);
            prepare();
            (run_ours(words, &Shell::default(), input), theirs)
        };
        let (mut ours, mut theirs) = run();
        for _ in 0..2 {
            if ours != theirs {
                (ours, theirs) = run();
            }
        }
        assert_same(words, &ours, &theirs);
        ours
    }

    /// Compares a command, ignoring node IDs and the order of nodes.
    fn same_but_for_order_and_ids(&self, prepare: impl Fn(), words: &[&str]) -> Ran {
        prepare();
        let theirs = comparable(self.binaries.run_cli(words, &[]));
        prepare();
        let ours = comparable(run_ours(words, &Shell::default(), &[]));
        assert_same(words, &ours, &theirs);
        ours
    }
}

/// Masks node IDs, sorts the nodes, and removes the progress dots printed while nodes join.
fn comparable(ran: Ran) -> Ran {
    let text = masking::sort_by_address(&masking::sort_listings(&masking::ids(&ran.stdout)));
    let lines =
        text.split_inclusive('\n').filter(|line| !line.trim_matches(['.', '\n']).is_empty());
    Ran { stdout: lines.collect(), stderr: masking::ids(&ran.stderr), exit: ran.exit }
}

fn assert_same(words: &[&str], ours: &Ran, theirs: &Ran) {
    let mut lines = ours.stdout.lines().zip(theirs.stdout.lines());
    if let Some((ours, theirs)) = lines.find(|(ours, theirs)| ours != theirs) {
        panic!("{words:?}: the real redis-cli printed\n{theirs}\nthe simulated one printed\n{ours}");
    }
    assert_eq!(ours.stdout, theirs.stdout, "stdout of {words:?}");
    assert_eq!(ours.stderr, theirs.stderr, "stderr of {words:?}");
    assert_eq!(ours.exit, theirs.exit, "exit code of {words:?}");
}
