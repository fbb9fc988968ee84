//! Turns the content of a timeline row into a sentence.

use crate::story::Story;
use crate::story::narration::{Names, count, millis, slots, the_slots, verb};
use crate::story::timeline::builder::Draft;
use crate::story::timeline::row::{MasterCount, RowContent, StartKind};
use sim_engine::network::NodeNo;
use sim_node::effect::notice::{AdminCommand, Coverage, Denial};
use sim_scenario::roster::Roster;
use sim_store::slot::SlotSet;
use sim_store::time::Millis;

/// Formats timeline rows using the display names of the nodes.
pub(in crate::story) struct RowFormatter<'a> {
    pub(in crate::story) names: &'a Names,
    pub(in crate::story) roster: &'a Roster,
    /// True for a run on real servers, where only the observed state can serve as a reason.
    is_real: bool,
}

impl<'a> RowFormatter<'a> {
    pub(in crate::story) fn new(names: &'a Names, story: &'a Story<'_>) -> RowFormatter<'a> {
        RowFormatter { names, roster: &story.plan.roster, is_real: story.is_real() }
    }
}

impl RowFormatter<'_> {
    pub(super) fn name(&self, node: NodeNo) -> &str {
        self.names.of_node(node)
    }

    /// Returns the description of a row.
    pub(in crate::story) fn sentence(&self, row: &Draft) -> String {
        let list = |nodes: &[NodeNo]| self.names.list(nodes);
        match &row.content {
            RowContent::Typed(event) if event.starts_with("pod ") => event.clone(),
            RowContent::Typed(command) => shortened(command),
            RowContent::Told(nodes, order) => {
                let receive = verb(nodes.len(), "receives", "receive");
                format!("{} {receive} CLUSTER {}", list(nodes), command(*order))
            }
            RowContent::Disturbed(faults) => self.disturbed(faults, row.sides.as_ref()),
            RowContent::Gone(how, nodes) => self.stopped(*how, nodes),
            RowContent::Back(how, nodes) => {
                let one = nodes.len();
                let what = match how {
                    StartKind::Started => verb(one, "starts", "start"),
                    StartKind::Restarted => verb(one, "restarts", "restart"),
                    StartKind::Resumed => verb(one, "resumes (SIGCONT)", "resume (SIGCONT)"),
                };
                format!("{} {what}", list(nodes))
            }
            RowContent::Suspects { pairs, allowed } => self.suspects(pairs, *allowed),
            RowContent::Relieved { pairs } => {
                let (nodes, about) = ends(pairs);
                let reach = verb(nodes.len(), "reaches", "reach");
                if nodes.len() > 1 && about.iter().all(|node| nodes.contains(node)) {
                    return format!("{} reach each other again", list(&nodes));
                }
                format!("{} {reach} {} again", list(&nodes), self.names.all(&about, "or"))
            }
            RowContent::Tells { to, by, about, tally } => {
                let reports = verb(by.len() * about.len(), "a failure report", "failure reports");
                let (to, tally) = (self.name(*to), tally_text(*tally, " needed"));
                format!("{to} gets {reports} for {} from {}: {tally}", list(about), list(by))
            }
            RowContent::Decides { node, by, about, tally, again, refuses } => {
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
                format!(
                    "{node} marks {about} as FAIL: a {report} from {by} completes the quorum ({tally}){then}"
                )
            }
            RowContent::Hears { nodes, about, refusing } => self.recovered(nodes, about, refusing),
            RowContent::Refuses(nodes, why) => {
                let refuse = verb(nodes.len(), "refuses", "refuse");
                if self.is_real && matches!(why, Coverage::Served { .. }) {
                    return format!("{} {refuse} clients", list(nodes));
                }
                format!("{} {refuse} clients: {}", list(nodes), self.reason(*why, nodes.len()))
            }
            RowContent::Begins(nodes) => {
                format!("{} {} serving clients", list(nodes), verb(nodes.len(), "starts", "start"))
            }
            RowContent::Serves(nodes) => {
                format!("{} {} clients again", list(nodes), verb(nodes.len(), "serves", "serve"))
            }
            RowContent::Waits { node, delay, rank } => {
                let why = match rank {
                    0 => String::new(),
                    1 => " (1 replica goes first)".to_owned(),
                    _ => format!(" ({rank} replicas go first)"),
                };
                let delay = millis(*delay);
                format!("{} schedules an election in {delay}, rank {rank}{why}", self.name(*node))
            }
            RowContent::TooOld { node, age, .. } if was_never_linked(*age) => {
                format!(
                    "{} cannot fail over: it has not synced since it started or got this master",
                    self.name(*node)
                )
            }
            RowContent::TooOld { node, age, allowed } => format!(
                "{} cannot fail over: its data is {} old, and the limit is {}",
                self.name(*node),
                millis(*age),
                millis(*allowed)
            ),
            RowContent::Asks(node, epoch) => {
                format!("{} requests votes in epoch {epoch}", self.name(*node))
            }
            RowContent::Votes { to, from, needed, .. } => {
                let votes = verb(from.len(), "votes", "vote");
                let noun = verb(from.len(), "vote", "votes");
                let tally = format!("{} {noun}, {needed} needed", from.len());
                format!("{} {votes} for {}: {tally}", list(from), self.name(*to))
            }
            RowContent::Denies { to, from, why, rival, .. } => {
                let (to, why) = (self.name(*to), self.denial(*why, *rival, from.len()));
                let vote = verb(from.len(), "refuses to vote", "refuse to vote");
                format!("{} {vote} for {to}: {why}", list(from))
            }
            RowContent::GivesUp { nodes, votes, needed } => match nodes.as_slice() {
                [one] => {
                    let votes = format!("{votes} of the {needed} votes needed");
                    format!("{} loses the election: timed out with {votes}", self.name(*one))
                }
                _ => format!("{} lose the election: timed out without a majority", list(nodes)),
            },
            RowContent::Wins { node, slots: taken, epoch, elected } => {
                let (node, slots) = (self.name(*node), slots(taken));
                match elected {
                    true => format!("{node} is promoted to master of {slots} in epoch {epoch}"),
                    false => {
                        format!("{node} takes over {slots} without an election, in epoch {epoch}")
                    }
                }
            }
            RowContent::Follows(nodes, master) => match nodes.len() {
                1 => format!("{} becomes a replica of {}", list(nodes), self.name(*master)),
                _ => format!("{} become replicas of {}", list(nodes), self.name(*master)),
            },
            RowContent::Migrates { node, from, to } => format!(
                "{} migrates from {} to the orphaned master {}",
                self.name(*node),
                self.name(*from),
                self.name(*to)
            ),
            RowContent::Clears { nodes, about } => {
                let clear = verb(nodes.len(), "clears", "clear");
                format!("{} {clear} FAIL for {}", list(nodes), list(about))
            }
            RowContent::Yields(node, to) => {
                let (node, to) = (self.name(*node), self.name(*to));
                format!("{node} pauses writes until {to} has caught up")
            }
            RowContent::Moves { from, to, slots } => self.moves(*from, *to, slots),
            RowContent::MovesAtOnce { from, to, slots, begins } => {
                let (from, to) = (self.name(*from), self.name(*to));
                let what = format!("{} {}", count(slots), verb((*slots).into(), "slot", "slots"));
                match begins {
                    true => format!("{to} starts importing {what} from {from} atomically"),
                    false => format!("{to} fails to import {what} from {from}"),
                }
            }
            RowContent::Epoch(node, epoch) => {
                format!("{} gets config epoch {epoch}", self.name(*node))
            }
            RowContent::Meets(pairs) => self.meets(pairs),
            RowContent::Forgets(pairs) => {
                let (nodes, about) = ends(pairs);
                let forget = verb(nodes.len(), "forgets", "forget");
                format!("{} {forget} {}", list(&nodes), list(&about))
            }
            RowContent::NewId(pairs) => {
                let (nodes, about) = ends(pairs);
                let (find, flag) =
                    (verb(nodes.len(), "finds", "find"), verb(nodes.len(), "flags", "flag"));
                let (nodes, about) = (list(&nodes), list(&about));
                format!(
                    "{nodes} {find} a new ID at the address of {about}, and {flag} the old ID `noaddr`"
                )
            }
            RowContent::Rejects(node, command, error) => {
                format!("{} rejects {}: {error}", self.name(*node), shortened(command))
            }
            RowContent::Clients(_, text) => text.clone(),
            RowContent::Flushes(nodes) => {
                let delete = verb(nodes.len(), "deletes all its keys", "delete all their keys");
                format!("{} {delete}", list(nodes))
            }
            RowContent::Astray { pairs, finds } => self.stale_addresses(pairs, *finds),
            RowContent::Observed(node, observation) => observation.sentence(self.name(*node)),
        }
    }

