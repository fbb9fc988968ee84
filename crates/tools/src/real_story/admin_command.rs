//! Recognises the commands that can change the cluster.

use sim_node::effect::Notice;
use sim_node::effect::notice::AdminCommand;
use sim_store::id::{Ids, NodeId};
use sim_store::slot::Slot;
use sim_store::text::number::micros_of_seconds;
use sim_store::time::Span;

/// Returns the notice that a modelled node emits on receiving this command, if any.
pub(super) fn notice(args: &[Vec<u8>], ids: &Ids) -> Option<Notice> {
    let lowercase = |arg: &Vec<u8>| String::from_utf8_lossy(arg).to_ascii_lowercase();
    let words: Vec<String> = args.iter().take(5).map(lowercase).collect();
    match words.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["cluster", rest @ ..] => admin_command(rest, ids).map(Notice::Ordered),
        ["debug", "sleep", seconds] => {
            Some(Notice::Asleep(Span::micros(micros_of_seconds(seconds.as_bytes()))))
        }
        _ => None,
    }
}

fn admin_command(words: &[&str], ids: &Ids) -> Option<AdminCommand> {
    let node = |word: &str| ids.find(NodeId::from_argument(word.as_bytes())?);
    let slot = |word: &str| Slot::new(word.parse().ok()?);
    Some(match *words {
        ["meet", ..] => AdminCommand::Meet,
        ["forget", id] => AdminCommand::Forget(node(id)?),
        ["reset", ..] => AdminCommand::Reset,
        ["replicate", ..] => AdminCommand::Replicate,
        ["failover", "force"] => AdminCommand::ForceFailOver,
        ["failover", "takeover"] => AdminCommand::TakeOver,
        ["failover", ..] => AdminCommand::FailOver,
        ["addslots" | "addslotsrange" | "delslots" | "delslotsrange" | "flushslots", ..] => {
            AdminCommand::ChangeSlots
        }
        ["setslot", number, "stable", ..] => AdminCommand::Close(slot(number)?),
        ["setslot", number, "importing", _] => AdminCommand::Import(slot(number)?),
        ["setslot", number, "migrating", _] => AdminCommand::Migrate(slot(number)?),
        ["setslot", number, "node", id] => AdminCommand::GiveSlot(slot(number)?, node(id)?),
        ["bumpepoch" | "set-config-epoch", ..] => AdminCommand::ChangeEpoch,
        ["migration", "import", ..] => AdminCommand::ImportSlots,
        ["migrateslots", ..] => AdminCommand::ExportSlots,
        ["migration", "cancel", ..] | ["cancelslotmigrations", ..] => {
            AdminCommand::CancelMigrations
        }
        _ => return None,
    })
}
