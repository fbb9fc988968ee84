//! What can be observed in a run, and how people call it: `crash`, `fail last`, `ok by 7001`.

use crate::sweep::measure::BadMeasure;
use sim_engine::network::NodeNo;
use sim_scenario::roster::Roster;

/// Something that happens at one point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// Something is done to the cluster.
    Deed(Deed),
    /// A node changes its mind or its role.
    Turn(NodeChange, Who),
    /// Every live node knows every other one, and none is in a handshake any more.
    Known,
}

/// What is done to a cluster. Those that end or stop a process choose the victim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deed {
    /// A process dies without a word: by SIGKILL, SIGSEGV or for want of power.
    Crash,
    /// SIGKILL.
    Kill,
    /// SIGSEGV, or DEBUG SEGFAULT.
    Segfault,
    /// SIGTERM.
    Stop,
    /// SIGSTOP.
    Pause,
    /// SIGCONT for the victim.
    Resume,
    /// The victim's next process is started.
    Restart,
    /// The network is partitioned, or one direction is cut.
    Partition,
    /// The network is mended.
    Heal,
    /// A node is told to change the cluster.
    Command,
    /// A node reads a CLUSTER MEET: the latest one counts.
    Meet,
}

/// A turn in the life of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeChange {
    /// It begins to doubt the victim: PFAIL, or at once FAIL if it hears of that first.
    Pfail,
    /// It has the victim in FAIL.
    Fail,
    /// It has the victim in FAIL no more.
    Cleared,
    /// Its cluster state becomes ok.
    Ok,
    /// Its cluster state becomes fail.
    Down,
    /// It asks for votes.
    Election,
    /// It was a replica and becomes a master.
    Promotion,
}

/// Whose turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Who {
    /// The first node's.
    First,
    /// The last live node's: now it is so for all of them.
    Last,
    /// The victim's own.
    Victim,
    /// This node's.
    Node(NodeNo),
}

/// Every deed and its word.
pub const DEEDS: [(&str, Deed); 11] = [
    ("crash", Deed::Crash),
    ("kill", Deed::Kill),
    ("segfault", Deed::Segfault),
    ("stop", Deed::Stop),
    ("pause", Deed::Pause),
    ("resume", Deed::Resume),
    ("restart", Deed::Restart),
    ("partition", Deed::Partition),
    ("heal", Deed::Heal),
    ("command", Deed::Command),
    ("meet", Deed::Meet),
];

/// Every turn, its word, and whose is meant if that is not said.
pub const TURNS: [(&str, NodeChange, Who); 7] = [
    ("pfail", NodeChange::Pfail, Who::First),
    ("fail", NodeChange::Fail, Who::First),
    ("cleared", NodeChange::Cleared, Who::Last),
    ("ok", NodeChange::Ok, Who::Last),
    ("down", NodeChange::Down, Who::First),
    ("election", NodeChange::Election, Who::First),
    ("promotion", NodeChange::Promotion, Who::First),
];

/// The word for [`Event::Known`].
pub const KNOWN: &str = "known";

/// The words that an event can begin with.
pub fn words() -> impl Iterator<Item = &'static str> + Clone {
    let turns = TURNS.iter().map(|(word, ..)| *word);
    DEEDS.iter().map(|(word, _)| *word).chain(turns).chain([KNOWN])
}

impl Event {
    /// Reads `crash`, `fail last` or `ok by 7001`.
    pub(crate) fn parse(text: &str, roster: &Roster) -> Result<Event, BadMeasure> {
        let mut words = text.split_whitespace();
        let first = words.next().unwrap_or_default();
        let rest: Vec<&str> = words.collect();
        if let Some(&(_, turn, usual)) = TURNS.iter().find(|(word, ..)| *word == first) {
            let who = if rest.is_empty() { usual } else { who(text, &rest, roster)? };
            return turn.allows(who).then_some(Event::Turn(turn, who)).ok_or_else(|| {
                let message = format!("`{text}`: `{first}` is not seen that way");
                BadMeasure { message, hint: turn.choices(first) }
            });
        }
        let deed = DEEDS.iter().find(|(word, _)| *word == first);
        let event = match (deed, first) {
            (Some(&(_, deed)), _) => Event::Deed(deed),
            (None, KNOWN) => Event::Known,
            (None, _) => return Err(BadMeasure::unknown_event(first)),
        };
        if rest.is_empty() {
            return Ok(event);
        }
        let message = format!("`{text}`: nothing can stand behind `{first}`");
        Err(BadMeasure { message, hint: format!("only `{first}`") })
    }
}

/// What ends or stops a process, if this is its word: its victim can be named.
pub(super) fn victims_deed(word: &str) -> Option<Deed> {
    let deed = DEEDS.iter().find(|(known, _)| *known == word)?.1;
    let ends = [Deed::Crash, Deed::Kill, Deed::Segfault, Deed::Stop, Deed::Pause];
    ends.contains(&deed).then_some(deed)
}

/// The node of this name.
pub(super) fn node(text: &str, name: &str, roster: &Roster) -> Result<NodeNo, BadMeasure> {
    roster.find(name).map_err(|_| {
        let message = format!("`{text}`: no node is called `{name}`");
        let names = roster.names();
        let names = names.iter().map(String::as_str).collect::<Vec<_>>();
        let hint = sim_scenario::suggest::hint(name, names).unwrap_or_default();
        BadMeasure { message, hint }
    })
}

/// `first`, `last`, `self`, `by 7001`
fn who(text: &str, words: &[&str], roster: &Roster) -> Result<Who, BadMeasure> {
    match words {
        ["first"] => Ok(Who::First),
        ["last"] => Ok(Who::Last),
        ["self"] => Ok(Who::Victim),
        ["by", name] => node(text, name, roster).map(Who::Node),
        _ => {
            let message = format!("`{text}`: of which node?");
            let hint = "one of: `first`, `last`, `self`, `by NODE`".to_owned();
            Err(BadMeasure { message, hint })
        }
    }
}

impl NodeChange {
    /// Whether it can be asked of such a node. Only one node asks for votes or wins; the victim thinks nothing of
    /// itself.
    fn allows(self, who: Who) -> bool {
        match who {
            Who::First | Who::Node(_) => true,
            Who::Last => !matches!(self, NodeChange::Election | NodeChange::Promotion),
            Who::Victim => matches!(self, NodeChange::Ok | NodeChange::Down),
        }
    }

    fn choices(self, word: &str) -> String {
        let all = [("first", Who::First), ("last", Who::Last), ("self", Who::Victim)];
        let allowed = all.iter().filter(|(_, who)| self.allows(*who));
        let listed: Vec<String> = allowed.map(|(name, _)| format!("`{word} {name}`")).collect();
        format!("one of: {}, `{word} by NODE`", listed.join(", "))
    }

    /// Whether it is about the victim.
    pub(crate) fn is_about_victim(self) -> bool {
        matches!(self, NodeChange::Pfail | NodeChange::Fail | NodeChange::Cleared)
    }
}
