//! Tests that no command loses a file of the user's in a campaign directory.

use std::fs;

use crate::fuzz::stored::project_with;
use crate::support::project::Project;

const FINDING: &str = "hunt/findings/replicated-writes-survive-master-restarted-without-write-kill";
/// Adds one test case, which changes the counts in the finding's scenario and in the reports.
const EXTEND: &str = "fuzz --seeds 19..20 --out hunt";
const EDIT: &str = "# my edit\n";

/// Returns a campaign with one finding, whose files this build has written.
fn campaign() -> Project {
    let project = Project::with(&[]);
    project.sim("fuzz --seeds 19..19 --out hunt").assert(0, &["1 finding"]);
    project
}

fn append_edit(project: &Project, name: &str) -> String {
    let text = project.read(name) + EDIT;
    project.write(name, &text);
    text
}

#[test]
#[ignore = "slow"]
fn unchanged_files_are_replaced_without_a_warning() {
    let project = campaign();
    project.sim(EXTEND).assert(0, &["Details: hunt/report.txt"]).assert_lacks("your changes");
    project.sim("fuzz report hunt").assert(0, &[]).assert_lacks("your changes");

    assert!(project.read(&format!("{FINDING}/scenario.toml")).contains("of 2 test cases"));
    assert!(project.read("hunt/report.txt").contains("2 test cases"));
    assert_eq!(fs::read_dir(project.path(FINDING)).unwrap().count(), 3);
    assert!(!project.has("hunt/report.old.txt") && !project.has("hunt/campaign.old.json"));
}

#[test]
#[ignore = "slow"]
fn copied_and_edited_files_stay_where_they_are() {
    let project = campaign();
    let scenario = format!("{FINDING}/scenario.toml");
    project.write("hunt/findings/ticket-42/scenario.toml", &project.read(&scenario));
    project.write("hunt/findings/ticket-42/notes.md", EDIT);
    let edited = [&scenario, "hunt/report.txt", "hunt/report.html"]
        .map(|name| (name, append_edit(&project, name)));

    let warning = "scenario.toml may contain your changes, so it was not replaced";
    project.sim(EXTEND).assert(0, &[warning, "hunt/report.new.txt"]);
    for report in ["fuzz report hunt", "fuzz report hunt -o ./hunt/report.html"] {
        assert_eq!(project.sim(report).assert(0, &[]).stdout, "hunt/report.new.html\n");
    }

    for (name, text) in edited {
        assert_eq!(project.read(name), text);
    }
    assert_eq!(project.read("hunt/findings/ticket-42/notes.md"), EDIT);
    assert!(project.has("hunt/findings/ticket-42/scenario.toml"));
    assert!(project.read(&format!("{FINDING}/scenario.new.toml")).contains("of 2 test cases"));
    assert!(project.read("hunt/report.new.txt").contains("scenario.new.toml"));
}

#[test]
#[ignore = "slow"]
fn a_directory_without_a_record_loses_nothing() {
    let project = campaign();
    fs::remove_file(project.path("hunt/.checksums.json")).unwrap();
    project.write("hunt/findings/ticket-42/scenario.toml", EDIT);
    let scenario = append_edit(&project, &format!("{FINDING}/scenario.toml"));
    let report = append_edit(&project, "hunt/report.txt");

    project.sim(EXTEND).assert(0, &["is kept as hunt/report.old.txt"]);
    assert_eq!(project.read("hunt/findings/ticket-42/scenario.toml"), EDIT);
    assert_eq!(project.read(&format!("{FINDING}/scenario.toml")), scenario);
    assert_eq!(project.read("hunt/report.old.txt"), report);
    assert!(project.read("hunt/report.txt").contains("2 test cases"));
    assert!(!project.has("hunt/campaign.old.json"));
}

#[test]
#[ignore = "slow"]
fn an_unchanged_finding_is_recognised_without_a_record() {
    let project = campaign();
    fs::remove_file(project.path("hunt/.checksums.json")).unwrap();
    project.sim(EXTEND).assert(0, &[]).assert_lacks("not replaced");
    assert!(project.read(&format!("{FINDING}/scenario.toml")).contains("of 2 test cases"));
}

#[test]
fn a_campaign_stores_the_scenario_as_written() {
    let text = "# Our cluster.\ncluster = { masters = 3, formed = true }\n";
    let project = Project::with(&[("a.toml", text)]);
    project.sim("fuzz a.toml --for 1us --out hunt").assert(0, &[]);
    project.sim("fuzz merge hunt --out all").assert(0, &[]);
    assert_eq!([project.read("hunt/input.toml"), project.read("all/input.toml")], [text; 2]);
}

#[test]
fn a_path_with_spaces_is_quoted_as_one_word() {
    let project = project_with(&["format13"]);
    fs::rename(project.path("format13"), project.path("o a b")).unwrap();
    let output = project.command("fuzz merge").arg("o a b").output().unwrap();
    let screen = String::from_utf8_lossy(&output.stdout);
    assert!(screen.contains("sim fuzz --out 'o a b' --show 19-"), "{output:?}");
}

#[test]
fn a_second_search_in_a_directory_is_refused() {
    const SEARCH: &str = "fuzz --seeds 1..1 --out hunt --for 1us";

    let project = Project::with(&[]);
    project.sim(SEARCH).assert(0, &[]);
    let before = project.files("hunt");

    let other_search = fs::File::open(project.path("hunt/.lock")).unwrap();
    other_search.lock().unwrap();
    project.sim(SEARCH).assert(2, &["another search is using hunt"]);
    assert_eq!(project.files("hunt"), before);

    // Reading needs no lock.
    project.sim("fuzz --out hunt --show 1").assert(0, &["[script]"]);
    other_search.unlock().unwrap();
    project.sim(SEARCH).assert(0, &[]);
}
