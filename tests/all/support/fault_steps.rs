//! Random scenarios that draw from every fault step of `sim help steps`.

use std::collections::BTreeSet;

use sim_core::{RngPurpose, Seed, SmallRngStream};
use sim_engine::Fault;
use sim_scenario::step::{Pattern, ProcessAction, Step};

/// Steps are separated by `; `. `N` and `M` are two nodes, `R` is a replica if there is one, and `P`
/// is its master. `D` is a duration around the node timeout, and `[…]` is present half of the time.
pub const FAULTS: &[&str] = &[
    "kill N[ for D]",
    "stop N[ for D]",
    "segfault N[ for D]",
    "power-off N[ for D]",
    "reboot N for D",
    "restart N",
    "restart N at 10.0.0.9",
    "pause N[ for D]",
    "pause N; wait D; resume N",
    "after D kill N",
    "slow disk N 500ms[ for D]",
    "kill N; lose disk N; start N",
    "kill N; lose nodes.conf N; start N",
    "kill N; tear nodes.conf N",
    "snapshot N; kill M; wait D; kill N; restore N; start N",
    "kill N; move N to 10.0.0.8; start N",
    "delete pod N",
    "rolling restart",
    "partition N M | rest[ for D]",
    "isolate N[ for D]",
    "isolate N; wait D; heal",
    "cut N <-> M[ for D]",
    "cut N -> M[ for D]",
    "cut N <-> M; wait D; heal N -> M",
    "cut clients <-> N for D",
    "delay N <-> M D[ for D]",
    "delay N -> M 50ms..300ms[ for D]",
    "drop 5% N <-> M[ for D]",
    "drop 50% N <-> M[ for D]",
    "clock N +D[ for D]",
    "clock N -D[ for D]",
    "clock N drift -50000ppm",
    "flap N | rest every 400ms for 9s",
    "flap N <-> M every 700ms for 9s",
    "swizzle N M every D",
    "random partitions every 4s for 0s..4s until 30s",
    "crash N before fsync[ for D]",
    "crash N after vote[ for D]",
    "crash N before send; wait 1ms; disarm N",
    "drop 3 PONG N -> M",
    "drop 1 FAIL N -> M",
    "drop 1 AUTH-ACK N -> M",
    "hold PONG N -> M[ for D]",
    "hold PING N -> M; wait D; release N -> M",
    "hold REPLICATION P -> R[ for D]",
    "failover R",
    "failover R takeover",
    "on N cluster forget {M.id}",
];

/// The number of values that [`kind_of`] returns.
const KINDS: usize = 33;

/// A cluster of three to five masters, and the steps of zero to two faults.
pub struct RandomFaults {
    pub masters: u32,
    pub replicas_each: u32,
    pub timeout_ms: u32,
    pub steps: Vec<String>,
}

impl RandomFaults {
    pub fn of(seed: u64) -> RandomFaults {
        RandomFaults::starting_with(RandomFaults::first_fault(seed), seed)
    }

    /// Goes through the whole list in the order of the seeds, followed by none.
    pub fn first_fault(seed: u64) -> Option<&'static str> {
        FAULTS.get(seed as usize % (FAULTS.len() + 1)).copied()
    }

    /// `first` has the syntax of [`FAULTS`].
    pub fn starting_with(first: Option<&str>, seed: u64) -> RandomFaults {
        let mut random = Seed(seed).small_stream(RngPurpose::Fault, 0, 0);
        let mut case = RandomFaults {
            masters: pick(&mut random, &[3, 3, 4, 5]),
            replicas_each: pick(&mut random, &[0, 1, 1, 1, 2]),
            timeout_ms: pick(&mut random, &[1_000, 2_000, 5_000, 15_000]),
            steps: Vec::new(),
        };

        let Some(first) = first else { return case };
        case.add(first, &mut random);
        if random.below(3) > 0 {
            case.add("[wait D]", &mut random);
            case.add(pick(&mut random, FAULTS), &mut random);
        }
        case
    }

    /// Returns the text of a scenario that runs the faults, followed by `more_steps`.
    pub fn scenario(&self, seed: u64, version: &str, more_steps: &[String]) -> String {
        let RandomFaults { masters, replicas_each, timeout_ms, steps } = self;
        format!(
            "seed = {seed}\nlimit = '3h'\ntest.stable = true\n\
             cluster = {{ masters = {masters}, replicas-per-master = {replicas_each}, formed = true, \
             version = '{version}' }}\nconfig.cluster-node-timeout = {timeout_ms}\n\
             script.strict = false\nscript.steps = {:?}",
            [steps, more_steps].concat()
        )
    }

    /// Appends the steps of `template`, which has the syntax of [`FAULTS`].
    pub fn add(&mut self, template: &str, random: &mut SmallRngStream) {
        let nodes = self.masters * (1 + self.replicas_each);
        let one = random.below(nodes);
        let other = (one + 1 + random.below(nodes - 1)) % nodes;
        let master = random.below(self.masters);
        let replica = (master + self.masters.min(nodes - 1)) % nodes;

        let mut text = template.to_owned();
        if let Some((before, optional)) = template.strip_suffix(']').and_then(|t| t.split_once('['))
        {
            text =
                if random.below(2) == 0 { before.to_owned() } else { [before, optional].concat() };
        }

        for step in text.split("; ").filter(|step| !step.is_empty()) {
            let mut words = Vec::new();
            for word in step.split(' ') {
                let duration = self.timeout_ms * pick(random, &[3, 8, 12, 20, 50]) / 10;
                words.push(match word {
                    "N" => (7000 + one).to_string(),
                    "M" | "{M.id}" => word.replace('M', &(7000 + other).to_string()),
                    "P" => (7000 + master).to_string(),
                    "R" => (7000 + replica).to_string(),
                    "D" | "+D" | "-D" => word.replace('D', &format!("{duration}ms")),
                    _ => word.to_owned(),
                });
            }
            self.steps.push(words.join(" "));
        }
    }
}

