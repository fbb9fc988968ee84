//! Runs a plan, and keeps the results that depend neither on the format of replies nor on times.

use std::ops::ControlFlow;

use sim_core::Seed;
use sim_engine::{NodeNo, ProcessStatus};
use sim_runner::{Ending, Options, Record, RecordEvent, Sink};
use sim_scenario::diagnostic::render;
use sim_scenario::plan::Plan;

use super::{Case, Exception, Verdict, inapplicable, require_equal, violation};

/// The first words of the replies that are compared, besides node IDs.
const REPLIES: &str =
    "OK PONG apple master slave ERR MOVED NOAUTH CLUSTERDOWN [OK] [ERR] Could Error: Unrecognized";

pub struct Outcome {
    /// The rendered error that ended the run.
    failure: Option<String>,
    ending: Ending,
    /// The output of all programs.
    pub output: String,
    running: Vec<NodeNo>,
    pub fingerprint: u64,
}

struct Terminal(String);

impl Sink for Terminal {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Output(_, _, text) => self.0.push_str(text),
            // The echo of the input or of a step ends the line of a prompt.
            RecordEvent::Typed(_) | RecordEvent::Command(_) | RecordEvent::Step(..)
                if !self.0.ends_with('\n') =>
            {
                self.0.push('\n');
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl Outcome {
    pub fn of(plan: &Plan, seed: Seed) -> Outcome {
        let mut terminal = Terminal("\n".to_owned());
        let options = Options { seed: Some(seed), ..Options::default() };
        let finished = sim_runner::run(plan, &options, &mut terminal);
        let is_running = |&node: &NodeNo| finished.world.status(node) != ProcessStatus::Down;
        Outcome {
            failure: finished.summary.failure.as_ref().map(|error| render(&plan.source, error)),
            ending: finished.summary.ending,
            output: terminal.0,
            running: plan.roster.all().filter(is_running).collect(),
            fingerprint: finished.summary.fingerprint,
        }
    }

    /// Runs the original of a case, which has to pass for a law to apply.
    pub fn of_original(plan: &Plan, seed: Seed) -> Result<Outcome, Exception> {
        let outcome = Outcome::of(plan, seed);
        match &outcome.failure {
            Some(error) => Err(inapplicable(error)),
            None => Ok(outcome),
        }
    }

    pub fn require_success(&self) -> Verdict {
        match &self.failure {
            Some(error) => {
                Err(violation(&format!("the run ends as {:?}", self.ending), error.clone()))
            }
            None => Ok(()),
        }
    }

    pub fn replies(&self) -> Vec<&str> {
        let mut replies = Vec::new();
        for line in self.output.lines() {
            let reply = line.trim_start_matches("1) ").trim_start_matches("(error) ");
            let reply = reply.trim().trim_matches('"');
            let first_word = reply.split(' ').next().unwrap_or_default();
            if reply.len() == 40 && reply.bytes().all(|byte| byte.is_ascii_hexdigit()) {
                replies.push(reply);
            } else if REPLIES.split(' ').any(|known| known == first_word) {
                replies.push(first_word);
            }
        }
        replies
    }
}

/// Requires that both scenarios pass, with the same replies and the same nodes left running.
pub fn require_same_outcome(case: &Case) -> Verdict {
    let original = case.original_plan()?;
    let variant = case.variant_plan()?;
    on_some_seed(original.header.seed, |seed| {
        let expected = Outcome::of_original(&original, seed)?;
        let actual = Outcome::of(&variant, seed);
        actual.require_success()?;
        require_equal("the replies differ", &expected.replies(), &actual.replies())?;
        require_equal("other nodes are left running", &expected.running, &actual.running)
    })
}

/// Accepts a violation only if other seeds have one too. Equivalent scripts can take different
/// times, and so meet different random delays.
pub fn on_some_seed(Seed(first): Seed, law: impl Fn(Seed) -> Verdict) -> Verdict {
    let verdict = law(Seed(first));
    if !matches!(verdict, Err(Exception::Violation { .. })) {
        return verdict;
    }
    for seed in first + 1..first + 4 {
        if law(Seed(seed)).is_ok() {
            return Ok(());
        }
    }
    verdict
}
