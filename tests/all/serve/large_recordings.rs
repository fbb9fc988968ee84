//! Tests for `sim serve --save` with much client traffic.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use sim_core::Reply;

use crate::support::process::sim_command;
use crate::support::project::Project;
use crate::support::served::{Client, assert_ok};

/// Records a session in `a.toml`, in which a client writes a value of one megabyte repeatedly.
/// Returns the standard error of `sim serve`.
fn record(project: &Project, megabytes: usize) -> String {
    let mut command = sim_command();
    command.args(["serve", "--port", "0", "--speed", "step", "--save"]).arg(project.path("a.toml"));
    command.args(["--", "sh", "-c", "echo $SIM_PORT; read _; exit 7"]);
    let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut program = pipes.spawn().unwrap();
    let line = BufReader::new(program.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let control_port: u16 = line.parse().unwrap();

    assert_ok(&Client::connect(control_port).call(&["SIM", "kill replica of key b"]));
    let mut client = Client::connect(control_port + 1);
    let value = "x".repeat(1 << 20);
    for _ in 0..megabytes {
        assert_eq!(client.call(&["SET", "b", &value]), Reply::ok());
    }

    // This closes the command's input, which ends the session.
    let output = program.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(7), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
#[ignore = "slow"]
fn the_steps_are_saved_if_the_traffic_is_too_large() {
    let project = Project::with(&[]);
    assert!(record(&project, 65).contains("warning: the recording has the steps but no client"));
    project.sim("run a.toml").assert(0, &["kill", "the end of the session"]);
}

#[test]
#[ignore = "slow"]
fn a_recording_can_be_larger_than_other_input_files() {
    let project = Project::with(&[]);
    assert!(!record(&project, 17).contains("warning"));
    assert!(fs::metadata(project.path("a.toml")).unwrap().len() > 17 << 20);
    project.sim("run a.toml").assert(0, &["kill", "the end of the session"]);
}
