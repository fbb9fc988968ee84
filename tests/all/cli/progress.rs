//! Tests that long work shows its progress on a terminal.

use crate::cli::file;
use crate::support::process::sim_command;
use crate::support::served::wait_until;
use sim_servers::process::{ProcessGroup, TerminalProgram};

/// A lesson that no machine finishes during the test, so the test does not depend on its speed.
const ENDLESS: &str = r#"
limit = "8000h"
cluster = { masters = 15, replicas-per-master = 1, formed = true }
config.cluster-node-timeout = 200
script.steps = ["wait 7000h", "ask", "kill 7000", "wait 1s"]

[lesson]
begin = "A long wait."
answer = "Nothing happens."
predict = { question = "What happens?", answer = "nothing" }
check = { question = "Kill one node.", kills = 1, steps = [] }
"#;

#[test]
#[ignore = "slow"]
fn long_work_shows_progress() {
    const RUN: &str = "s of virtual time";
    let scenario = file("progress-endless.toml", ENDLESS);
    let page = file("progress-endless.html", "");
    let cases: [(&[&str], &str); 10] = [
        (&["run"], RUN),
        (&["timeline"], RUN),
        (&["why"], RUN),
        (&["watch", "--at", "end"], RUN),
        (&["graph"], RUN),
        (&["page", "-o", &page], RUN),
        (&["sweep", "--seeds", "1..2", "-j1", "--measure", "packets"], "0 of 2 runs"),
        (&["test"], "0 of 1"),
        (&["lesson"], RUN),
        (&["lesson", "--solution", &scenario], "checking the goal"),
    ];

    // The commands run side by side, because each is silent for its first second.
    let group = ProcessGroup::new(None).unwrap();
    let mut running = Vec::new();
    for (args, expected) in cases {
        let mut command = sim_command();
        command.args(args).arg(&scenario);
        let mut program = TerminalProgram::start(&group, &mut command, false).unwrap();
        program.send_line("nothing").unwrap();
        running.push((args, expected, program));
    }

    for (args, expected, mut program) in running {
        wait_until(&format!("{args:?} shows `{expected}`"), || {
            assert_eq!(program.exit_code(), None, "{args:?}: {}", program.screen_text());
            let screen = program.screen_text();
            screen.split('\r').any(|line| line.contains("running for") && line.contains(expected))
        });
    }
}
