//! redis-cli gets the arguments that a POSIX shell would pass to it.
//!
//! The original of a case quotes each value with `shlex`, which also reads the values back. The
//! variant quotes them in random styles. Neither uses the product's code.

use sim_scenario::step::{Command, Step};

use super::outcome::Outcome;
use super::setup::{Addresses, Setup};
use super::{
    Case, Exception, LOADED, Part, RUN, Random, Verdict, check, inapplicable, require_equal,
};

/// The pieces of values. None of their combinations is a placeholder, such as `{n}` or `{1..3}`.
const PIECES: &[&str] = &[
    "a",
    "user",
    "n",
    "t",
    "7",
    "é",
    " ",
    "  ",
    "'",
    "\"",
    "\\",
    "\\",
    "#",
    " # ",
    "$",
    "$HOME",
    "`",
    "|",
    " | cat",
    ";",
    "&&",
    "<",
    ">",
    "*",
    "?",
    "(",
    ")",
    "~",
    ",",
    ", restart",
    "=",
    "-c",
    "{tag}",
    "{\"id\": 1}",
    "yes",
    "sh -c",
    " for 1s",
];

/// The command whose arguments are compared.
const PUSH: &str = "redis-cli -c -h cache-0 rpush list";

fn case(random: &mut Random) -> Case {
    let setup = Setup {
        has_names: true,
        is_formed: true,
        has_password: false,
        spares: 0,
        ..Setup::random(random)
    };
    let parts = (0..=random.below(3)).map(|_| push(&setup, random)).collect();
    Case::on(setup, parts)
}

fn push(setup: &Setup, random: &mut Random) -> Part {
    let mut original = PUSH.to_owned();
    let mut command = PUSH.to_owned();
    for _ in 0..=random.below(2) {
        let pieces: Vec<&str> = (0..random.below(4)).map(|_| random.pick(PIECES)).collect();
        original += &format!(" {}", shlex::try_quote(&pieces.concat()).unwrap());
        command += random.pick(&[" ", " ", " ", "   ", "\t", " \\\n", " \\\n  "]);
        command += &word(&pieces, random);
    }
    // `shlex` takes a continuation between spaces for an empty word.
    assert_eq!(shlex::split(&command.replace(" \\\n", " ")), shlex::split(&original), "{command}");

    let exec = random.pick(&["docker exec cache-0", "kubectl exec -i cache-0 --"]);
    let place = random.below(8);
    let mut line = match place {
        0 | 1 => format!("{exec} {command}"),
        2 if !command.contains('\n') => format!("{exec} sh -c {}", word(&[&command], random)),
        3 => format!("$ sudo {command}"),
        _ => command,
    };

    let mut endings = vec!["", "", "", " # done", " # it's \"done", " | cat", " | cat # done"];
    // Elsewhere, `#word` is an argument.
    if setup.addresses != Addresses::Unlisted || place < 2 {
        endings.push(" #done");
    }
    line += random.pick(&endings);

    let mut variant = vec![line];
    if place == 4 {
        variant.insert(0, "docker exec -it cache-0 sh".to_owned());
        variant.push("exit".to_owned());
    }
    Part { original: vec![original], variant }
}

/// Writes the concatenation of `pieces` as one word.
fn word(pieces: &[&str], random: &mut Random) -> String {
    if pieces.is_empty() || random.one_in(2) {
        return quoted(&pieces.concat(), random);
    }
    pieces.iter().map(|piece| quoted(piece, random)).collect()
}

fn quoted(text: &str, random: &mut Random) -> String {
    // Spaces at the end of a line are trimmed, even after a backslash.
    let needs_quotes = text.is_empty() || text.ends_with(' ') || text.contains("redis-cli");
    match random.below(if needs_quotes { 2 } else { 3 }) {
        0 => format!("'{}'", text.replace('\'', r"'\''")),
        1 => double_quoted(text, random),
        _ => {
            let mut escaped = String::new();
            for c in text.chars() {
                if !c.is_alphanumeric() && !"-=,".contains(c) {
                    escaped.push('\\');
                }
                escaped.push(c);
            }
            escaped
        }
    }
}

fn double_quoted(text: &str, random: &mut Random) -> String {
    let mut quoted = String::from('"');
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        // A backslash is literal before an ordinary character. Unlike a shell, `sim` also reads `\n`,
        // `\t` and `\r` as escapes.
        let is_before_ordinary = chars.peek().is_some_and(|&next| !"\"\\$`ntr".contains(next));
        let is_special = match c {
            '\\' => !is_before_ordinary || random.one_in(3),
            _ => "\"$`".contains(c),
        };
        if is_special {
            quoted.push('\\');
        }
        quoted.push(c);
    }
    quoted + "\""
}

/// Returns the values of each command, as `shlex` reads them.
fn values(case: &Case) -> Result<Vec<Vec<String>>, Exception> {
    if case.parts.is_empty() {
        return Err(inapplicable(&"the script is empty"));
    }
    let values_of = |line: &String| shlex::split(&line[PUSH.len()..]).unwrap();
    Ok(case.original_lines().iter().map(values_of).collect())
}

fn plans_the_values(case: &Case) -> Verdict {
    let expected = values(case)?;
    let mut actual = Vec::new();
    for planned in case.variant_plan()?.steps {
        if let Step::Command(Command::RedisCli(cli)) = planned.step {
            actual.push(cli.command().iter().skip(2).cloned().collect::<Vec<_>>());
        }
    }
    require_equal("redis-cli gets other arguments", &expected, &actual)
}

fn stores_the_values(case: &Case) -> Verdict {
    let expected = values(case)?.concat();
    let mut case = case.clone();
    let read = ["redis-cli -h cache-0 ping", "redis-cli -c --raw -h cache-0 lrange list 0 -1"];
    case.parts.push(Part::shared(read.map(str::to_owned).to_vec()));

    let plan = case.variant_plan()?;
    let outcome = Outcome::of(&plan, plan.header.seed);
    outcome.require_success()?;
    let listed = outcome.output.lines().skip_while(|line| *line != "PONG").skip(1);
    let actual: Vec<String> = listed.map(str::to_owned).collect();
    require_equal("the server stores other values", &expected, &actual)
}

#[test]
fn redis_cli_gets_the_words_of_a_shell() {
    check(LOADED, 100, case, plans_the_values);
}

#[test]
#[ignore = "slow"]
fn the_server_gets_the_words_of_a_shell() {
    check(RUN, 100, case, stores_the_values);
}
