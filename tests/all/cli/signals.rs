//! Tests that signals terminate every subcommand and that `sim serve -- COMMAND` leaves no process
//! behind.
#![cfg(target_os = "linux")]

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use sim_core::Reply;
use sim_servers::process::{ProcessGroup, TerminalProgram};
use tempfile::TempDir;

use crate::support::process::{clean_command, sim_command};
use crate::support::served::{Client, Served, launch, wait_until};
use crate::support::size::sample;

const SIM: &str = env!("CARGO_BIN_EXE_sim");

fn send(program: &Child, signal: Signal) {
    kill_process(Pid::from_child(program), signal).unwrap();
}

/// Waits for a program, and returns its exit code as a shell reports it.
#[track_caller]
fn exit_code(program: &mut Child) -> i32 {
    wait_until("the program exits", || program.try_wait().unwrap().is_some());
    let status = program.wait().unwrap();
    status.code().unwrap_or_else(|| 128 + status.signal().unwrap())
}

/// Returns the fields of `/proc/PID/stat` after the name.
fn stat(pid: &str) -> Vec<String> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(") ").next().unwrap().split_whitespace().map(str::to_owned).collect()
}

fn is_alive(pid: &str) -> bool {
    stat(pid).first().is_some_and(|state| state != "Z")
}

#[test]
#[ignore = "slow"]
fn a_signal_ends_a_long_step_in_every_command() {
    let dir = tempfile::tempdir().unwrap();
    let text = "limit = '8000h'\n[cluster]\nmasters = 3\nformed = true\n\
        [script]\nsteps = ['kill 7000', 'wait 7000h']\n";
    fs::write(dir.path().join("a.toml"), text).unwrap();
    let cases = [
        "run a.toml",
        "serve a.toml --set cluster.masters=4",
        "sweep a.toml --seeds 1..2",
        "watch a.toml --at 1s",
        "why a.toml",
        "timeline a.toml",
        "page a.toml -o a.html",
    ];
    for line in sample(1, cases) {
        let mut command = sim_command();
        command.current_dir(&dir).args(line.split(' '));
        let mut program = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        // Use the process's CPU time (in clock ticks) to detect that it has reached the long step.
        let pid = program.id().to_string();
        wait_until(line, || !is_alive(&pid) || stat(&pid)[11].parse::<u32>().unwrap() > 20);
        send(&program, Signal::TERM);
        let code = exit_code(&mut program);
        let errors = String::from_utf8(program.wait_with_output().unwrap().stderr).unwrap();
        assert!(code == 143 && !errors.contains("still busy"), "{line}: {code} {errors}");
    }
}

/// Runs a shell script under `sim serve` and waits until the script has created the file `ready`.
fn serve_script(dir: &TempDir, wrapper: &str, script: &str) -> Served {
    let mut command = clean_command(wrapper);
    command.current_dir(dir).args([SIM, "serve", "--port", "0", "--speed", "step"]);
    command.args(["--save", "session.toml", "--", "sh", "-c", script]);
    let served = launch(command.stdin(Stdio::null()).stdout(Stdio::null()));
    wait_until("the script is ready", || dir.path().join("ready").exists());
    served
}

fn pids(dir: &TempDir) -> Vec<String> {
    fs::read_to_string(dir.path().join("pids")).unwrap().lines().map(str::to_owned).collect()
}

#[track_caller]
fn assert_saved_and_gone(dir: &TempDir) {
    assert!(!pids(dir).iter().any(|pid| is_alive(pid)));
    assert!(dir.path().join("session.toml").exists());
}

#[test]
fn a_signal_ends_a_step_of_serve_and_the_saved_session_runs() {
    for step in ["wait until cluster fail within 1000h", "flap PORT | rest every 1s for 1000h"] {
        let dir = tempfile::tempdir().unwrap();
        let words = ["serve", "--port", "0", "--speed", "step", "--save", "session.toml"];
        let mut served = launch(sim_command().current_dir(&dir).args(words));
        let mut requester = served.start_step(&step.replace("PORT", &served.port.to_string()));
        send(&served.program, Signal::INT);
        assert_eq!(exit_code(&mut served.program), 130);
        assert_eq!(requester.receive(), Reply::err("the step was interrupted"));
        let replay = sim_command().current_dir(&dir).args(["run", "session.toml"]).output();
        assert_eq!(replay.unwrap().status.code(), Some(0), "{step}");
    }
}

