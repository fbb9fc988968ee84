//! Tests of options that several commands share.

use crate::support::project::Project;

const KILL: &str = "cluster = { masters = 3, formed = true }\nconfig.cluster-node-timeout = 500\n\
    script.steps = ['kill 7002', 'wait 2s']";

#[test]
fn a_single_seed_that_looks_like_a_count_gets_a_note() {
    let project = Project::with(&[("a.toml", KILL)]);
    let single = project.sim("sweep a.toml --seeds 100");
    let range = project.sim("sweep a.toml --seeds 100..100");
    assert_eq!(single.assert(0, &[]).stdout, range.stdout);
    assert_eq!(
        single.stderr,
        "note: `--seeds 100` runs only seed 100; for 100 seeds, write `--seeds 1..100`\n"
    );
    assert_eq!(range.stderr, "");

    for command in ["test", "fuzz"] {
        project.sim(&format!("{command} missing.toml --seeds 100")).assert(2, &["only seed 100"]);
    }
    project.sim("verify missing.toml --server ./missing --seeds 100").assert_lacks("only seed");
}

#[test]
#[ignore = "slow"]
fn the_extension_of_the_output_selects_its_format() {
    for command in ["sweep a.toml --seeds 0..1", "timeline a.toml"] {
        let project = Project::with(&[("a.toml", KILL), ("notes.txt", "mine")]);
        let printed = |format| project.sim(&format!("{command} --format {format}")).stdout;
        let text = printed("text");
        for (file, format) in [("a.svg", "svg"), ("a.jsonl", "json"), ("a.txt", "text")] {
            assert_eq!(project.sim(&format!("{command} -o {file}")).assert(0, &[]).stdout, "");
            assert_eq!(project.read(file), printed(format), "{command} -o {file}");

            project.sim(&format!("{command} -o {file} --format text")).assert(0, &[]);
            assert_eq!(project.read(file), text);
        }
        project.sim(&format!("{command} -o notes.txt")).assert(2, &["exists and is not"]);
    }
}
