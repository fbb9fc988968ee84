//! Times each command and each request of the playground beside a plain run of the same scenario.
//!
//! ```text
//! cargo bench --bench commands [-- NAME...]
//! ```
//!
//! The first column uses a small scenario. The next five scale one of its dimensions by ten, and
//! the others add something ordinary that could switch off a fast path.
//! A cell shows the time in plain runs, and in brackets the growth over the small scenario.
//! An argument selects the tasks whose names contain it. `SIM_VERSION` selects the simulated version,
//! and `SIM_BINARY` another build for the commands. `sim verify` is timed if `REAL_SERVER` names a
//! `redis-server`. `sim serve` needs the ports from 6999 to 7119.

use std::error::Error;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use redis_cluster_sim::internal::handle_request;
use serde_json::{Value, json};
use sim_runner::Stopwatch;
use tempfile::TempDir;

/// The same allocator as the `sim` executable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type BenchResult<T> = Result<T, Box<dyn Error>>;

/// A task and the plain run take turns for this long, and the best time of each counts.
const TIME_PER_TASK: Duration = Duration::from_secs(2);
const REPETITIONS_MAX: usize = 7;
/// The virtual seconds from one fault to the next.
const FAULT_INTERVAL: u32 = 12;
/// In a larger cluster, the playground only requests the messages of the selected node.
const DART_NODES_MAX: u32 = 12;

#[derive(Clone, Copy)]
struct Size {
    nodes: u32,
    seconds: u32,
    keys: u32,
    steps: u32,
    faults: u32,
    /// Further lines of the scenario.
    settings: &'static str,
    /// Further steps before and after the faults.
    before: &'static [&'static str],
    after: &'static [&'static str],
}

const DATA: &str = "data = { size = '1gb', writes = '200kb' }";
const FAILOVER: &[&str] = &["redis-cli -p 7007 cluster failover", "wait until 7007 is master"];
const RESHARD: &[&str] = &["redis-cli --cluster reshard 127.0.0.1:7001 --cluster-from {7001.id} \
                            --cluster-to {7003.id} --cluster-slots 100 --cluster-yes"];
const INFO_WAIT: &[&str] = &["wait until 7000 info master_link_status = up within 5m"];
const LATE_START: &[&str] = &["kill 7010", "wait 40s", "start 7010"];

const SMALL: Size = Size {
    nodes: 12,
    seconds: 150,
    keys: 1_000,
    steps: 100,
    faults: 1,
    settings: "",
    before: &[],
    after: &[],
};
const SIZES: [(&str, Size); 11] = [
    ("small", SMALL),
    ("nodes", Size { nodes: 10 * SMALL.nodes, ..SMALL }),
    ("time", Size { seconds: 10 * SMALL.seconds, ..SMALL }),
    ("keys", Size { keys: 10 * SMALL.keys, ..SMALL }),
    ("steps", Size { steps: 10 * SMALL.steps, ..SMALL }),
    ("faults", Size { faults: 10 * SMALL.faults, ..SMALL }),
    ("size", Size { settings: DATA, ..SMALL }),
    ("failover", Size { before: FAILOVER, ..SMALL }),
    ("reshard", Size { before: RESHARD, ..SMALL }),
    ("INFO", Size { settings: DATA, after: INFO_WAIT, ..SMALL }),
    ("start", Size { after: LATE_START, ..SMALL }),
];

/// Most failovers break this promise.
const PROMISE: &str = "'expect workload w longest-outage-ms < 1000'";
const PLAIN_RUN: &str = "run a.toml";

/// The commands that read a scenario, its listing or its logs.
const COMMANDS: [&str; 18] = [
    "run a.toml --format json",
    "run failing.toml",
    "test a.toml",
    "check a.toml",
    "timeline a.toml",
    "why a.toml",
    "why a.toml 'why did 7000 fail?'",
    "watch a.toml --at end",
    "page a.toml -o a.html",
    "graph a.toml",
    "sweep a.toml --seeds 1..5 -j1",
    "fuzz a.toml --seeds 1..5 -j1",
    "fuzz promise.toml --seeds 1..5 -j1",
    "fuzz a.toml --survive=zone --runs 1 -j1",
    "whatif nodes.txt 'kill 7001' --runs 5 -j1",
    "diagnose nodes.txt",
    "diagnose all.log",
    "serve a.toml -- true",
];

