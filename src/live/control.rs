//! The control port: `SIM` and a step of a scenario, or one of a few words of its own.

use sim_store::resp::Args;

/// What is said on the control port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ControlCommand {
    /// A step of a scenario.
    Step(String),
    /// The answer comes as soon as this is so, while time follows the clock on the wall.
    Watch(String),
    /// The cluster is as it was in the beginning.
    Reset,
    /// The session as a scenario: with what clients said, or without.
    Scenario(bool),
    /// Why something is so.
    Why(String),
    /// What has happened.
    Timeline,
    /// What a node has logged.
    Log(String),
    /// The nodes with their ports and what they do.
    Nodes,
    /// The virtual time since the beginning.
    Time,
    /// The fingerprint of what has happened.
    Fingerprint,
    /// What can be said.
    Help,
    /// What clients ask to find out whether a server is there.
    Ping,
    /// What clients say about themselves when they connect.
    Introduction,
    /// A client asks for a version of the protocol.
    Hello(i64),
    /// The server ends.
    Shutdown,
}

pub(super) const HELP: &str = "\
SIM kill 7002 for 30s                 any step of a scenario (`sim help steps`), done at once
SIM wait until cluster ok within 30s  time jumps until it is so; without `within`, 5 minutes at most
SIM expect 7001 sees 7000 fail        OK, or an error that says what is so instead
SIM WATCH cluster ok                  the answer comes when it is so; time follows the wall
SIM RESET                             the cluster as it was in the beginning
SIM WHY [question]                    why something is so
SIM TIMELINE                          what has happened
SIM LOG 7001                          what a node has logged
SIM NODES, SIM TIME, SIM FINGERPRINT  the nodes, the virtual time, one number for all that happened
SIM SCENARIO [BARE]                   the session as a scenario file; BARE leaves out what clients said
SIM SHUTDOWN                          the server ends";

/// Reads a command.
///
/// # Errors
/// If it is none of these, with what would be one, behind the code of the error.
pub(super) fn order(args: &Args) -> Result<ControlCommand, String> {
    let words: Vec<String> =
        args.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
    let first = words[0].to_ascii_uppercase();
    match first.as_str() {
        "PING" => return Ok(ControlCommand::Ping),
        "CLIENT" | "SELECT" => return Ok(ControlCommand::Introduction),
        "HELLO" => {
            let protocol = words.get(1).map_or("2", String::as_str);
            return match protocol {
                "2" => Ok(ControlCommand::Hello(2)),
                "3" => Ok(ControlCommand::Hello(3)),
                _ => Err("NOPROTO unsupported protocol version".to_owned()),
            };
        }
        "SIM" => {}
        _ => {
            let text =
                "ERR this is the control port: say SIM and a step of a scenario, or SIM HELP";
            return Err(text.to_owned());
        }
    }
    let line = match &words[1..] {
        [line] => line.trim().to_owned(),
        words => words.iter().map(|word| word_of(word)).collect::<Vec<_>>().join(" "),
    };
    let (word, rest) = line.split_once(' ').unwrap_or((&line, ""));
    let rest = rest.trim().to_owned();
    Ok(match (word.to_ascii_uppercase().as_str(), rest.as_str()) {
        ("" | "HELP", "") => ControlCommand::Help,
        ("RESET", "") => ControlCommand::Reset,
        ("SCENARIO", "") => ControlCommand::Scenario(true),
        ("SCENARIO", bare) if bare.eq_ignore_ascii_case("bare") => ControlCommand::Scenario(false),
        ("TIMELINE", "") => ControlCommand::Timeline,
        ("NODES", "") => ControlCommand::Nodes,
        ("TIME", "") => ControlCommand::Time,
        ("FINGERPRINT", "") => ControlCommand::Fingerprint,
        ("SHUTDOWN", "") => ControlCommand::Shutdown,
        ("WHY", _) => ControlCommand::Why(match rest.is_empty() {
            true => rest,
            // A question in plain words begins with "why".
            false if rest.starts_with("did ") || rest.starts_with("was ") => line,
            false => rest,
        }),
        ("LOG", _) if !rest.is_empty() => ControlCommand::Log(rest),
        ("WATCH", _) if !rest.is_empty() => ControlCommand::Watch(rest),
        _ => ControlCommand::Step(line),
    })
}

/// A word of several, in quotes if it would be more than one.
fn word_of(word: &str) -> String {
    match word.contains(char::is_whitespace) || word.is_empty() {
        true => format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\"")),
        false => word.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::resp::args;

    #[test]
    fn a_step_comes_as_one_word_or_as_many() {
        let step = Ok(ControlCommand::Step("kill 7002 for 30s".to_owned()));
        assert_eq!(order(&args(["SIM", "kill 7002 for 30s"])), step);
        assert_eq!(order(&args(["sim", "kill", "7002", "for", "30s"])), step);
        let quoted = order(&args(["SIM", "redis-cli", "-p", "7000", "set", "a", "b c"]));
        assert_eq!(quoted, Ok(ControlCommand::Step("redis-cli -p 7000 set a \"b c\"".to_owned())));
    }

    #[test]
    fn its_own_words_are_no_steps() {
        let said = |words: &str| order(&args(words.split(' ')));
        assert_eq!(said("SIM reset"), Ok(ControlCommand::Reset));
        assert_eq!(said("SIM scenario bare"), Ok(ControlCommand::Scenario(false)));
        assert_eq!(
            said("SIM watch cluster ok"),
            Ok(ControlCommand::Watch("cluster ok".to_owned()))
        );
        assert_eq!(said("SIM why"), Ok(ControlCommand::Why(String::new())));
        let plain = "why did 7000 fail?".to_owned();
        assert_eq!(said("SIM why did 7000 fail?"), Ok(ControlCommand::Why(plain)));
        assert!(said("SET a b").is_err());
    }
}
