//! The commands that are not sent to a real server, because it is not a usable reference for them.

use sim_core::{Args, args};

use super::connection::WireClient;
use super::generate::RandomCommand;

/// Returns true if the real server for the model `version` mishandles a command of the batch.
pub fn affect(batch: &[RandomCommand], version: &str, real: &mut WireClient) -> bool {
    let has_msetex = batch.iter().any(|(words, _)| words[0].eq_ignore_ascii_case(b"MSETEX"));
    batch.iter().any(|(words, _)| {
        let is_script = words[0] == b"EVAL";
        let command = if is_script { &words[4..] } else { &words[..] };
        let is = |word: &[u8], names: &str| {
            names.split(' ').any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
        };
        let has = |names: &str| command.iter().any(|word| is(word, names));
        let is_one_of = |names: &str| is(&command[0], names);
        match version {
            // Redis 6.2.14 can crash when a script calls a command that is rewritten.
            _ if version.starts_with("6.2.") => is_script,
            // SET with GET sends two replies if a digest has the wrong length. In a script, MSETEX
            // does not check the slots of its keys.
            "redis-8.10" => {
                let is_invalid =
                    |pair: &[Vec<u8>]| is(&pair[0], "IFDEQ IFDNE") && pair[1].len() != 16;
                is_one_of("SET") && has("GET") && command.windows(2).any(is_invalid)
                    || is_script && is_one_of("MSETEX") && leaves_the_slot(command, real)
            }
            // MSETEX does not check the slots of its keys. After a cross-slot call in a script,
            // every later call of every script fails.
            "valkey-9.1" => (is_script || has_msetex) && leaves_the_slot(command, real),
            _ => false,
        }
    })
}

fn leaves_the_slot(command: &[Vec<u8>], real: &mut WireClient) -> bool {
    let request: Args = [&args(["COMMAND", "GETKEYS"]), command].concat();
    let keys = real.pipeline(&[request]).remove(0);
    // Keys are unknown if the arguments are invalid.
    keys.is_error() && command.len() > 3
        || keys.items().iter().any(|key| !key.bytes().starts_with(b"{t}"))
}
