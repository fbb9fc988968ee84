//! Compares the simulated programs with output recorded from GNU grep 3.8, coreutils 9.1 and mawk
//! 1.3.4 under `LC_ALL=C.UTF-8`.

use super::*;

const NODES: &str = include_str!("../../tests/data/filters/nodes.txt");

/// The recorded test cases. Each case consists of a `$` line with a command that reads [`NODES`],
/// the expected output, and a `=` line with the exit code.
const RECORDED: &str = include_str!("../../tests/data/filters/recorded.txt");

/// Parses a pipeline. Only single quotes are supported.
fn programs(line: &str) -> Vec<Filter> {
    let mut programs: Vec<Vec<String>> = vec![Vec::new()];
    let mut word: Option<String> = None;
    let mut is_quoted = false;
    for c in line.chars().chain([' ']) {
        match c {
            '\'' => {
                is_quoted = !is_quoted;
                word.get_or_insert_default();
            }
            ' ' if !is_quoted => programs.last_mut().unwrap().extend(word.take()),
            '|' if !is_quoted => programs.push(Vec::new()),
            c => word.get_or_insert_default().push(c),
        }
    }
    programs.into_iter().map(|words| Filter::parse(words).unwrap()).collect()
}

fn refused(line: &str) -> usize {
    let words = line.split(' ').map(str::to_owned).collect();
    Filter::parse(words).expect_err(line).word
}

#[test]
fn output_matches_the_real_programs() {
    let mut count = 0;
    for block in RECORDED.strip_prefix("$ ").unwrap().split("\n$ ") {
        let (line, rest) = block.split_once('\n').unwrap();
        let (printed, code) = rest.trim_end().rsplit_once("= ").unwrap();
        let printed = printed.strip_suffix("\n(no newline)\n").unwrap_or(printed);
        let first = FilterOutput { output: NODES.into(), code: ExitCode(0) };
        let ended = programs(line).iter().fold(first, |input, next| next.run(&input.output));
        assert_eq!(String::from_utf8(ended.output).unwrap(), printed, "{line}");
        assert_eq!(ended.code.0.to_string(), code, "{line}");
        count += 1;
    }
    assert!(count > 100, "expected more than 100 recorded cases");
}

#[test]
fn unsupported_usage_is_reported_at_its_word() {
    for (line, word) in [
        ("less", 0),
        ("", 0),
        ("grep", 0),
        ("grep master nodes.txt", 2),
        ("grep -P master", 1),
        ("grep -r master", 1),
        ("grep master -f patterns", 2),
        ("grep --color=always x", 1),
        ("grep -A x y", 1),
        ("grep -E (a", 2),
        ("grep -E a{1,99999999}", 2),
        ("head file", 1),
        ("head -n x", 1),
        ("tail -f", 1),
        ("wc file", 1),
        ("sort -h", 1),
        ("sort -k x", 1),
        ("cut", 0),
        ("cut -f 0", 1),
        ("cut -f 3-2", 1),
        ("tr a", 0),
        ("tr z-a b", 1),
        ("awk", 0),
        ("awk {sum+=$1}", 1),
        ("cat file", 1),
    ] {
        assert_eq!(refused(line), word, "{line}");
    }
}

#[test]
fn carriage_returns_are_preserved() {
    let run = |line| programs(line).pop().unwrap().run(b"cluster_state:ok\r\n").output;
    assert_eq!(run("grep ok$"), b"", "`$` does not match before a carriage return");
    assert_eq!(run("tr -d '\\r'"), b"cluster_state:ok\n");
    assert_eq!(run("grep -c state:ok"), b"1\n");
}

#[test]
fn only_grep_adds_a_final_newline() {
    let run = |line| programs(line).pop().unwrap().run(b"a\nb").output;
    assert_eq!(run("grep b"), b"b\n");
    assert_eq!(run("tail -1"), b"b");
    assert_eq!(run("wc -l"), b"1\n");
}

#[test]
fn awk_field_zero_may_have_leading_zeros() {
    assert_eq!(programs("awk '{print $00}'")[0].run(b"a b\n").output, b"a b\n");
}
