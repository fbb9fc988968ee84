//! Turns the content of a timeline row into a sentence.

use crate::story::telling::{Names, count, millis, slots, the_slots, verb};
use crate::story::timeline::plot::{MasterCount, Plot, Return};
use sim_engine::network::NodeNo;
use sim_node::effect::notice::{Coverage, Denial, Order};
use sim_scenario::roster::Roster;
use sim_store::slot::SlotSet;
use sim_store::time::Millis;

/// Formats timeline rows using the display names of the nodes.
pub(in crate::story) struct Speaker<'a> {
    pub(in crate::story) names: &'a Names,
    pub(in crate::story) roster: &'a Roster,
}

impl Speaker<'_> {
    pub(super) fn name(&self, node: NodeNo) -> &str {
        self.names.of_node(node)
    }

    /// Returns the description of a row.
    pub(in crate::story) fn sentence(&self, plot: &Plot) -> String {
        let list = |nodes: &[NodeNo]| self.names.list(nodes);
        match plot {
            Plot::Typed(command) => shortened(command),
            Plot::Told(nodes, order) => {
                let receive = verb(nodes.len(), "receives", "receive");
                format!("{} {receive} CLUSTER {}", list(nodes), command(*order))
            }
            Plot::Disturbed(faults) => self.disturbed(faults),
            Plot::Gone(how, nodes) => self.gone(*how, nodes),
            Plot::Back(how, nodes) => {
                let one = nodes.len();
                let what = match how {
                    Return::Started => verb(one, "starts", "start"),
                    Return::Restarted => verb(one, "restarts", "restart"),
                    Return::Resumed => verb(one, "resumes (SIGCONT)", "resume (SIGCONT)"),
                };
                format!("{} {what}", list(nodes))
            }
            Plot::Suspects { pairs, allowed } => self.suspects(pairs, *allowed),
            Plot::Relieved { pairs } => {
                let (nodes, about) = ends(pairs);
                let hear = verb(nodes.len(), "reaches", "reach");
                if nodes.len() > 1 && about.iter().all(|node| nodes.contains(node)) {
                    return format!("{} reach each other again", list(&nodes));
                }
                format!("{} {hear} {} again", list(&nodes), self.names.all(&about, "or"))
            }
            Plot::Tells { to, by, about, tally } => {
                let reports = verb(by.len() * about.len(), "a failure report", "failure reports");
               let (to, tally) = (self.name(*to), tally_text(*tally, " needed"));
               format!("{to} gets {reports} for {} from {}: {tally}", list(about), list(by))
            }
            Plot::Decides { node, by, about, tally, again, refuses } => {
                let then = match refuses {
                    true => format!("; {} refuses clients", self.name(*node)),
                    false => String::new(),
                };
                let Some(by) = by else {
                    return format!("{} marks {} as FAIL{then}", self.name(*node), list(about));
                };
                let (node, about, by) = (self.name(*node), list(about), self.name(*by));
               let report = if *again { "repeated report" } else { "report" };
               let tally = tally_text(*tally, "");
               format!("{node} marks {about} as FAIL: a {report} from {by} completes the quorum ({tally}){then}")
            }
            Plot::Hears { nodes, about, refusing } => self.heard(nodes, about, refusing),
            Plot::Refuses(nodes, why) => {
                let refuse = verb(nodes.len(), "refuses", "refuse");
                format!("{} {refuse} clients: {}", list(nodes), self.reason(*why, nodes.len()))
            }
            Plot::Begins(nodes) => {
                format!("{} {} serving clients", list(nodes), verb(nodes.len(), "starts", "start"))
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
                format!("{} schedules an election in {delay}, rank {rank}{why}", self.name(*node))
            }
            Plot::TooOld { node, age, .. } if was_never_linked(*age) => {
                format!("{} cannot fail over: it has never synced with its master", self.name(*node))
            }
            Plot::TooOld { node, age, allowed } => format!(
                "{} cannot fail over: its data is {} old, and the limit is {}",
                self.name(*node),
                millis(*age),
                millis(*allowed)
            ),
            Plot::Asks(node, epoch) => {
                format!("{} requests votes in epoch {epoch}", self.name(*node))
            }
            Plot::Votes { to, from, needed, .. } => {
                let votes = verb(from.len(), "votes", "vote");
                let noun = verb(from.len(), "vote", "votes");
                let tally = format!("{} {noun}, {needed} needed", from.len());
                format!("{} {votes} for {}: {tally}", list(from), self.name(*to))
            }
            Plot::Denies { to, from, why, rival, .. } => {
                let (to, why) = (self.name(*to), self.denial(*why, *rival, from.len()));
                let vote = verb(from.len(), "refuses to vote", "refuse to vote");
                format!("{} {vote} for {to}: {why}", list(from))
            }
            Plot::GivesUp { nodes, votes, needed } => match nodes.as_slice() {
                [one] => {
                    let votes = format!("{votes} of the {needed} votes needed");
                    format!("{} loses the election: timed out with {votes}", self.name(*one))
                }
                _ => format!("{} lose the election: timed out without a majority", list(nodes)),
            },
            Plot::Wins { node, slots: taken, epoch, elected } => {
                let (node, slots) = (self.name(*node), slots(taken));
                match elected {
                    true => format!("{node} is promoted to master of {slots} in epoch {epoch}"),
                    false => format!("{node} takes over {slots} without an election, in epoch {epoch}"),
                }
            }
            Plot::Follows(nodes, master) => match nodes.len() {
                1 => format!("{} becomes a replica of {}", list(nodes), self.name(*master)),
                _ => format!("{} become replicas of {}", list(nodes), self.name(*master)),
            },
            Plot::Migrates { node, from, to } => format!(
                "{} migrates from {} to the orphaned master {}",
                self.name(*node),
                self.name(*from),
                self.name(*to)
            ),
            Plot::Clears { nodes, about } => {
                let clear = verb(nodes.len(), "clears", "clear");
                format!("{} {clear} FAIL for {}", list(nodes), list(about))
            }
            Plot::Yields(node, to) => {
                let (node, to) = (self.name(*node), self.name(*to));
                format!("{node} pauses writes until {to} has caught up")
            }
            Plot::Moves { from, to, slots } => self.moves(*from, *to, slots),
            Plot::MovesAtOnce { from, to, slots, begins } => {
                let (from, to) = (self.name(*from), self.name(*to));
                let what = format!("{} {}", count(slots), verb((*slots).into(), "slot", "slots"));
                match begins {
                    true => format!("{to} starts importing {what} from {from} atomically"),
                    false => format!("{to} fails to import {what} from {from}"),
                }
            }
            Plot::Epoch(node, epoch) => format!("{} gets config epoch {epoch}", self.name(*node)),
            Plot::Meets(pairs) => self.meets(pairs),
            Plot::Forgets(pairs) => {
                let (nodes, about) = ends(pairs);
                let forget = verb(nodes.len(), "forgets", "forget");
                format!("{} {forget} {}", list(&nodes), list(&about))
            }
            Plot::Rejects(node, command, error) => {
                format!("{} rejects {}: {error}", self.name(*node), shortened(command))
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
            return "each side flags the other as PFAIL".to_owned();
        }
        let suspect = verb(nodes.len(), "flags", "flag");
        let why = allowed.map(|allowed| format!(": no reply for {}", millis(allowed)));
        let about = match about.len() {
            0..=4 => self.names.all(&about, if nodes.len() == 1 { "and" } else { "or" }),
            others => format!("{others} masters"),
        };
        format!("{} {suspect} {about} as PFAIL{}", self.names.list(&nodes), why.unwrap_or_default())
    }

    fn heard(&self, nodes: &[NodeNo], about: &[NodeNo], refusing: &[NodeNo]) -> String {
        let subject = match nodes.len() {
            1 => format!("{} also marks", self.names.list(nodes)),
            2 => format!("{} also mark", self.names.list(nodes)),
            count => format!("{count} more nodes mark"),
        };
        let refuse = match refusing.len() {
            0 => String::new(),
            1 if nodes.len() == 1 => " and refuses clients".to_owned(),
            count if count >= nodes.len() => " and refuse clients".to_owned(),
            // The remaining nodes do not change their cluster state.
            count => {
                let refuse = verb(count, "refuses", "refuse");
                format!("; {} {refuse} clients", self.names.list(refusing))
            }
        };
        format!("{subject} {} as FAIL{refuse}", self.names.list(about))
    }

    /// Explains why nodes are in `cluster_state:fail`.
    fn reason(&self, why: Coverage, nodes: usize) -> String {
        match why {
            Coverage::Served { .. } => "it has just started".to_owned(),
            Coverage::Minority { masters: 0, .. } => "no master has slots".to_owned(),
            Coverage::Minority { reachable, masters } if nodes == 1 => {
                format!("it reaches {reachable} of {masters} masters")
            }
            Coverage::Minority { masters, .. } => {
                format!("they cannot reach a majority of the {masters} masters")
            }
            Coverage::Unassigned(count) => format!("{count} slots are unassigned"),
            Coverage::OwnerFailed(_) => "a master is marked as FAIL".to_owned(),
        }
    }

    /// Explains why masters refused their vote.
    fn denial(&self, why: Denial, rival: Option<NodeNo>, masters: usize) -> String {
        let have = verb(masters, "it has", "they have");
        match why {
            Denial::OldRequest(epoch) => format!("the request is outdated (epoch {epoch})"),
            Denial::AlreadyVoted => match rival {
                Some(rival) => format!("{have} already voted for {}", self.name(rival)),
                None => format!("{have} already voted in this epoch"),
            },
            Denial::IsMaster => "it is a master".to_owned(),
            Denial::MasterUnknown => "its master is unknown".to_owned(),
            Denial::MasterUp => "its master is not marked as FAIL".to_owned(),
            Denial::JustStarted => format!("{have} only just started"),
            Denial::TooSoon(rest) => {
                format!("{have} voted for this shard recently and must wait {}", millis(rest))
            }
            Denial::OldSlot(slot, epoch) => {
                format!("slot {slot} belongs to a master with a higher config epoch ({epoch})")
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
            let know = verb(others.len(), "discovers", "discover");
            return format!("{} {know} {}", self.names.list(&others), self.name(*newcomer));
        }
        match about.iter().all(|node| nodes.contains(node)) {
            true => format!("{} discover each other", self.names.list(&nodes)),
            false => {
                let know = verb(nodes.len(), "discovers", "discover");
                format!("{} {know} {}", self.names.list(&nodes), self.names.list(&about))
            }
        }
    }
}

/// Formats the progress towards the quorum, such as `2 of 3 needed, including itself`.
fn tally_text(tally: MasterCount, suffix: &str) -> String {
    let itself = if tally.with_itself { ", including itself" } else { "" };
    format!("{} of {}{suffix}{itself}", tally.count, tally.needed)
}

/// Returns true if a replica has never connected to its master. The age of its data then counts
/// from 1970.
pub fn was_never_linked(age: Millis) -> bool {
    const DECADE: i64 = 10 * 365 * 24 * 3_600 * 1_000;
    age.0 > DECADE
}

/// Truncates a long command at a word boundary.
fn shortened(command: &str) -> String {
    const MOST: usize = 60;
    if command.chars().count() <= MOST {
        return command.to_owned();
    }
    let begin: String = command.chars().take(MOST).collect();
    let end = begin.rfind(' ').unwrap_or(begin.len());
    format!("{} ...", &begin[..end])
}

/// Splits pairs into their distinct first nodes and their distinct second nodes.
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

/// Returns the CLUSTER subcommand for an admin action.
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
        Order::ChangeEpoch => "BUMPEPOCH or SET-CONFIG-EPOCH",
        Order::ImportSlots => "MIGRATION IMPORT",
        Order::ExportSlots => "MIGRATESLOTS",
        Order::CancelMigrations => "MIGRATION CANCEL or CANCELSLOTMIGRATIONS",
    }
}