    fn suspects(&self, pairs: &[(NodeNo, NodeNo)], allowed: Option<Millis>) -> String {
        let (nodes, about) = ends(pairs);
        if pairs.iter().any(|&(one, other)| pairs.contains(&(other, one))) {
            return "each side flags the other as PFAIL".to_owned();
        }
        let flag = verb(nodes.len(), "flags", "flag");
        let why = allowed.map(|allowed| format!(": no reply for {}", millis(allowed)));
        let about = match about.len() {
            0..=4 => self.names.all(&about, if nodes.len() == 1 { "and" } else { "or" }),
            others => format!("{others} nodes"),
        };
        format!("{} {flag} {about} as PFAIL{}", self.names.list(&nodes), why.unwrap_or_default())
    }

    fn recovered(&self, nodes: &[NodeNo], about: &[NodeNo], refusing: &[NodeNo]) -> String {
        let subject = match nodes.len() {
            1 => format!("{} also marks", self.names.list(nodes)),
            2 => format!("{} also mark", self.names.list(nodes)),
            count => format!("{count} more nodes mark"),
        };
        let refuse = match refusing.len() {
            0 => String::new(),
            1 if nodes.len() == 1 => " and refuses clients".to_owned(),
            count if count >= nodes.len() => " and refuse clients".to_owned(),
            // Only some of the nodes enter `cluster_state:fail`, so list them.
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

    /// Explains why masters refused to vote.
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

/// Returns true if a replica has never connected to its master. In that case, the age of its data
/// is measured from the Unix epoch.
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

/// Unzips the pairs into two lists and removes duplicates from each.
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
fn command(order: AdminCommand) -> &'static str {
    match order {
        AdminCommand::Meet => "MEET",
        AdminCommand::Forget(_) => "FORGET",
        AdminCommand::Reset => "RESET",
        AdminCommand::Replicate => "REPLICATE",
        AdminCommand::FailOver => "FAILOVER",
        AdminCommand::ForceFailOver => "FAILOVER FORCE",
        AdminCommand::TakeOver => "FAILOVER TAKEOVER",
        AdminCommand::ChangeSlots => "ADDSLOTS or DELSLOTS",
        AdminCommand::Import(_)
        | AdminCommand::Migrate(_)
        | AdminCommand::Close(_)
        | AdminCommand::GiveSlot(..) => "SETSLOT",
        AdminCommand::ChangeEpoch => "BUMPEPOCH or SET-CONFIG-EPOCH",
        AdminCommand::ImportSlots => "MIGRATION IMPORT",
        AdminCommand::ExportSlots => "MIGRATESLOTS",
        AdminCommand::CancelMigrations => "MIGRATION CANCEL or CANCELSLOTMIGRATIONS",
    }
}
