//! Tests for `sim watch`, mostly through the text frames that `--at` prints.

use std::path::PathBuf;
use std::process::{Command, Output};

fn watch(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_sim")).arg("watch").args(args).output().unwrap()
}

fn frames(args: &[&str]) -> String {
    let output = watch(args);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn failover_frames() {
    insta::assert_snapshot!(frames(&["@master_dies", "--at", "1s,2.5s,3.72s,8s"]));
}

#[test]
fn partition_frames_show_lost_writes() {
    insta::assert_snapshot!(frames(&["@minority_with_clients", "--at", "3s,7.9s"]));
}

#[test]
fn large_cluster_shows_active_shards_first() {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("watch-large.toml");
    let text = "[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = 20\nreplicas-per-master = 1\n\
                formed = true\n[script]\nsteps = ['kill 7012', 'wait 10s']\n";
    std::fs::write(&path, text).unwrap();
    let picture = frames(&[path.to_str().unwrap(), "--at", "3s"]);
    let nodes: Vec<&str> = picture.lines().filter(|line| line.starts_with("  7")).collect();
    assert_eq!(nodes.len(), 2, "{picture}");
    assert!(nodes[0].starts_with("  7012 master  killed"), "{picture}");
    assert!(nodes[1].starts_with("  7032 replica"), "{picture}");
    assert!(picture.contains("\n19 other shards  19 served  "), "{picture}");
    assert!(picture.contains("\n  38 other nodes  38 ?  "), "{picture}");
    assert!(picture.lines().all(|line| line.chars().count() <= 80), "{picture}");
}

#[test]
fn split_brain_is_shown() {
    let output = watch(&["@found/both_sides_serve", "--at", "25s"]);
    assert_eq!(output.status.code(), Some(1), "the run should violate an invariant");
    let picture = String::from_utf8(output.stdout).unwrap();
    assert!(picture.contains("slots 0-5460 served twice  "), "{picture}");
    assert_eq!(picture.matches("served twice").count(), 1, "{picture}");
}

#[test]
fn colour_is_optional_and_adds_no_information() {
    let plain = frames(&["@master_dies", "--at", "3s"]);
    let colored = frames(&["@master_dies", "--at", "3s", "--color", "always"]);
    assert!(!plain.contains('\u{1b}') && colored.contains("\u{1b}["));
    assert_eq!(anstream::adapter::strip_str(&colored).to_string(), plain);
}

#[test]
fn invalid_arguments_are_rejected() {
    let refused = |args: &[&str], expected: &str| {
        let output = watch(args);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains(expected), "{stderr}");
    };
    refused(&["@master_dies"], "sim watch @master_dies --at 5s");
    refused(&["@master_dies", "--at", "soon"], "`--at soon`");
    refused(&["@master_dies", "--at", "9h"], "`--at +9h` is after the end of the run");
    refused(&["@no_such", "--at", "1s"], "no_such");
}

/// Runs `sim watch` in an 80x24 terminal and returns the output. `keys` holds (text to wait for,
/// key to press) pairs. The output ends with `stty -a`, which shows the terminal state after exit.
#[cfg(unix)]
fn at_a_terminal(keys: &[(&str, &str)]) -> String {
    use redis_cluster_sim::real::group::ProcessGroup;
    use redis_cluster_sim::real::terminal::TerminalProgram;

    let group = ProcessGroup::new(None).unwrap();
    let script = format!(
        "stty rows 24 cols 80; TERM=xterm {} watch @master_dies; echo ended with $?; stty -a",
        env!("CARGO_BIN_EXE_sim")
    );
    let mut shell = Command::new("sh");
    let mut program = TerminalProgram::start(&group, shell.args(["-c", &script]), false).unwrap();
    for (text, key) in keys {
        let appeared = (0..600).any(|_| {
            std::thread::sleep(std::time::Duration::from_millis(50));
            program.screen_text().contains(text)
        });
        assert!(appeared, "{text}: {}", program.screen_text());
        program.type_line(key).unwrap();
    }
    program.into_output().0
}

#[test]
#[cfg(unix)]
fn terminal_is_restored_on_exit() {
    const FIRST: &str = "7000 is killed";
    const LAST: &str = "5 nodes clear FAIL for 7000";
    let (end, control_c) = ("\u{1b}[F", "\u{3}");
    for keys in [&[(FIRST, "q")][..], &[(FIRST, control_c)], &[(FIRST, end), (LAST, "q")]] {
        let shown = at_a_terminal(keys);
        let (picture, after) =
            shown.split_once("\u{1b}[?1049l").expect("the alternate screen was not left");
        assert!(picture.contains("\u{1b}[?1049h"), "the alternate screen was not entered");
        assert!(after.contains("ended with 0"), "{after}");
        let is_on = |setting: &str| after.split([' ', ';', '\n']).any(|word| word == setting);
        assert!(is_on("icanon") && is_on("echo") && is_on("isig"), "{after}");
        assert!(shown.contains("\u{1b}[?25h"), "the cursor was not restored");
    }
}
