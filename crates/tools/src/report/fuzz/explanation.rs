//! Explains a violation by replaying its test case.

use std::io::{self, Write};

use crate::fuzz::Signature;
use sim_runner::report::timeline::TimelineReport;
use sim_runner::report::why::WhyReport;
use sim_runner::runner::Options;
use sim_runner::runner::record::Silence;
use sim_runner::story::{Story, Timeline, why};
use sim_scenario::plan::Plan;

/// The explanation and timeline of a failing test case.
#[derive(Debug, Default)]
pub(super) struct ViolationExplanation {
    /// The output of `sim why`. Empty if the violation did not occur.
    pub(super) why: String,
    /// The output of `sim timeline`.
    pub(super) timeline: String,
}

impl ViolationExplanation {
    pub(super) fn of(plan: &Plan, broken: &Signature) -> ViolationExplanation {
        let options =
            Options { judged: true, without_logs: true, ends_at_rest: true, ..Options::default() };
        let story = Story::of(plan, &options, &mut Silence);
        let violation = story.breaches.iter().find(|violation| Signature::of(violation) == *broken);
        let why = violation.map(|violation| {
            let question = &format!("broken {}", violation.invariant);
            let answer = &why::of_violation(&story, violation);
            plain(|out| WhyReport { question, answer }.text(out))
        });
        let timeline = &Timeline::of(&story);
        let report = TimelineReport { story: &story, timeline, from: None, to: None };
        ViolationExplanation {
            why: why.unwrap_or_default(),
            timeline: plain(|out| report.text(out)),
        }
    }
}

/// Captures the output of `print` with ANSI colours stripped.
fn plain(print: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> String {
    let mut out = anstream::StripStream::new(Vec::new());
    // Writing to memory cannot fail.
    let _ = print(&mut out);
    String::from_utf8_lossy(&out.into_inner()).into_owned()
}
