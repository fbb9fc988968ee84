//! Generates scripts as lists of actions, which `paste` can then write in many ways.

use std::collections::BTreeSet;

use sim_scenario::step::{CliRunMode, Command, Step};

use super::setup::{MEMBERS, NODE_TIMEOUT_MS, PASSWORD, Setup};
use super::{Random, load, paste};
use crate::support::fault_steps::{FAULTS, RandomFaults};

pub enum Action {
    /// A step that has no pasted form.
    Step(String),
    /// Redis commands for one node. Only the last one may have a key, because a redirection moves a
    /// session to another node.
    Commands {
        node: usize,
        commands: Vec<String>,
    },
    /// `redis-cli --cluster`, which may run in the container of `node`.
    Manager {
        node: usize,
        arguments: String,
        /// Whether `expect output` follows.
        is_checked: bool,
    },
    /// `start`, `stop`, `kill`, `restart`, `pause`, `resume` or `log`.
    Process {
        verb: &'static str,
        node: usize,
    },
    /// Deletes one pod, or replaces all of them.
    Pods(Option<usize>),
    Sleep {
        millis: u32,
    },
    /// Actions on one line, after a prefix such as `after 1s`.
    Line {
        prefix: &'static str,
        actions: Vec<Action>,
    },
}

/// Steps that leave every node running, separated by `; `. `<a>` and `<b>` are two members, and
/// `<at>` is the address of `<a>`.
const NATIVE: &[&str] = &[
    "set colour red; expect get colour = red; cluster info",
    "send 2 times via <a> set k{n} v{n}; wait until via <b> get k1 = v1 within 5s",
    "listen on <a> subscribe news; send on <b> publish news hi; wait until listeners heard hi; \
     expect listeners heard hi",
    "let victim = any replica; pause {victim}; wait 400ms; resume {victim}; on <a> echo {victim.id}",
    "expect always <a> running or <a> stopped; note halfway; expect <b> running for 200ms",
    "in background: redis-cli --cluster check <at>; wait for redis-cli",
    "abort after 1: redis-cli --cluster info <at>",
    "after 10ms interactive: redis-cli --cluster reshard <at>; after 200ms > ^C; wait 300ms",
    "cat <a>/nodes.conf | grep myself; log <a> <b> | grep Ready; redis-server -v; mkdir backup",
    "stop <a>; wait 100ms; redis-server <a>/redis.conf",
    "upgrade <a> to <version>; configure <a> <b> hz 20; expect invariants hold",
    "repeat 2 times: isolate <a>, wait 600ms, heal",
    "on <a> <b> dbsize; dbsize on <b>",
];

/// Returns a random script, which is almost always valid.
pub fn script(setup: &Setup, random: &mut Random) -> Vec<Action> {
    let mut generator = Generator { setup, random, actions: Vec::new() };
    generator.form_cluster();
    for _ in 0..=generator.random.below(3) {
        generator.episode();
    }
    generator.ending();
    generator.actions
}

struct Generator<'a> {
    setup: &'a Setup,
    random: &'a mut Random,
    actions: Vec<Action>,
}

