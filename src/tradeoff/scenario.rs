//! Generates the scenarios of the timeout experiment. They are ordinary scenario files, so any run
//! can be replayed.

use crate::tradeoff::TradeoffCase;
use sim_core::{RngPurpose, Seed, Span};
use sim_scenario::durations::human_readable;

/// The length of the pause run. Each master pauses once in this time.
pub(crate) const PAUSE_RUN_DURATION: Span = Span::secs(60);
/// The time that the cluster has to detect a crash and replace the master.
const FAILOVER_LIMIT: Span = Span::secs(60);
const MASTERS: [u16; 3] = [7000, 7001, 7002];
/// The nodes that survive the crash of 7000.
const SURVIVORS: [&str; 5] = ["7001", "7002", "7003", "7004", "7005"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "terminal", derive(clap::ValueEnum))]
pub(crate) enum TradeoffRun {
    /// The run that measures the detection time.
    Crash,
    /// The run that counts false failovers.
    Pauses,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ScheduledPause {
    pub(super) at: Span,
    port: u16,
    length: Span,
}

impl TradeoffCase {
    /// Returns the pauses of a seed. The masters pause in turn, so that each pause hits a master
    /// even if the earlier ones caused failovers.
    pub(super) fn pauses(&self, seed: Seed) -> Vec<ScheduledPause> {
        const SCALE: u64 = 1_000;
        const OFFSET_MS: u64 = 2_000;
        const JITTER_MS: u32 = 1_000;

        if self.pause == Span::ZERO {
            return Vec::new();
        }
        let mut random = seed.small_stream(RngPurpose::TestCase, 0, 0);
        let interval_ms = PAUSE_RUN_DURATION.as_millis() / MASTERS.len() as u64;

        let mut pauses = Vec::new();
        for (port, turn) in MASTERS.into_iter().zip(0_u64..) {
            let at = turn * interval_ms + OFFSET_MS + u64::from(random.below(JITTER_MS));
            // Squaring makes short pauses common and long ones rare, as on real machines.
            let permille = 1 + u64::from(random.below(SCALE as u32));
            let length_ms = (self.pause.as_millis() * permille * permille).div_ceil(SCALE * SCALE);
            pauses.push(ScheduledPause {
                at: Span::millis(at),
                port,
                length: Span::millis(length_ms),
            });
        }
        pauses
    }

    /// Returns the scenario file of a run.
    pub(crate) fn scenario(&self, run: TradeoffRun, seed: Seed) -> String {
        let (title, network, steps) = match run {
            TradeoffRun::Crash => ("A master crashes", String::new(), self.crash_steps()),
            TradeoffRun::Pauses => {
                let highest = human_readable(Span::millis(1) + self.jitter);
                let network = format!("[network]\nlatency = \"200us..{highest}\"\n\n");
                ("No master crashes", network, self.pause_steps(seed))
            }
        };
        let version = self.version.map(|name| format!("version = \"{name}\"\n"));
        let steps: String = steps.iter().map(|step| format!("  \"{step}\",\n")).collect();
        format!(
            "title = \"{title}, with a node timeout of {}\"\nseed = {}\n\n\
             [config]\ncluster-node-timeout = {}\n\n{network}\
             [cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n{}\n\
             [script]\nsteps = [\n{steps}]\n",
            human_readable(self.timeout),
            seed.0,
            self.timeout.as_millis(),
            version.unwrap_or_default(),
        )
    }

    /// The first wait randomises the phase of the pings. The jitter starts only with the crash,
    /// because it could otherwise get the master marked as FAIL while it is still running.
    fn crash_steps(&self) -> Vec<String> {
        let mut steps = vec!["wait 5s..6s".to_owned(), "kill 7000".to_owned()];
        if self.jitter > Span::ZERO {
            steps.extend(SURVIVORS.map(|from| {
                let others: Vec<&str> = SURVIVORS.into_iter().filter(|to| *to != from).collect();
                format!("delay {from} -> {} 0ms..{}", others.join(" "), human_readable(self.jitter))
            }));
        }
        steps.push(format!("wait until 7003 is master within {}", human_readable(FAILOVER_LIMIT)));
        steps
    }

    fn pause_steps(&self, seed: Seed) -> Vec<String> {
        let mut steps = Vec::new();
        for ScheduledPause { at, port, length } in self.pauses(seed) {
            steps.push(format!(
                "after {} pause {port} for {}",
                human_readable(at),
                human_readable(length)
            ));
        }
        steps.push(format!("wait {}", human_readable(PAUSE_RUN_DURATION)));
        steps
    }
}