#[test]
fn the_command_gets_the_signal_and_is_served_while_it_cleans_up() {
    for (signal, name) in
        sample(1, [(Signal::TERM, "TERM"), (Signal::INT, "INT"), (Signal::HUP, "HUP")])
    {
        let dir = tempfile::tempdir().unwrap();
        let script = format!(
            "trap 'echo {name} >>got; until [ -e done ]; do sleep 0.05; done; exit 0' {name}
             echo $$ >pids; touch ready; while :; do sleep 0.05; done"
        );
        let mut served = serve_script(&dir, "env", &script);
        let _requester = served.start_step("wait 1000h");
        send(&served.program, signal);
        wait_until("the trap runs", || dir.path().join("got").exists());
        assert_eq!(Client::connect(served.port).call(&["SET", "b", "1"]), Reply::ok());
        assert_eq!(served.sim("expect cluster ok"), Reply::ok());
        fs::write(dir.path().join("done"), "").unwrap();
        assert_eq!(exit_code(&mut served.program), 128 + signal.as_raw());
        assert_eq!(fs::read_to_string(dir.path().join("got")).unwrap(), format!("{name}\n"));
        assert_saved_and_gone(&dir);
    }
}

/// A shell script that starts a child process and a daemon, both of which ignore SIGTERM.
const STUBBORN: &str = "trap '' TERM; echo $$ >pids; sleep 300 & echo $! >>pids
    setsid sh -c 'sleep 300 & echo $! >>pids'; touch ready";

#[test]
fn no_process_outlives_a_command_that_exits() {
    let dir = tempfile::tempdir().unwrap();
    let mut served = serve_script(&dir, "env", &format!("{STUBBORN}; exit 7"));
    assert_eq!(exit_code(&mut served.program), 7);
    assert_saved_and_gone(&dir);
}

#[test]
#[ignore = "slow"]
fn a_command_that_ignores_the_signal_is_killed_after_the_grace_period() {
    let dir = tempfile::tempdir().unwrap();
    let mut served = serve_script(&dir, "env", &format!("{STUBBORN}; wait"));
    send(&served.program, Signal::TERM);
    assert_eq!(exit_code(&mut served.program), 143);
    assert_saved_and_gone(&dir);
}

const PLAIN: &str = "echo $$ >pids; sleep 300 & echo $! >>pids; touch ready; wait";

#[test]
fn the_command_dies_with_a_killed_sim() {
    let dir = tempfile::tempdir().unwrap();
    drop(serve_script(&dir, "env", PLAIN));
    wait_until("the processes are gone", || !pids(&dir).iter().any(|pid| is_alive(pid)));
}

#[test]
fn nohup_is_respected_and_shutdown_ends_the_command() {
    let dir = tempfile::tempdir().unwrap();
    let mut served = serve_script(&dir, "nohup", PLAIN);
    send(&served.program, Signal::HUP);
    assert_eq!(served.sim("shutdown"), Reply::ok());
    assert_eq!(exit_code(&mut served.program), 0);
    assert_saved_and_gone(&dir);
}

#[test]
fn an_interactive_command_reads_the_terminal_and_gets_ctrl_c_once() {
    for reads in ["read line; echo \"read $line\"", ""] {
        let group = ProcessGroup::new(None).unwrap();
        let script = format!(
            "trap 'n=$((n+1))' INT; n=0; {reads}
             echo waiting; until [ $n != 0 ]; do sleep 0.05; done; sleep 0.3; echo \"interrupts: $n\""
        );
        // `setsid --ctty` gives the session a controlling terminal. The final `read` checks that
        // the outer shell gets the terminal back.
        let outer =
            "trap : INT; \"$0\" serve --port 0 -- sh -c \"$1\"; read last; echo \"last $last\"";
        let mut command = clean_command("setsid");
        command.args(["--ctty", "--wait", "sh", "-c", outer, SIM, &script]);
        let mut terminal = TerminalProgram::start(&group, &mut command, false).unwrap();
        if !reads.is_empty() {
            terminal.send_line("hello").unwrap();
            wait_until("the line is read", || terminal.screen_text().contains("read hello"));
        }
        wait_until("the command waits", || terminal.screen_text().contains("waiting"));
        terminal.send_line("\u{3}word").unwrap();
        wait_until("the shell reads again", || terminal.screen_text().contains("last word"));
        assert!(terminal.screen_text().contains("interrupts: 1"), "{}", terminal.screen_text());
    }
}