impl Generator<'_> {
    fn form_cluster(&mut self) {
        if !self.setup.is_formed {
            self.start(0..MEMBERS);
            let addresses: Vec<String> = (0..MEMBERS).map(|it| self.setup.address(it)).collect();
            self.manager(0, format!("create {} --cluster-replicas 1", addresses.join(" ")));
            self.settle();
        }
        if self.setup.spares == 0 {
            return;
        }

        self.start(MEMBERS..MEMBERS + 1);
        if self.random.one_in(2) {
            let [spare, member] = [MEMBERS, 0].map(|node| self.setup.address(node));
            self.manager(0, format!("add-node {spare} {member}"));
        } else {
            let address = self.setup.address(MEMBERS).replace(':', " ");
            self.commands(0, &[&format!("cluster meet {address}")]);
        }
        self.settle();
    }

    /// Starts nodes, unless that is left to `auto-wait`.
    fn start(&mut self, nodes: std::ops::Range<usize>) {
        if !self.setup.has_auto_wait || self.random.one_in(4) {
            let names: Vec<String> = nodes.map(|node| self.setup.name(node)).collect();
            self.step(&format!("start {}", names.join(" ")));
        }
    }

    /// Adds actions after which every member is running.
    fn episode(&mut self) {
        let node = self.random.below(MEMBERS);
        match self.random.below(12) {
            0..=2 => self.query(node),
            3 | 4 => self.outage(node),
            5 => {
                let replica = MEMBERS / 2 + node / 2;
                self.commands(replica, &["cluster failover", "cluster myid"]);
                self.settle();
                self.commands(replica, &["role"]);
            }
            6 => {
                let verb = self.random.pick(&["restart", "restart", "log"]);
                self.actions.push(Action::Process { verb, node });
                self.settle();
            }
            7 | 8 => self.maintenance(node),
            9 => self.timed(node),
            _ => {
                let steps = self.random.pick(NATIVE);
                self.native(steps, node);
                self.settle();
            }
        }
    }

    fn query(&mut self, node: usize) {
        let mut commands = vec!["cluster myid"];
        for _ in 0..self.random.below(3) {
            commands.push(self.random.pick(&["ping", "role", "CLUSTER MYID"]));
        }
        if self.random.one_in(2) {
            commands.push(self.random.pick(&["set fruit apple", "get fruit"]));
        }
        self.commands(node, &commands);
    }

    fn outage(&mut self, node: usize) {
        let verb = self.random.pick(&["stop", "kill", "pause", "shutdown"]);
        if verb == "shutdown" {
            self.commands(node, &[verb]);
        } else {
            self.actions.push(Action::Process { verb, node });
        }

        // These waits end well before or well after a failover.
        match self.random.below(3) {
            0 => self.actions.push(Action::Sleep { millis: 400 }),
            1 => self.actions.push(Action::Sleep { millis: 5_000 }),
            _ => self.settle(),
        }
        let verb = if verb == "pause" { "resume" } else { "start" };
        self.actions.push(Action::Process { verb, node });
        self.settle();
        self.query(node);
    }

    fn maintenance(&mut self, node: usize) {
        let address = self.setup.address(node);
        let [from, to] = [0, 1].map(|master| format!("{{{}.id}}", self.setup.name(master)));
        let arguments = match self.random.below(5) {
            0 => format!("check {address}"),
            1 => format!("call {address} ping"),
            2 => {
                self.commands(0, &["cluster delslots 9"]);
                format!("fix {}", self.setup.address(0))
            }
            _ => format!(
                "reshard {address} --cluster-from {from} --cluster-to {to} --cluster-slots 1"
            ),
        };
        self.manager(node, arguments);
        self.settle();
    }

    fn timed(&mut self, node: usize) {
        let process = |verb| Action::Process { verb, node };
        let ping = Action::Commands { node, commands: vec!["ping".to_owned()] };
        let blink = vec![process("pause"), Action::Sleep { millis: 400 }, process("resume")];
        let (prefix, actions) = match self.random.below(4) {
            0 => ("after 100ms ", vec![ping]),
            1 => ("after 100ms ", vec![process("restart")]),
            2 => ("repeat 2 times: ", blink),
            _ => ("", blink),
        };
        self.actions.push(Action::Line { prefix, actions });
        self.actions.push(Action::Sleep { millis: 1_000 });
        self.settle();
    }

    /// Adds the steps after which nodes may be down, cut off or at other addresses.
    fn ending(&mut self) {
        let node = self.random.below(MEMBERS);
        match self.random.below(12) {
            0 | 1 => self.actions.push(Action::Pods(Some(node))),
            2 => self.actions.push(Action::Pods(None)),
            3 => self.native("after 100ms delete pod <a>; wait for pods", node),
            4 => self.step("ask"),
            // Workloads do not authenticate.
            5 if !self.setup.has_password => self.native(
                "start workload shop; wait 1s; stop workload shop; expect workload shop lost = 0",
                node,
            ),
            6..=8 => self.fault(),
            _ => {}
        }
    }

    fn fault(&mut self) {
        let mut faults = RandomFaults {
            masters: 3,
            replicas_each: 1,
            timeout_ms: NODE_TIMEOUT_MS,
            steps: Vec::new(),
        };
        faults.add(self.random.pick(FAULTS), &mut self.random.0);
        for mut line in faults.steps {
            for node in 0..MEMBERS {
                let port = 7000 + node;
                let name = self.setup.name(node);
                line = format!("{line} ")
                    .replace(&format!(" {port} "), &format!(" {name} "))
                    .replace(&format!("{{{port}."), &format!("{{{name}."));
            }
            self.step(line.trim_end());
        }
        self.actions.push(Action::Sleep { millis: 6_000 });
    }

    fn native(&mut self, steps: &str, node: usize) {
        if self.setup.has_password {
            self.step(&format!("export REDISCLI_AUTH={PASSWORD}"));
        }
        let steps = steps
            .replace("<a>", &self.setup.name(node))
            .replace("<b>", &self.setup.name((node + 1) % MEMBERS))
            .replace("<at>", &self.setup.address(node))
            .replace("<version>", self.setup.version);
        for line in steps.split("; ") {
            self.step(line);
        }
    }

    fn settle(&mut self) {
        if !self.setup.has_auto_wait {
            self.step("wait until cluster settles");
        }
    }

    fn step(&mut self, line: &str) {
        self.actions.push(Action::Step(line.to_owned()));
    }

    fn commands(&mut self, node: usize, commands: &[&str]) {
        let commands = commands.iter().map(|&command| command.to_owned()).collect();
        self.actions.push(Action::Commands { node, commands });
    }

    fn manager(&mut self, node: usize, arguments: String) {
        let is_checked = self.random.one_in(3);
        self.actions.push(Action::Manager { node, arguments, is_checked });
    }
}

