//! Runs an attempt with `sim run`, and reads the replies and logs that it prints.

use std::io::Write as _;
use std::process::Stdio;

use crate::support::process::sim_command;
use crate::teaching::goals::tasks::Task;

/// A key in the slots of each of three masters: 3300, 7365 and 15495.
pub const KEYS: [&str; 3] = ["b", "c", "a"];

pub struct Transcript {
    scenario: String,
    task: &'static Task,
    printed: String,
}

impl Transcript {
    /// Runs the scenario followed by the task's probes. Returns `None` if a step of it fails.
    pub fn of(scenario: &str, task: &'static Task) -> Option<Transcript> {
        let mut probes = String::new();
        let mut add = |step: &str| probes += &format!("\"note <{step}>\", \"{step}\",\n");
        add("note end");
        for probe in task.probes {
            if probe.contains("NODE") {
                task.nodes().iter().for_each(|node| add(&probe.replace("NODE", node)));
            } else {
                add(probe);
            }
        }
        let end = scenario.rfind(']').unwrap();
        let text = format!("{}{probes}]\n", &scenario[..end]);

        let mut command = sim_command();
        command.args(["run", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        let is_impossible = ["cannot apply this fault", "this step has no effect"]
            .iter()
            .any(|message| error.contains(message));
        assert!(output.status.code() != Some(2) || is_impossible, "{error}");

        let has_ended = printed.contains("<note end>");
        assert!(output.status.success() || !has_ended, "a probe failed: {text}\n{error}");
        has_ended.then(|| Transcript { scenario: scenario.to_owned(), task, printed })
    }

    /// Runs a challenge again, but only for `millis`, so that the probes show that moment.
    pub fn until(&self, millis: u64) -> Transcript {
        let is_later = |line: &&str| {
            let time = line.strip_prefix("  \"after ").and_then(|rest| rest.split_once("ms "));
            time.is_some_and(|(time, _)| time.parse::<u64>().unwrap() >= millis)
        };
        let (start, _) = self.scenario.rsplit_once("\"wait ").unwrap();
        let lines: Vec<&str> = start.lines().filter(|line| !is_later(line)).collect();
        let scenario = format!("{}\"wait {millis}ms\",\n]\n", lines.join("\n"));
        Transcript::of(&scenario, self.task).expect("the whole run has succeeded")
    }

    /// Returns the output of a probe.
    pub fn output(&self, probe: &str) -> &str {
        let (_, rest) =
            self.printed.split_once(&format!("<{probe}>\n")).expect("the probe has run");
        rest.split("# <").next().unwrap()
    }

    pub fn log(&self, node: &str) -> &str {
        self.output(&format!("log {node} | grep -v WARNING"))
    }

    /// Returns the reply of a node to GET.
    pub fn get(&self, node: &str, key: &str) -> &str {
        self.output(&format!("redis-cli -p {node} get {key}"))
    }

    pub fn serves(&self, node: &str, key: &str) -> bool {
        let reply = self.get(node, key);
        reply.contains("(nil)") || reply.contains('"')
    }

    /// Returns the words of a node's reply to ROLE, or of the error if it is down.
    pub fn role(&self, node: &str) -> Vec<&str> {
        let reply = self.output(&format!("redis-cli -p {node} role"));
        reply.lines().skip(1).filter_map(|line| line.split(' ').next_back()).collect()
    }

    /// Returns the master of a running replica.
    pub fn master_of(&self, node: &str) -> Option<&str> {
        let role = self.role(node);
        (role.first() == Some(&"\"slave\"")).then(|| role[2])
    }
}
