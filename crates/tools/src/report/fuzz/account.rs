//! What happens in a plan that breaks an invariant, and why, in words.

use std::io::{self, Write};

use crate::fuzz::Signature;
use sim_runner::report::timeline::TimelineReport;
use sim_runner::report::why::WhyReport;
use sim_runner::runner::Options;
use sim_runner::runner::record::Silence;
use sim_runner::story::{Story, Timeline, why};
use sim_scenario::plan::Plan;

/// What happens in a plan, and why it breaks something.
#[derive(Debug, Default)]
pub(super) struct Account {
    /// The answer of `sim why`, if the plan does break that.
    pub(super) why: String,
    /// The time line of `sim timeline`.
    pub(super) timeline: String,
}

impl Account {
    pub(super) fn of(plan: &Plan, broken: &Signature) -> Account {
        let options =
            Options { judged: true, without_logs: true, ends_at_rest: true, ..Options::default() };
        let story = Story::of(plan, &options, &mut Silence);
        let breach = story.breaches.iter().find(|breach| Signature::of(breach) == *broken);
        let why = breach.map(|breach| {
            let question = &format!("broken {}", breach.invariant);
            let answer = &why::of_breach(&story, breach);
            plain(|out| WhyReport { question, answer }.text(out))
        });
        let timeline = &Timeline::of(&story);
        let report = TimelineReport { story: &story, timeline, from: None, to: None };
        Account { why: why.unwrap_or_default(), timeline: plain(|out| report.text(out)) }
    }
}

/// What is printed, without colours.
fn plain(print: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> String {
    let mut out = anstream::StripStream::new(Vec::new());
    // Writing to memory cannot fail.
    let _ = print(&mut out);
    String::from_utf8_lossy(&out.into_inner()).into_owned()
}
