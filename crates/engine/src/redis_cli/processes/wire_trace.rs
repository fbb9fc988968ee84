//! Formats requests like a packet capture, for example `127.0.0.1:7000 <- CLUSTER NODES`.

use std::fmt;

use crate::redis_cli::host::Address;
use sim_core::Args;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentRequest {
    pub to: Address,
    pub command: Args,
}

/// A command is truncated if it has more than this many arguments and is also longer than
/// `CHARS_MAX` characters.
const ARGS_MAX: usize = 16;
const CHARS_MAX: usize = 110;

impl fmt::Display for SentRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SentRequest { to, command } = self;
        let text = String::from_utf8_lossy(&command.join(&b' ')).into_owned();
        match text.char_indices().nth(CHARS_MAX) {
            Some((end, _)) if command.len() > ARGS_MAX => {
                write!(f, "{to} <- {} ... ({} args)", &text[..end], command.len())
            }
            _ => write!(f, "{to} <- {text}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

    fn shown(command: &str) -> String {
        let words: Vec<&str> = command.split(' ').collect();
        SentRequest { to: Address::new("127.0.0.1", 7000), command: args(words) }.to_string()
    }

    #[test]
    fn display_includes_address() {
        assert_eq!(shown("CLUSTER NODES"), "127.0.0.1:7000 <- CLUSTER NODES");
    }

    #[test]
    fn display_truncates_long_commands() {
        let slots = (0..5461).map(|slot| format!(" {slot}")).collect::<String>();
        let text = shown(&format!("CLUSTER ADDSLOTS{slots}"));
        assert!(text.starts_with("127.0.0.1:7000 <- CLUSTER ADDSLOTS 0 1 2 3 "), "{text}");
        assert!(text.ends_with(" 33 3 ... (5463 args)"), "{text}");
    }
}
