//! The sentence of a line.

use crate::story::telling::{Names, count, millis, slots, the_slots, verb};
use crate::story::timeline::plot::{MasterCount, Plot, Return};
use sim_engine::network::NodeNo;
use sim_node::effect::notice::{Coverage, Denial, Order};
use sim_scenario::roster::Roster;
use sim_store::slot::SlotSet;
use sim_store::time::Millis;

/// Puts lines into words.
pub(in crate::story) struct Speaker<'a> {
    pub(in crate::story) names: &'a Names,
    pub(in crate::story) roster: &'a Roster,
}

impl Speaker<'_> {
    pub(super) fn name(&self, node: NodeNo) -> &str {
        self.names.of_node(node)
    }

    /// What a line tells.
    pub(in crate::story) fn sentence(&self, plot: &Plot) -> String {
        let list = |nodes: &[NodeNo]| self.names.list(nodes);
        match plot {
            Plot::Typed(command) => shortened(command),
            Plot::Told(nodes, order) => {
                let are = verb(nodes.len(), "is", "are");
                format!("{} {are} told CLUSTER {}", list(nodes), command(*order))
            }
            Plot::Disturbed(faults) => self.disturbed(faults),
            Plot::Gone(how, nodes) => self.gone(*how, nodes),
            Plot::Back(how, nodes) => {
                let one = nodes.len();
                let what = match how {
                    Return::Started => verb(one, "is started", "are started"),
                    Return::Restarted => verb(one, "runs again", "run again"),
                    Return::Resumed => verb(one, "goes on (SIGCONT)", "go on (SIGCONT)"),
                };
                format!("{} {what}", list(nodes))
            }
            Plot::Suspects { pairs, allowed } => self.suspects(pairs, *allowed),
            Plot::Relieved { pairs } => {
                let (nodes, about) = ends(pairs);
                let hear = verb(nodes.len(), "hears", "hear");
                if nodes.len() > 1 && about.iter().all(|node| nodes.contains(node)) {
                    return format!("{} hear each other again", list(&nodes));
                }
                format!("{} {hear} {} again", list(&nodes), self.names.all(&about, "or"))
            }
            Plot::Tells { to, by, about, tally } => {
                let what = self.report(by, about);
                format!("{} {what}: {}", self.telling(by, *to, false), self.tally(*to, *tally))
            }
            Plot::Decides { node, by, about, tally, again, refuses } => {
                let then = match refuses {
                    true => format!("; {} refuses clients", self.name(*node)),
                    false => String::new(),
                };
                let Some(by) = by else {
                    return format!("{} marks {} as FAIL{then}", self.name(*node), list(about));
                };
                let tally = self.tally(*node, *tally);
                let (telling, what) =
                    (self.telling(&[*by], *node, *again), self.report(&[*by], about));
                format!("{telling} {what}: {tally}, FAIL{then}")
            }
            Plot::Hears { nodes, about, refusing } => self.heard(nodes, about, refusing),
            Plot::Refuses(nodes, why) => {
                let refuse = verb(nodes.len(), "refuses", "refuse");
                format!("{} {refuse} clients: {}", list(nodes), self.reason(*why, nodes.len()))
            }
            Plot::Begins(nodes) => {
                format!("{} {} clients", list(nodes), verb(nodes.len(), "serves", "serve"))
            }
            Plot::Serves(nodes) => {
                format!("{} {} clients again", list(nodes), verb(nodes.len(), "serves", "serve"))
            }
            Plot::Waits { node, delay, rank } => {
                let why = match rank {
                    0 => String::new(),
                    1 => " (1 replica has more data)".to_owned(),
                    _ => format!(" ({rank} replicas have more data)"),
                };
                let delay = millis(*delay);
                format!("{} will ask for votes in {delay}, rank {rank}{why}", self.name(*node))
            }
            Plot::TooOld { node, age, .. } if was_never_linked(*age) => {
                format!("{} may not take over: it has no data of its master", self.name(*node))
            }
            Plot::TooOld { node, age, allowed } => format!(
                "{} may not take over: its data is {} old, {} are allowed",
                self.name(*node),
                millis(*age),
                millis(*allowed)
            ),
            Plot::Asks(node, epoch) => {
                format!("{} asks for votes in epoch {epoch}", self.name(*node))
            }
            Plot::Votes { to, from, needed, .. } => {
                let votes = verb(from.len(), "votes", "vote");
                let enough = match (from.len() as u32 >= *needed, needed) {
                    (true, 1) => "1 is enough".to_owned(),
                    (true, _) => format!("{needed} are enough"),
                    (false, _) => format!("it needs {needed}"),
                };
                format!("{} {votes} for {}; {enough}", list(from), self.name(*to))
            }
            Plot::Denies { to, from, why, rival, .. } => {
                let (to, why) = (self.name(*to), self.denial(*why, *rival, from.len()));
                let vote = verb(from.len(), "does not vote", "do not vote");
                format!("{} {vote} for {to}: {why}", list(from))
            }
            Plot::GivesUp { nodes, votes, needed } => match nodes.as_slice() {
                [one] => {
                    let votes = format!("{votes} of {needed} votes in time");
                    format!("{} is not elected: {votes}", self.name(*one))
                }
                _ => format!("{} are not elected: no majority in time", list(nodes)),
            },
            Plot::Wins { node, slots: taken, epoch, elected } => {
                let (node, slots) = (self.name(*node), slots(taken));
                match elected {
                    true => format!("{node} is master of {slots}, epoch {epoch}"),
                    false => format!("{node} takes over {slots} without votes, epoch {epoch}"),
                }
            }
            Plot::Follows(nodes, master) => match nodes.len() {
                1 => format!("{} is a replica of {} now", list(nodes), self.name(*master)),
                _ => format!("{} are replicas of {} now", list(nodes), self.name(*master)),
            },
            Plot::Migrates { node, from, to } => format!(
                "{} leaves {} for {}, which has no replica left",
                self.name(*node),
                self.name(*from),
                self.name(*to)
            ),
            Plot::Clears { nodes, about } => {
                let clear = verb(nodes.len(), "clears", "clear");
                format!("{} {clear} FAIL of {}", list(nodes), list(about))
            }
            Plot::Yields(node, to) => {
                let (node, to) = (self.name(*node), self.name(*to));
                format!("{node} holds back writes until {to} has all data")
            }
            Plot::Moves { from, to, slots } => self.moves(*from, *to, slots),
            Plot::MovesAtOnce { from, to, slots, begins } => {
                let (from, to) = (self.name(*from), self.name(*to));
                let what = format!("{} {}", count(slots), verb((*slots).into(), "slot", "slots"));
                match begins {
                    true => format!("{to} begins to get {what} of {from} with all keys"),
                    false => format!("{to} does not get the {what} of {from}"),
                }
            }
            Plot::Epoch(node, epoch) => format!("{} takes epoch {epoch}", self.name(*node)),
            Plot::Meets(pairs) => self.meets(pairs),
            Plot::Forgets(pairs) => {
                let (nodes, about) = ends(pairs);
                let forget = verb(nodes.len(), "forgets", "forget");
                format!("{} {forget} {}", list(&nodes), list(&about))
            }
            Plot::Rejects(node, command, error) => {
                format!("{} answers {}: {error}", self.name(*node), shortened(command))
            }
            Plot::Flushes(nodes) => {
                let delete = verb(nodes.len(), "deletes all its keys", "delete all their keys");
                format!("{} {delete}", list(nodes))
            }
            Plot::Astray { pairs, finds } => self.astray(pairs, *finds),
        }
    }

    fn suspects(&self, pairs: &[(NodeNo, NodeNo)], allowed: Option<Millis>) -> String {
        let (nodes, about) = ends(pairs);
        if pairs.iter().any(|&(one, other)| pairs.contains(&(other, one))) {
            return "each side suspects the other".to_owned();
        }
        let suspect = verb(nodes.len(), "suspects", "suspect");
        let why = allowed.map(|allowed| format!(": no answer for {}", millis(allowed)));
        let about = match about.len() {
            0..=4 => self.names.all(&about, if nodes.len() == 1 { "and" } else { "or" }),
            others => format!("{others} masters"),
        };
        format!("{} {suspect} {about}{}", self.names.list(&nodes), why.unwrap_or_default())
    }

    /// `7002 tells 7003 again`
    fn telling(&self, by: &[NodeNo], to: NodeNo, again: bool) -> String {
        let tell = verb(by.len(), "tells", "tell");
        let again = if again { " again" } else { "" };
        format!("{} {tell} {}{again}", self.names.list(by), self.name(to))
    }

    /// `that it suspects 7000`
    fn report(&self, by: &[NodeNo], about: &[NodeNo]) -> String {
        let suspect = verb(by.len(), "it suspects", "they suspect");
        format!("that {suspect} {}", self.names.list(about))
    }

    /// `2 of 3`, and whether the node that counts is one of them.
    fn tally(&self, node: NodeNo, tally: MasterCount) -> String {
        let own =
            if tally.with_itself { format!(" with {}", self.name(node)) } else { String::new() };
        format!("{} of {}{own}", tally.count, tally.needed)
    }

    fn heard(&self, nodes: &[NodeNo], about: &[NodeNo], refusing: &[NodeNo]) -> String {
        let others = match nodes.len() {
            1 | 2 => self.names.list(nodes),
            count => format!("{count} others"),
        };
        let refuse = match refusing.len() {
            0 => String::new(),
            1 if nodes.len() == 1 => ": it refuses clients".to_owned(),
            count if count >= nodes.len() => ": all refuse clients".to_owned(),
            // The others have refused them before.
            count => {
                let refuse = verb(count, "refuses", "refuse");
                format!("; {} {refuse} clients", self.names.list(refusing))
            }
        };
        format!("FAIL of {} reaches {others}{refuse}", self.names.list(about))
    }

    /// Why the cluster is not ok for some nodes.
    fn reason(&self, why: Coverage, nodes: usize) -> String {
        match why {
            Coverage::Served { .. } => "it has just begun".to_owned(),
            Coverage::Minority { masters: 0, .. } => "no master has slots".to_owned(),
            Coverage::Minority { reachable, masters } if nodes == 1 => {
                format!("it reaches {reachable} of {masters} masters")
            }
            Coverage::Minority { masters, .. } => {
                format!("they do not reach most of {masters} masters")
            }
            Coverage::Unassigned(count) => format!("{count} slots have no master"),
            Coverage::OwnerFailed(_) => "a master has failed".to_owned(),
        }
    }

    /// Why some masters do not vote for a replica.
    fn denial(&self, why: Denial, rival: Option<NodeNo>, masters: usize) -> String {
        let have = verb(masters, "it has", "they have");
        match why {
            Denial::OldRequest(epoch) => format!("epoch {epoch} is over"),
            Denial::AlreadyVoted => match rival {
                Some(rival) => format!("{have} voted for {}", self.name(rival)),
                None => format!("{have} voted in this epoch"),
            },
            Denial::IsMaster => "it is a master".to_owned(),
            Denial::MasterUnknown => "its master is unknown".to_owned(),
            Denial::MasterUp => "its master is up".to_owned(),
            Denial::JustStarted => format!("{have} just been started"),
            Denial::TooSoon(rest) => {
                let wait = verb(masters, "waits", "wait");
                format!("{have} voted for another replica, and {wait} {} more", millis(rest))
            }
            Denial::OldSlot(slot, epoch) => {
                format!("slot {slot} belongs to a master with a newer epoch, {epoch}")
            }
        }
    }

    fn moves(&self, from: Option<NodeNo>, to: Option<NodeNo>, slots: &SlotSet) -> String {
        let (what, one) = (the_slots(slots), usize::from(slots.len()));
        match (from, to) {
            (Some(from), Some(to)) => {
                let moves = verb(one, "moves", "move");
                format!("{what} {moves} from {} to {}", self.name(from), self.name(to))
            }
            (None, Some(to)) => format!("{} gets {what}", self.name(to)),
            (Some(from), None) => format!("{} gives up {what}", self.name(from)),
            (None, None) => format!("{what} {} no owner", verb(one, "has", "have")),
        }
    }

    fn meets(&self, pairs: &[(NodeNo, NodeNo)]) -> String {
        let (nodes, about) = ends(pairs);
        let is_new = |node: &&NodeNo| pairs.iter().all(|pair| pair.0 == **node || pair.1 == **node);
        if let Some(newcomer) = about.iter().find(is_new) {
            let other =
                |&(one, other): &(NodeNo, NodeNo)| if one == *newcomer { other } else { one };
            let mut others: Vec<NodeNo> = pairs.iter().map(other).collect();
            others.sort_unstable();
            others.dedup();
            let know = verb(others.len(), "comes to know", "come to know");
            return format!("{} {know} {}", self.names.list(&others), self.name(*newcomer));
        }
        match about.iter().all(|node| nodes.contains(node)) {
            true => format!("{} know each other", self.names.list(&nodes)),
            false => {
                let know = verb(nodes.len(), "comes to know", "come to know");
                format!("{} {know} {}", self.names.list(&nodes), self.names.list(&about))
            }
        }
    }
}

