//! What a campaign has found, in words.

mod account;
pub mod effects;
pub mod page;
pub mod replay;

use std::io;
use std::path::Path;

use crate::fuzz::campaign::Finding;
use crate::fuzz::cause::{BreachCause, RuleChange};
use crate::fuzz::kind::FaultKind;
use crate::fuzz::known::Weakness;
use crate::fuzz::reached::RuleHit;
use crate::fuzz::tally::Tally;
use sim_engine::invariants;
use sim_scenario::units::{human, several};
use sim_store::time::Span;

/// What a campaign has found.
#[derive(Debug)]
pub struct FuzzReport<'a> {
    /// What came of the plans.
    pub tally: &'a Tally,
    /// The weaknesses behind it.
    pub findings: &'a [Finding],
}

impl FuzzReport<'_> {
    /// The worst kind of promise that something breaks which is not known.
    #[must_use]
    pub fn worst_new(&self) -> Option<invariants::InvariantKind> {
        let new = self.findings.iter().filter(|finding| is_new(finding));
        new.map(|finding| finding.signature.invariant.kind()).min()
    }

    /// Writes it: each weakness with its scenario, or with the folder that has it.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write(&self, folder: Option<&Path>, out: &mut dyn io::Write) -> io::Result<()> {
        writeln!(out, "{}", numbers(self.tally, self.findings))?;
        for finding in self.findings {
            writeln!(out)?;
            self.finding(finding, folder, out)?;
        }
        writeln!(out)?;
        self.writes(out)?;
        self.rivals(out)?;
        self.silence(out)
    }

    /// What clients have lost, which Redis never promised to keep.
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

    /// For how long two masters served the same slots, which Redis does not rule out.
    fn rivals(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let twice = self.tally.served_twice;
        if twice.plans == 0 {
            return Ok(());
        }
        let longest = human(Span(twice.longest_us));
        let plans = several(twice.plans as usize, "plan");
        writeln!(out, "two masters served the same slots in {plans}, for {longest} at most")
    }

    fn finding(
        &self,
        finding: &Finding,
        folder: Option<&Path>,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        let hits = self.tally.broken.get(&finding.signature).map_or(0, |hits| hits.count);
        let hits = several(hits as usize, "plan");
        writeln!(out, "{} ({hits})", finding.signature)?;
        for line in origin(finding) {
            writeln!(out, "  {line}")?;
        }
        writeln!(out, "  with {}, from seed {}", finding.kinds, finding.seed.0)?;
        match folder {
            Some(folder) => {
                let path = folder.join(folder_name(finding)).join("scenario.toml");
                writeln!(out, "  sim run {}", path.display())
            }
            None => {
                let text = replay::told(&finding.shrunk.file, &finding.signature);
                text.lines()
                    .try_for_each(|line| writeln!(out, "{}", format!("    {line}").trim_end()))
            }
        }
    }

    /// What was never tried, so that silence is not taken for safety.
    fn silence(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let done = |kind: &FaultKind| self.tally.kinds.contains_key(&kind.in_a_script());
        let never: Vec<&str> =
            FaultKind::all().filter(|kind| !done(kind)).map(FaultKind::name).collect();
        if !never.is_empty() {
            writeln!(out, "never done: {}", never.join(", "))?;
        }
        let reached = |turn: &RuleHit| self.tally.reached.contains_key(turn);
        for turn in RuleHit::ALL.iter().filter(|turn| !reached(turn)) {
            writeln!(out, "never happened: {turn}")?;
        }
        let untested: Vec<&str> = self.tally.untested().map(|invariant| invariant.name()).collect();
        if !untested.is_empty() {
            writeln!(out, "never put to the test: {}", untested.join(", "))?;
        }
        Ok(())
    }
}

/// How many plans there were, and how many findings of each kind.
fn numbers(tally: &Tally, findings: &[Finding]) -> String {
    let plans = several(tally.plans as usize, "plan");
    let all = several(findings.len(), "finding");
    let new = findings.iter().filter(|finding| is_new(finding)).count();
    let known = findings.iter().filter(|finding| Weakness::of(finding).is_some()).count();
    let remedies = match findings.len() - new - known {
        0 => String::new(),
        others => format!(", {others} due to remedies"),
    };
    format!("{plans}, {all}: {new} new, {known} known{remedies}")
}

/// Whether it tells something about the server that is not known.
fn is_new(finding: &Finding) -> bool {
    Weakness::of(finding).is_none() && !matches!(finding.cause, BreachCause::SideEffect(_))
}

/// Why a finding is there, and which versions have it, a sentence each.
fn origin(finding: &Finding) -> Vec<String> {
    let Finding { cause, shrunk, also, .. } = finding;
    let rule = |change: RuleChange| {
        let has = if change.has { "with" } else { "without" };
        match change.versions()[..] {
            [] => format!("it ends {has} `{}`, a rule that no version has", change.rule.name()),
            ref versions => {
                format!("it ends {has} `{}`, as in {}", change.rule.name(), list(versions))
            }
        }
    };
    let mut lines = match cause {
        BreachCause::Known(weakness) => {
            let known = format!("known: {} ({})", weakness.name, weakness.link);
            std::iter::once(known).chain(weakness.ends.map(rule)).collect()
        }
        BreachCause::Several(weaknesses) => {
            let told = |weakness: &&Weakness| format!("  {} ({})", weakness.name, weakness.link);
            let ends = weaknesses.iter().filter_map(|weakness| weakness.ends);
            let ends: Vec<String> = ends.map(|change| change.to_string()).collect();
            let known = "known: any of several weaknesses is enough for it".to_owned();
            let ends = format!("it ends with {} together", ends.join(" "));
            std::iter::once(known).chain(weaknesses.iter().map(told)).chain([ends]).collect()
        }
        BreachCause::Rule(change) => vec![format!("new: {}", rule(*change))],
        BreachCause::Unknown if shrunk.versions.is_empty() => {
            vec!["new: it happens too rarely to say what ends it".to_owned()]
        }
        BreachCause::Unknown => vec!["new: no single rule ends it".to_owned()],
        BreachCause::Defect(defect) => vec![format!("due to the wrong rule `{}`", defect.name())],
        BreachCause::SideEffect(Some(change)) => {
            let was = if change.has { "without" } else { "with" };
            let remedy = change.rule.name();
            vec![format!("due to a remedy: the nodes were told to work {was} `{remedy}`")]
        }
        BreachCause::SideEffect(None) => {
            vec!["due to several remedies with which the nodes were told to work".to_owned()]
        }
        BreachCause::Altered(change) => {
            let was = if change.has { "without" } else { "with" };
            vec![format!("new: the nodes were told to work {was} `{}`", change.rule.name())]
        }
    };
    if !shrunk.versions.is_empty() {
        lines.push(format!("seen in {}", list(&shrunk.versions)));
    }
    if !also.is_empty() {
        lines.push(format!("also breaks {}", list(also)));
    }
    lines
}

fn list(all: &[impl ToString]) -> String {
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// What the folder of a finding is called.
#[must_use]
pub fn folder_name(finding: &Finding) -> String {
    let text =
        format!("{} {} {}", finding.signature.invariant, finding.signature.way, finding.kinds);
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-").to_ascii_lowercase()
}