/// The number of values that [`kind_of`] returns.
const KINDS: usize = 40;

/// Names the kind of a step. Each kind needs a place in the generator, and each fault in [`FAULTS`].
fn kind_of(step: &Step) -> &'static str {
    match step {
        Step::Command(Command::RedisCli(cli)) => match cli.mode {
            CliRunMode::Foreground => "redis-cli",
            CliRunMode::Aborted(_) => "abort",
            CliRunMode::Background => "in background",
            CliRunMode::Interactive => "interactive",
            CliRunMode::SameSideAsNode(_) => "beside",
            CliRunMode::Direct(_) => "direct command",
        },
        Step::Command(Command::Input(_)) => "delayed input",
        Step::Command(Command::Version) => "version",
        Step::Command(Command::Server(_)) => "redis-server",
        Step::Command(Command::Cat(_)) => "cat",
        Step::Command(Command::NoOp) => "no effect",
        Step::Command(Command::Password(_)) => "export",
        Step::Command(Command::PipedLogs(..)) => "piped logs",
        Step::Process(..) => "process",
        Step::RestartAt(..) => "restart at",
        Step::Pods(_) => "pods",
        Step::WaitForPods => "wait for pods",
        Step::Faults(_) => "fault",
        Step::Pattern(_) => "pattern",
        Step::Wait(_) => "wait",
        Step::WaitUntil(..) => "wait until",
        Step::WaitForCli(_) => "wait for redis-cli",
        Step::Expect(_) => "expect",
        Step::ExpectAlways(_) => "expect always",
        Step::Send(_) => "send",
        Step::ExpectReply(_) => "expect reply",
        Step::WaitReply(..) => "wait for reply",
        Step::Subscribe(_) => "listen",
        Step::ExpectMessage(_) => "expect heard",
        Step::WaitMessage(..) => "wait until heard",
        Step::StartWorkload(_) => "start workload",
        Step::StopWorkload(_) => "stop workload",
        Step::ExpectWorkload(..) => "expect workload",
        Step::ExpectInvariants(_) => "expect invariants",
        Step::Upgrade(..) => "upgrade",
        Step::Configure(..) => "configure",
        Step::Let(..) => "let",
        Step::Log(_) => "log",
        Step::Note(_) => "note",
        Step::AskQuestion => "ask",
    }
}

#[test]
#[ignore = "slow"]
fn every_kind_of_step_is_generated() {
    let mut kinds = BTreeSet::new();
    for seed in 0..1_000 {
        let mut random = Random::new(seed);
        let setup = Setup::random(&mut random);
        let lines = paste::texts(&paste::random_script(&setup, &mut random).concat());
        let Ok(plan) = load(&setup.scenario(&lines)) else { continue };
        kinds.extend(plan.steps.iter().map(|planned| kind_of(&planned.step)));
        if kinds.len() == KINDS {
            break;
        }
    }
    assert_eq!(kinds.len(), KINDS, "{kinds:?}");
}
