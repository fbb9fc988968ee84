//! Generates the attempts at a task.

use crate::support::size::{extended, scaled};
use crate::teaching::goals::tasks::Task;

/// Steps in chronological order, each with its time in milliseconds.
#[derive(Debug, Clone, Default)]
pub struct Attempt(pub Vec<(u64, String)>);

impl Attempt {
    /// Parses text such as `5 kill 7000; 5.5 start 7000`, whose times are in seconds.
    pub fn parse(text: &str) -> Attempt {
        let steps = text.split("; ").filter_map(|step| step.split_once(' '));
        let millis = |seconds: &str| (seconds.parse::<f64>().unwrap() * 1000.0).round() as u64;
        Attempt(steps.map(|(at, step)| (millis(at), step.to_owned())).collect())
    }

    /// Returns a challenge's scenario with these steps, timed from the start of its script.
    pub fn insert_into(&self, scenario: &str) -> String {
        let steps = self.0.iter().map(|(at, step)| format!("  \"after {at}ms {step}\",\n"));
        scenario.replacen("steps = [\n", &format!("steps = [\n{}", steps.collect::<String>()), 1)
    }

    /// Returns a lesson's scenario with these steps, timed from its question.
    pub fn append_to(&self, scenario: &str) -> String {
        let mut steps = String::new();
        for (at, step) in &self.0 {
            steps += &format!("\"after {}ms {step}\", ", at + 1);
        }
        let last = self.0.last().map_or(0, |(at, _)| *at);
        scenario.replace("\"wait 1m\"", &format!("{steps}\"wait {}ms\"", last + 60_001))
    }

    /// Returns the operands of the steps that start with `verb`.
    pub fn operands(&self, verb: &str) -> Vec<&str> {
        let rests =
            self.0.iter().filter_map(|(_, step)| step.strip_prefix(verb)?.strip_prefix(' '));
        rests.flat_map(|rest| rest.split(' ')).collect()
    }

    pub fn mentions(&self, text: &str) -> bool {
        self.0.iter().any(|(_, step)| step.contains(text))
    }

    /// Returns the distinct nodes that the steps kill, in ascending order.
    pub fn killed(&self) -> Vec<&str> {
        let mut nodes = [self.operands("kill"), self.operands("power-off")].concat();
        for (_, step) in self.0.iter().filter(|(_, step)| step.ends_with("debug segfault")) {
            nodes.extend(step.split(' ').nth(1));
        }
        if nodes.contains(&"m2") {
            nodes.extend(["7001", "7003"]);
        }
        nodes.retain(|node| node.starts_with("70"));
        nodes.sort_unstable();
        nodes.dedup();
        nodes
    }
}

/// Expands each `N` in a pattern to every node, without naming the same node twice in a fault.
fn expand(pattern: &str, nodes: &[String]) -> Vec<String> {
    let Some((before, after)) = pattern.split_once('N') else { return vec![pattern.to_owned()] };
    let is_new = |node: &&String| pattern.starts_with("redis-cli") || !before.contains(*node);
    let others = nodes.iter().filter(is_new);
    others.flat_map(|node| expand(&format!("{before}{node}{after}"), nodes)).collect()
}

/// Returns the known attempts, all those of up to two actions, and random longer ones. Without
/// `LARGE_SAMPLES`, it returns the known ones and a sample of the others.
pub fn attempts(task: &Task) -> Vec<Attempt> {
    let nodes = task.nodes();
    let mut actions: Vec<String> = task.actions.iter().flat_map(|it| expand(it, &nodes)).collect();
    // The order of the nodes does not matter in a symmetric fault.
    actions.retain(|action| {
        let is_symmetric = action.contains("<->") || action.starts_with("partition");
        !is_symmetric || action.split(' ').filter(|word| word.starts_with("70")).is_sorted()
    });
    let known: Vec<Attempt> = task.known.iter().map(|text| Attempt::parse(text)).collect();
    let start = if task.is_lesson() { 0 } else { 5_000 };

    let mut state = 1_u64;
    let mut random = |bound: usize| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % bound
    };
    let gaps = [10, 500, 2_000, 10_000];

    let mut short = Vec::new();
    for first in &actions {
        short.push(Attempt(vec![(start, first.clone())]));
        for second in &actions {
            let at = start + gaps[random(gaps.len())];
            short.push(Attempt(vec![(start, first.clone()), (at, second.clone())]));
        }
    }

    // Random steps rarely win, so every other long attempt adds them to a known one.
    let mut long = Vec::new();
    for index in 0..extended(scaled(1, 4), 100) {
        let mut steps =
            if index % 2 == 0 { known[random(known.len())].0.clone() } else { Vec::new() };
        let length = (steps.len() + 1).max(3) + random(2);
        let mut at = start;
        while steps.len() < length {
            at += gaps[random(gaps.len())] + 1;
            steps.push((at, actions[random(actions.len())].clone()));
        }
        steps.sort_by_key(|(at, _)| *at);
        long.push(Attempt(steps));
    }

    let short = match extended(Some(scaled(1, 8)), None) {
        Some(count) => (0..count).map(|_| short[random(short.len())].clone()).collect(),
        None => short,
    };
    [vec![Attempt::default()], known, short, long].concat()
}