/// The commands whose input is built in.
const FIXED_COMMANDS: [&str; 10] = [
    "lesson 1",
    "challenge 1 'kill 7000'",
    "tradeoff -j1",
    "new -",
    "examples",
    "help steps",
    "man fuzzing",
    "versions",
    "schema",
    "completions bash",
];

const REQUESTS: [&str; 7] = ["run", "messages", "causes", "act", "interpret", "go-on", "set"];

/// A directory with the files of one size.
struct Inputs {
    directory: TempDir,
    scenario: String,
    size: Size,
}

/// The best wall-clock times of a task and of the plain run, in seconds.
struct Timing {
    task: f64,
    plain: f64,
}

impl Size {
    /// Returns a scenario that writes keys, reads them, restarts masters, and ends with `last_steps`.
    fn scenario(self, last_steps: &str) -> String {
        let Size { nodes, seconds, keys, steps, faults, settings, before, after } = self;
        let masters = nodes / 2;
        let version = env::var_os("SIM_VERSION").unwrap_or_else(|| "redis-8.2".into());
        let version = version.display();

        let mut lines = vec![format!("{{ repeat = {keys}, steps = ['set key:{{round}} v'] }}")];
        lines.extend((0..steps).map(|step| format!("'get key:{}'", 1 + step % keys)));
        lines.extend(before.iter().map(|step| format!("'{step}'")));
        for fault in 0..faults {
            lines.push(format!("'kill {} for 9s'", 7000 + fault % nodes));
            lines.push(format!("'wait {FAULT_INTERVAL}s'"));
        }
        lines.extend(after.iter().map(|step| format!("'{step}'")));
        lines.push(format!("'wait {}s'", seconds - faults * FAULT_INTERVAL));
        lines.push(last_steps.to_owned());

        format!(
            "cluster = {{ masters = {masters}, replicas-per-master = 1, formed = true, \
             version = '{version}', zones = ['a', 'b', 'c'] }}\n\
             config = {{ cluster-node-timeout = 5000, appendonly = true }}\n\
             {settings}\n\
             script.steps = [\n{}\n]\n",
            lines.join(",\n")
        )
    }
}

impl Inputs {
    fn create(size: Size) -> BenchResult<Inputs> {
        let directory = TempDir::new()?;
        let path = directory.path();
        let scenario = size.scenario("'cluster info'");
        fs::write(path.join("a.toml"), &scenario)?;
        fs::write(path.join("failing.toml"), size.scenario("'expect 7000 is master'"))?;
        // Without faults of its own, the whole script is the setup of each test case.
        let promise = Size { faults: 0, after: &[], ..size }.scenario(PROMISE);
        fs::write(path.join("promise.toml"), promise + "workload = [{ name = 'w' }]")?;
        sim(path, "test a.toml --update")?;
        fs::write(path.join("all.log"), sim(path, "run a.toml --log all")?)?;

        // The listing shows a master that has failed and has not been replaced.
        let outage = "'on all config set cluster-replica-no-failover yes', 'kill 7002', 'wait 20s'";
        fs::write(path.join("outage.toml"), size.scenario(&format!("{outage}, 'cluster nodes'")))?;
        let transcript = sim(path, "run outage.toml")?;
        let listing = transcript.lines().filter(|line| line.contains("connected"));
        fs::write(path.join("nodes.txt"), Vec::from_iter(listing).join("\n"))?;
        Ok(Inputs { directory, scenario, size })
    }

    fn request(&self, ask: &str) -> Value {
        let text = &self.scenario;
        let end = u64::from(self.size.seconds) * 1_000_000;
        match ask {
            "run" => json!({ "ask": ask, "name": "a.toml", "text": text }),
            "messages" => {
                let node = (self.size.nodes > DART_NODES_MAX).then_some(0);
                json!({ "ask": ask, "text": text, "at": end, "node": node })
            }
            "causes" => json!({ "ask": ask, "text": text, "at": end, "effect": 1 }),
            "act" => {
                json!({ "ask": ask, "text": text, "at": end, "step": "kill 7001", "lasts": end })
            }
            "interpret" => json!({ "ask": ask, "text": text, "line": "get key:1" }),
            "set" => json!({ "ask": ask, "text": text, "key": "seed", "value": "2" }),
            _ => json!({ "ask": ask, "text": text }),
        }
    }

    fn time_command(&self, command: &str) -> BenchResult<Timing> {
        self.time(|| sim(self.directory.path(), command).map(drop))
    }