/// Whether the age of a replica's data counts from 1970: it was never connected to its master.
pub fn was_never_linked(age: Millis) -> bool {
    const DECADE: i64 = 10 * 365 * 24 * 3_600 * 1_000;
    age.0 > DECADE
}

/// As much of a command as says what it is about.
fn shortened(command: &str) -> String {
    const MOST: usize = 60;
    if command.chars().count() <= MOST {
        return command.to_owned();
    }
    let begin: String = command.chars().take(MOST).collect();
    let end = begin.rfind(' ').unwrap_or(begin.len());
    format!("{} ...", &begin[..end])
}

/// The first ones of all pairs, and the second ones, each once.
pub(super) fn ends(pairs: &[(NodeNo, NodeNo)]) -> (Vec<NodeNo>, Vec<NodeNo>) {
    let (mut firsts, mut seconds) = (Vec::new(), Vec::new());
    for &(first, second) in pairs {
        if !firsts.contains(&first) {
            firsts.push(first);
        }
        if !seconds.contains(&second) {
            seconds.push(second);
        }
    }
    (firsts, seconds)
}

/// The words behind CLUSTER.
fn command(order: Order) -> &'static str {
    match order {
        Order::Meet => "MEET",
        Order::Forget(_) => "FORGET",
        Order::Reset => "RESET",
        Order::Replicate => "REPLICATE",
        Order::FailOver => "FAILOVER",
        Order::ForceFailOver => "FAILOVER FORCE",
        Order::TakeOver => "FAILOVER TAKEOVER",
        Order::ChangeSlots => "ADDSLOTS or DELSLOTS",
        Order::Import(_) | Order::Migrate(_) | Order::Close(_) | Order::GiveSlot(..) => "SETSLOT",
        Order::ChangeEpoch => "to change its epoch",
        Order::ImportSlots => "MIGRATION IMPORT",
        Order::ExportSlots => "MIGRATESLOTS",
        Order::CancelMigrations => "to cancel migrations of slots",
    }
}
