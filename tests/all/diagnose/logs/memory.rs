//! Logs are streamed in bounded memory. `LOG_MEGABYTES` sets the size of each input.

use std::io::{BufWriter, Write as _};
use std::process::Stdio;

use crate::support::project::Project;

const MEMORY_MAX_KB: u64 = 100_000;

/// Pipes `chunk(0)`, `chunk(1)` and so on to `sim diagnose`, followed by a real incident.
fn assert_bounded(default_megabytes: usize, chunk: impl Fn(u64) -> String) {
    let size = std::env::var_os("LOG_MEGABYTES").map(|it| it.to_str().unwrap().parse().unwrap());
    let project = Project::with(&[]);
    let mut command = project.command("diagnose -");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut input = BufWriter::new(child.stdin.take().unwrap());
    let mut left: usize = size.unwrap_or(default_megabytes) << 20;
    for text in (0..).map(chunk) {
        input.write_all(text.as_bytes()).unwrap();
        left = left.saturating_sub(text.len());
        if left == 0 {
            break;
        }
    }
    writeln!(input, "\n{}", super::read("tests/data/logs/stalled_master.txt")).unwrap();
    input.flush().unwrap();
    let status = format!("/proc/{}/status", child.id());
    let high_water_mark = || -> Option<u64> {
        let status = std::fs::read_to_string(&status).ok()?;
        status.split("VmHWM:").nth(1)?.split_whitespace().next()?.parse().ok()
    };
    let mut peak = high_water_mark().unwrap();
    drop(input);
    let output = std::thread::spawn(|| child.wait_with_output().unwrap());
    while !output.is_finished() {
        peak = peak.max(high_water_mark().unwrap_or(0));
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    let report = String::from_utf8(output.join().unwrap().stdout).unwrap();
    println!("peak memory: {peak} kB");
    assert!(peak < MEMORY_MAX_KB, "{peak} kB");
    assert!(report.contains("(7e9437ea…) stalled"), "{report}");
}

#[test]
#[ignore = "slow"]
fn relevant_lines_are_streamed() {
    assert_bounded(60, |index| {
        let at = jiff::Timestamp::from_second(1_600_000_000 + index as i64).unwrap();
        let start = at.strftime("1:M %d %b %Y %H:%M:%S.000 *");
        let (id, candidate) = ("7e9437ea8879f3ba0b2d078939c60006e3aa0326", index + 1);
        format!(
            "{start} FAIL message received from {candidate:040x} () about {id} ()\n\
                 {start} Clear FAIL state for node {id} (): replica is reachable again.\n"
        )
    });
}

#[test]
#[ignore = "slow"]
fn one_giant_line_is_streamed() {
    assert_bounded(200, |index| match index {
        0 => "1:M 04 May 2026 03:00:00.000 * ".to_owned(),
        _ => "x".repeat(1 << 16),
    });
}
