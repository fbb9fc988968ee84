//! Findings as scenario files.

use crate::fuzz::Signature;
use crate::fuzz::campaign::Finding;
use crate::fuzz::trial;
use crate::report::fuzz::account::Account;
use crate::report::fuzz::origin;
use sim_scenario::file::ScenarioFile;

/// A finding as the files of its folder.
#[derive(Debug)]
pub struct Replay {
    /// The scenario, with all that is known of it in front.
    pub scenario: String,
    /// What happens in it.
    pub timeline: String,
}

/// A plan as text.
#[must_use]
pub fn text(file: &ScenarioFile) -> String {
    // Plans give no directive twice, which is all that can go wrong.
    file.to_toml().unwrap_or_default()
}

fn account(file: &ScenarioFile, broken: &Signature) -> Account {
    trial::load(file).map(|plan| Account::of(&plan, broken)).unwrap_or_default()
}

/// A plan that breaks an invariant, with what it shows in front.
#[must_use]
pub fn told(file: &ScenarioFile, broken: &Signature) -> String {
    header(broken, &account(file, broken)) + &text(file)
}

/// What is broken, and why.
fn header(broken: &Signature, account: &Account) -> String {
    let invariant = broken.invariant;
    let mut header = format!("# {invariant}: {}.\n", invariant.sentence());
    header.push_str(&format!("# Here it is broken: {}.\n", broken.way));
    for line in account.why.lines() {
        header.push_str(&format!("#   {line}\n"));
    }
    header
}

/// A finding with all that is known of it. `plans` are those that broke the same, and all.
#[must_use]
pub fn explained(finding: &Finding, (hits, plans): (u64, u64)) -> Replay {
    let file = &finding.shrunk.file;
    let account = account(file, &finding.signature);
    let mut scenario = header(&finding.signature, &account);
    let seed = finding.seed.0;
    scenario.push_str(&format!(
        "# Found in {hits} of {plans} plans, first cut down from seed {seed} (first.toml).\n"
    ));
    for line in origin(finding) {
        let (first, rest) = line.split_at(1);
        scenario.push_str(&format!("# {}{rest}.\n", first.to_uppercase()));
    }
    scenario.push_str(&text(file));
    Replay { scenario, timeline: account.timeline }
}
