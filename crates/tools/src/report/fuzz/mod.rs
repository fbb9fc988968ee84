//! Formats the results of a fuzzing campaign as text.

pub mod effects;
mod explanation;
pub mod page;
pub mod replay;

use std::io;
use std::path::Path;

use crate::fuzz::campaign::Finding;
use crate::fuzz::cause::{RuleChange, ViolationCause};
use crate::fuzz::coverage::RuleHit;
use crate::fuzz::kind::FaultKind;
use crate::fuzz::known::Weakness;
use crate::fuzz::legacy;
use crate::fuzz::tally::Tally;
use sim_engine::invariants;
use sim_scenario::units::{human, plural};
use sim_store::time::Span;

#[derive(Debug)]
pub struct FuzzReport<'a> {
    pub tally: &'a Tally,
    pub findings: &'a [Finding],
}

impl FuzzReport<'_> {
    /// Returns the most severe invariant kind among the new findings.
    #[must_use]
    pub fn worst_new(&self) -> Option<invariants::InvariantKind> {
        let new = self.findings.iter().filter(|finding| is_new(finding));
        new.map(|finding| finding.signature.invariant.kind()).min()
    }

    /// Writes the report. Each finding is followed by the path of its scenario in `folder`, or by
    /// the scenario itself if `folder` is `None`.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn write(&self, folder: Option<&Path>, out: &mut dyn io::Write) -> io::Result<()> {
        writeln!(out, "{}", summary(self.tally, self.findings))?;
        for finding in self.findings {
            writeln!(out)?;
            self.finding(finding, folder, out)?;
        }
        writeln!(out)?;
        self.writes(out)?;
        self.split_brain(out)?;
        self.coverage_gaps(out)
    }

    /// Reports lost writes. Replication is asynchronous, so a lost write is not always a violation.
    fn writes(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let writes = &self.tally.writes;
        if writes.acknowledged == 0 {
            return Ok(());
        }
        let lost: u64 = writes.lost.values().sum();
        let causes: Vec<String> =
            writes.lost.iter().map(|(cause, lost)| format!("{cause} {lost}")).collect();
        let causes = if lost == 0 { String::new() } else { format!(" ({})", causes.join(", ")) };
        writeln!(out, "{} acknowledged writes, {lost} lost{causes}", writes.acknowledged)
    }

    /// Reports how long two masters served the same slots. The protocol does not prevent this.
    fn split_brain(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let twice = self.tally.served_twice;
        if twice.plans == 0 {
            return Ok(());
        }
        let longest = human(Span(twice.longest_us));
        let plans = plural(twice.plans as usize, "test case");
        writeln!(out, "two masters served the same slots in {plans}, for up to {longest}")
    }

    fn finding(
        &self,
        finding: &Finding,
        folder: Option<&Path>,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        let hits = self.tally.broken.get(&finding.signature).map_or(0, |hits| hits.count);
        let hits = plural(hits as usize, "test case");
        writeln!(out, "{} ({hits})", finding.signature)?;
        for line in origin(finding) {
            writeln!(out, "  {line}")?;
        }
        writeln!(out, "  faults: {} (shrunk from seed {})", finding.kinds, finding.seed.0)?;
        match folder {
            Some(folder) => {
                let path = folder.join(directory_name_in(folder, finding)).join("scenario.toml");
                writeln!(out, "  sim run {}", path.display())
            }
            None => {
                let text = replay::annotated(&finding.shrunk.file, &finding.signature);
                text.lines()
                    .try_for_each(|line| writeln!(out, "{}", format!("    {line}").trim_end()))
            }
        }
    }

    /// Reports coverage gaps, so that a lack of findings is not mistaken for proof of correctness.
    fn coverage_gaps(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let done = |kind: &FaultKind| self.tally.kinds.contains_key(&kind.in_a_script());
        let never: Vec<&str> =
            FaultKind::all().filter(|kind| !done(kind)).map(FaultKind::name).collect();
        if !never.is_empty() {
            writeln!(out, "faults never injected: {}", never.join(", "))?;
        }
        let reached = |hit: &RuleHit| self.tally.reached.contains_key(hit);
        for hit in RuleHit::ALL.iter().filter(|hit| !reached(hit)) {
            writeln!(out, "never reached: {hit}")?;
        }
        let untested: Vec<&str> = self.tally.untested().map(|invariant| invariant.name()).collect();
        if !untested.is_empty() {
            writeln!(out, "invariants never exercised: {}", untested.join(", "))?;
        }
        Ok(())
    }
}