pub fn pick<T: Copy>(random: &mut SmallRngStream, choices: &[T]) -> T {
    choices[random.below(choices.len() as u32) as usize]
}

/// Names the kind of a fault step. Each kind needs a place in [`FAULTS`].
fn kind_of(step: &Step) -> Option<&'static str> {
    Some(match step {
        Step::Process(action, _) => match action {
            ProcessAction::Start => "start",
            ProcessAction::Stop => "stop",
            ProcessAction::Kill => "kill",
            ProcessAction::Segfault => "segfault",
            ProcessAction::Restart => "restart",
            ProcessAction::Pause => "pause",
            ProcessAction::Resume => "resume",
            ProcessAction::PowerOff => "power-off",
            ProcessAction::Reboot => "reboot",
        },
        Step::Pattern(Pattern::Flap { .. }) => "flap",
        Step::Pattern(Pattern::FlapPaths { .. }) => "flap paths",
        Step::Pattern(Pattern::Swizzle { .. }) => "swizzle",
        Step::Pattern(Pattern::Random(_)) => "random partitions",
        Step::RestartAt(..) => "restart at",
        Step::Pods(_) => "pods",
        Step::Faults(faults) => match faults.first()? {
            Fault::Arm(..) => "crash point",
            Fault::Disarm(_) => "disarm",
            Fault::ClockJump(..) => "clock jump",
            Fault::Drift(..) => "drift",
            Fault::Partition(_) => "partition",
            Fault::Cut(_) => "cut",
            Fault::Mend(_) => "heal paths",
            Fault::Heal => "heal",
            Fault::Delay(..) => "delay",
            Fault::Loss(..) => "loss",
            Fault::Trap(..) => "drop or hold",
            Fault::Release(..) => "release",
            Fault::SlowDisk(..) => "slow disk",
            Fault::LoseConfig(_) | Fault::TearConfig(_) => "damage nodes.conf",
            Fault::Snapshot(_) => "snapshot",
            Fault::Restore(_) => "restore",
            Fault::LoseDisk(_) => "lose disk",
            Fault::Move(..) => "move",
            // These are process steps, or exist only in the library.
            Fault::Start(_)
            | Fault::Kill(_)
            | Fault::Crash(_)
            | Fault::Terminate(_)
            | Fault::Pause(_)
            | Fault::Resume(_)
            | Fault::PowerOff(_)
            | Fault::Clock(..) => return None,
        },
        _ => return None,
    })
}

#[test]
fn every_kind_of_fault_is_drawn() {
    let mut kinds = BTreeSet::new();
    for seed in 0..3 * FAULTS.len() as u64 {
        let text = RandomFaults::of(seed).scenario(seed, "6.2.3", &["wait 1s".to_owned()]);
        let Ok(plan) = sim_scenario::load("a.toml", text.as_bytes(), &[]) else { continue };
        kinds.extend(plan.steps.iter().filter_map(|planned| kind_of(&planned.step)));
    }
    assert_eq!(kinds.len(), KINDS, "{kinds:?}");
}
