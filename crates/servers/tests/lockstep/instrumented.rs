//! Builds with gcov. The tests of `sim run` cover sanitizers.

use std::fs;
use std::process::Command;

use crate::mock::{Mock, run};

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lockstep/instrumented.c");

/// Returns the number of calls that gcov has recorded for the function `count`.
fn recorded_calls(mock: &Mock) -> String {
    let mut files = fs::read_dir(mock.directory.path()).unwrap().map(|file| file.unwrap().path());
    let data = files.find(|path| path.extension().is_some_and(|it| it == "gcda")).unwrap();
    let output = Command::new("gcov").arg("--stdout").arg(data).output().unwrap();

    let annotated = String::from_utf8(output.stdout).unwrap();
    let line = annotated.lines().find(|line| line.contains("void count(void)")).unwrap();
    line.split(':').next().unwrap().trim().to_owned()
}

#[test]
#[ignore = "needs GCC 11 or later"]
fn coverage_is_written_however_a_process_ends_and_does_not_change_the_run() {
    for behaviour in
        ["count_and_idle", "count_and_abort", "count_and_end_crash_report", "count_in_child"]
    {
        let plain = Mock::new(behaviour, &[SOURCE]);
        let expected = run(&plain.program, 1).unwrap().fingerprint();

        let mock = Mock::new(behaviour, &[SOURCE, "--coverage", "-rdynamic"]);
        for total in ["1", "2"] {
            assert_eq!(run(&mock.program, 1).unwrap().fingerprint(), expected, "{behaviour}");
            assert_eq!(recorded_calls(&mock), total, "{behaviour}");
        }
    }
}