    fn time_request(&self, ask: &str) -> BenchResult<Timing> {
        let request = self.request(ask).to_string();
        self.time(|| {
            let reply = handle_request(request.as_bytes());
            if reply.starts_with(br#"{"mistakes""#) {
                return Err(String::from_utf8_lossy(&reply).into());
            }
            Ok(())
        })
    }

    /// Alternates between the plain run and `task`, so that a busy machine slows down both.
    fn time(&self, task: impl Fn() -> BenchResult<()>) -> BenchResult<Timing> {
        let plain_run = || sim(self.directory.path(), PLAIN_RUN).map(drop);
        let watch = Stopwatch::start();
        let mut best = Timing { task: f64::INFINITY, plain: seconds(plain_run)? };
        for _ in 0..REPETITIONS_MAX {
            best.task = best.task.min(seconds(&task)?);
            best.plain = best.plain.min(seconds(plain_run)?);
            if watch.elapsed() > TIME_PER_TASK {
                break;
            }
        }
        Ok(best)
    }
}

/// Runs a command and returns its output. A verdict such as a failed step is no error.
fn sim(directory: &Path, command: &str) -> BenchResult<String> {
    let args = shlex::split(command).ok_or("unbalanced quotes")?;
    let program = env::var_os("SIM_BINARY").unwrap_or_else(|| env!("CARGO_BIN_EXE_sim").into());
    let mut sim = Command::new(program);
    let output = sim.args(args).current_dir(directory).stdin(Stdio::null()).output()?;
    if !matches!(output.status.code(), Some(0 | 1 | 4)) {
        return Err(format!("sim {command}: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

fn seconds(task: impl Fn() -> BenchResult<()>) -> BenchResult<f64> {
    let watch = Stopwatch::start();
    task()?;
    Ok(watch.elapsed().as_secs_f64())
}

fn print_row(name: &str, cells: impl Iterator<Item = String>) {
    let cells = String::from_iter(cells.map(|cell| format!("{cell:>14}")));
    println!("{name:<44.44}{cells}");
}

/// Prints the time of a task for each size, in plain runs and relative to the first size.
fn print_ratios(name: &str, timings: &[Timing]) {
    let cell = |Timing { task, plain }: &Timing| {
        format!("{:.1} ({:.1})", task / plain, task / timings[0].task)
    };
    print_row(name, timings.iter().map(cell));
}

fn main() -> BenchResult<()> {
    let filters = Vec::from_iter(env::args().skip(1).filter(|arg| !arg.starts_with("--")));
    let is_selected =
        |name: &str| filters.is_empty() || filters.iter().any(|filter| name.contains(filter));
    let inputs =
        SIZES.iter().map(|&(_, size)| Inputs::create(size)).collect::<BenchResult<Vec<_>>>()?;
    let time_all = |time: &dyn Fn(&Inputs) -> BenchResult<Timing>| {
        inputs.iter().map(time).collect::<BenchResult<Vec<Timing>>>()
    };

    // The ratios of the plain run to itself show the noise.
    let plain = time_all(&|inputs| inputs.time_command(PLAIN_RUN))?;
    print_row("", SIZES.iter().map(|(name, _)| name.to_string()));
    print_row("plain run, in ms", plain.iter().map(|timing| format!("{:.0}", 1e3 * timing.plain)));
    print_ratios(PLAIN_RUN, &plain);

    for command in COMMANDS.into_iter().filter(|command| is_selected(command)) {
        print_ratios(command, &time_all(&|inputs| inputs.time_command(command))?);
    }
    for ask in REQUESTS {
        let name = format!("playground: {ask}");
        if is_selected(&name) {
            print_ratios(&name, &time_all(&|inputs| inputs.time_request(ask))?);
        }
    }
    for command in FIXED_COMMANDS.into_iter().filter(|command| is_selected(command)) {
        print_ratios(command, &[inputs[0].time_command(command)?]);
    }

    // Real servers take most of this time, and many minutes with the larger scenarios.
    let verify = "verify a.toml --runs 1 -j1";
    if let Some(server) = env::var_os("REAL_SERVER").filter(|_| is_selected(verify)) {
        let server = server.to_string_lossy();
        let command = format!("{verify} --server {}", shlex::try_quote(&server)?);
        print_ratios(verify, &[inputs[0].time_command(&command)?]);
    }
    Ok(())
}
