//! Parses control-port commands: `SIM` followed by a scenario step or a built-in subcommand.

use sim_core::Args;

/// A command on the control port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ControlCommand {
    /// Runs a scenario step.
    Step(String),
    /// Runs a scenario step without fast-forwarding virtual time.
    RealTime(String),
    /// Replies once the condition holds, without fast-forwarding virtual time.
    Watch(String),
    /// Resets the cluster to its initial state.
    Reset,
    /// Returns the session as a scenario. If the flag is true, the clients' commands are included.
    Scenario {
        with_clients: bool,
    },
    /// Explains an event, like `sim why`.
    Why(String),
    Timeline,
    /// Returns a node's log.
    Log(String),
    /// Lists the nodes with their addresses and process states.
    Nodes,
    /// Returns the current address of a node.
    Node(String),
    /// Returns the virtual time since the start of the session.
    Time,
    /// Returns the fingerprint of the session so far.
    Fingerprint,
    Help,
    Ping,
    /// CLIENT or SELECT, which client libraries send on connecting. Both are ignored.
    ConnectionSetup,
    /// HELLO with the requested protocol version.
    Hello(i64),
    /// Stops the server.
    Shutdown,
}

pub(super) const HELP: &str = "\
SIM kill 7002 for 30s                 run any scenario step (see `sim help steps`)
SIM wait until cluster ok within 30s  fast-forward until a condition holds (default limit: 5 minutes)
SIM expect 7001 sees 7000 fail        reply OK, or an error that shows the actual state
SIM WATCH cluster ok                  block until a condition holds, without fast-forwarding
SIM REALTIME rolling restart          run a step on the wall clock, without fast-forwarding
SIM NODE master of key cart:2         show a node's address; steps accept such references too
SIM RESET                             reset the cluster to its initial state
SIM WHY [question]                    explain why an event did or did not happen
SIM TIMELINE                          list the events so far
SIM LOG 7001                          show a node's log
SIM NODES, SIM TIME, SIM FINGERPRINT  show the nodes, the virtual time, or the fingerprint
SIM SCENARIO [BARE]                   export the session as a scenario; BARE omits client commands
SIM SHUTDOWN                          stop the server";

/// Parses a control-port command.
///
/// # Errors
/// Returns a RESP error message, starting with its error code, if the command is not supported.
pub(super) fn parse(args: &Args) -> Result<ControlCommand, String> {
    let words: Vec<String> =
        args.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
    match words[0].to_ascii_uppercase().as_str() {
        "SIM" => Ok(parse_sim(&words[1..])),
        "PING" => Ok(ControlCommand::Ping),
        "CLIENT" | "SELECT" => Ok(ControlCommand::ConnectionSetup),
        "HELLO" => match words.get(1).map(String::as_str) {
            None | Some("2") => Ok(ControlCommand::Hello(2)),
            Some("3") => Ok(ControlCommand::Hello(3)),
            _ => Err("NOPROTO unsupported protocol version".to_owned()),
        },
        _ => {
            let text =
                "ERR this is the control port: send SIM followed by a scenario step, or SIM HELP";
            Err(text.to_owned())
        }
    }
}

/// Parses the arguments of SIM. Anything but a built-in subcommand is a scenario step.
fn parse_sim(arguments: &[String]) -> ControlCommand {
    // A client may send the line as one argument, or word by word.
    let line = match arguments {
        [line] => line.trim().to_owned(),
        words => words.iter().map(|word| quote_argument(word)).collect::<Vec<_>>().join(" "),
    };
    let (subcommand, rest) = line.split_once(' ').unwrap_or((&line, ""));
    let rest = rest.trim().to_owned();

    match (subcommand.to_ascii_uppercase().as_str(), rest.as_str()) {
        ("" | "HELP", "") => ControlCommand::Help,
        ("RESET", "") => ControlCommand::Reset,
        ("SCENARIO", "") => ControlCommand::Scenario { with_clients: true },
        ("SCENARIO", bare) if bare.eq_ignore_ascii_case("bare") => {
            ControlCommand::Scenario { with_clients: false }
        }
        ("TIMELINE", "") => ControlCommand::Timeline,
        ("NODES", "") => ControlCommand::Nodes,
        ("TIME", "") => ControlCommand::Time,
        ("FINGERPRINT", "") => ControlCommand::Fingerprint,
        ("SHUTDOWN", "") => ControlCommand::Shutdown,
        // Keep the leading "why" of a natural-language question.
        ("WHY", _) if rest.starts_with("did ") || rest.starts_with("was ") => {
            ControlCommand::Why(line)
        }
        ("WHY", _) => ControlCommand::Why(rest),
        ("LOG", _) if !rest.is_empty() => ControlCommand::Log(rest),
        ("NODE", _) if !rest.is_empty() => ControlCommand::Node(rest),
        ("REALTIME", _) if !rest.is_empty() => ControlCommand::RealTime(rest),
        ("WATCH", _) if !rest.is_empty() => ControlCommand::Watch(rest),
        _ => ControlCommand::Step(line),
    }
}

/// Quotes an argument if it is empty or contains whitespace.
fn quote_argument(word: &str) -> String {
    if word.is_empty() || word.contains(char::is_whitespace) {
        format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\""))
    } else {
        word.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

    #[test]
    fn step_can_be_one_argument_or_several() {
        let step = Ok(ControlCommand::Step("kill 7002 for 30s".to_owned()));
        assert_eq!(parse(&args(["SIM", "kill 7002 for 30s"])), step);
        assert_eq!(parse(&args(["sim", "kill", "7002", "for", "30s"])), step);
        let quoted = parse(&args(["SIM", "redis-cli", "-p", "7000", "set", "a", "b c"]));
        assert_eq!(quoted, Ok(ControlCommand::Step("redis-cli -p 7000 set a \"b c\"".to_owned())));
    }

    #[test]
    fn subcommands_are_not_parsed_as_steps() {
        let command = |words: &str| parse(&args(words.split(' ')));
        assert_eq!(command("SIM reset"), Ok(ControlCommand::Reset));
        assert_eq!(
            command("SIM scenario bare"),
            Ok(ControlCommand::Scenario { with_clients: false })
        );
        assert_eq!(
            command("SIM watch cluster ok"),
            Ok(ControlCommand::Watch("cluster ok".to_owned()))
        );
        assert_eq!(command("SIM why"), Ok(ControlCommand::Why(String::new())));
        let plain = "why did 7000 fail?".to_owned();
        assert_eq!(command("SIM why did 7000 fail?"), Ok(ControlCommand::Why(plain)));
        assert!(command("SET a b").is_err());
    }
}