/// Returns the summary line with the counts of test cases and findings.
fn summary(tally: &Tally, findings: &[Finding]) -> String {
    let plans = plural(tally.plans as usize, "test case");
    let all = plural(findings.len(), "finding");
    let new = findings.iter().filter(|finding| is_new(finding)).count();
    let known = findings.iter().filter(|finding| Weakness::of(finding).is_some()).count();
    let side_effects = match findings.len() - new - known {
        0 => String::new(),
        others => format!(", {others} caused by fixes"),
    };
    format!("{plans}, {all}: {new} new, {known} known{side_effects}")
}

/// Returns true if the finding is neither a known weakness nor a side effect of the known fixes.
fn is_new(finding: &Finding) -> bool {
    Weakness::of(finding).is_none() && !matches!(finding.cause, ViolationCause::SideEffect(_))
}

/// Describes the cause of a finding and the affected versions, one sentence per line.
fn origin(finding: &Finding) -> Vec<String> {
    let Finding { cause, shrunk, also, .. } = finding;
    let rule = |change: RuleChange| {
        let action = if change.has { "enabling" } else { "disabling" };
        match change.versions()[..] {
            [] => format!("fixed by {action} `{}`; no version has this change", change.rule.name()),
            ref versions => {
                format!("fixed by {action} `{}`, as in {}", change.rule.name(), list(versions))
            }
        }
    };
    let mut lines = match cause {
        ViolationCause::Known(weakness) => {
            let known = format!("known: {} ({})", weakness.name, weakness.link);
            std::iter::once(known).chain(weakness.ends.map(rule)).collect()
        }
        ViolationCause::Several(weaknesses) => {
            let describe =
                |weakness: &&Weakness| format!("  {} ({})", weakness.name, weakness.link);
            let ends = weaknesses.iter().filter_map(|weakness| weakness.ends);
            let ends: Vec<String> = ends.map(|change| change.to_string()).collect();
            let known = "known: any one of these weaknesses can cause the violation".to_owned();
            let ends = format!("fixed by combining {}", ends.join(" "));
            std::iter::once(known).chain(weaknesses.iter().map(describe)).chain([ends]).collect()
        }
        ViolationCause::Rule(change) => vec![format!("new: {}", rule(*change))],
        ViolationCause::Unknown if shrunk.versions.is_empty() => {
            vec!["new: too rare to determine the cause".to_owned()]
        }
        ViolationCause::Unknown => vec!["new: no single rule change fixes it".to_owned()],
        ViolationCause::Defect(defect) => {
            vec![format!("caused by the injected defect `{}`", defect.name())]
        }
        ViolationCause::SideEffect(Some(change)) => {
            let action = if change.has { "disabling" } else { "enabling" };
            let remedy = change.rule.name();
            vec![format!("side effect of a fix: caused by {action} `{remedy}`")]
        }
        ViolationCause::SideEffect(None) => {
            vec!["side effect of several fixes in combination".to_owned()]
        }
        ViolationCause::Altered(change) => {
            let action = if change.has { "disabling" } else { "enabling" };
            vec![format!("new: caused by {action} `{}`", change.rule.name())]
        }
    };
    if !shrunk.versions.is_empty() {
        lines.push(format!("seen in {}", list(&shrunk.versions)));
    }
    if !also.is_empty() {
        lines.push(format!("also violates {}", list(also)));
    }
    lines
}

fn list(all: &[impl ToString]) -> String {
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Returns the directory name for a new finding: its invariant, violation ID and fault kinds.
#[must_use]
pub fn folder_name(finding: &Finding) -> String {
    slug(finding, finding.signature.id())
}

/// Returns the name of a finding's directory in `parent`.
///
/// Older campaigns named the directory after the violation message. If such a directory exists, its
/// name is reused, so that resuming a campaign does not move or delete the user's files.
#[must_use]
pub fn directory_name_in(parent: &Path, finding: &Finding) -> String {
    legacy::messages(finding.signature.id())
        .map(|message| slug(finding, message))
        .find(|name| parent.join(name).is_dir())
        .unwrap_or_else(|| folder_name(finding))
}

fn slug(finding: &Finding, violation: &str) -> String {
    let text = format!("{} {violation} {}", finding.signature.invariant, finding.kinds);
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-").to_ascii_lowercase()
}
