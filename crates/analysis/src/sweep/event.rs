//! Defines and parses the events that start or end a measurement, such as `crash`, `fail last` or
//! `ok by 7001`.

use crate::sweep::measure::BadMeasure;
use sim_engine::NodeNo;
use sim_scenario::NodeDirectory;

/// An event that starts or ends a measured interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// An external action on the cluster.
    Action(MeasuredAction),
    /// A state change on one or all nodes.
    NodeChange(MeasuredNodeChange, NodeSelector),
    /// Every running node knows every other, and no handshake is in progress.
    AllNodesKnown,
    /// The timer starts that later completes a quorum of PFAIL flags on the victim.
    NextPing,
}

/// An action applied to the cluster from outside. A node that is stopped or paused this way is
/// called the victim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MeasuredAction {
    /// A process dies abruptly from SIGKILL, SIGSEGV or a power failure.
    Crash,
    /// A process receives SIGKILL.
    Kill,
    /// A process receives SIGSEGV or executes DEBUG SEGFAULT.
    Segfault,
    /// A process receives SIGTERM.
    Stop,
    /// A process receives SIGSTOP.
    Pause,
    /// The victim receives SIGCONT.
    Resume,
    /// The victim is started again.
    Restart,
    /// The network is partitioned, or one direction is cut.
    Partition,
    /// A path that was cut, held or dropping every packet is restored.
    Heal,
    /// A node receives an admin command that changes the cluster.
    Command,
    /// A node receives CLUSTER MEET. If this happens more than once, the measurement starts at the
    /// last occurrence.
    Meet,
    /// A node receives SHUTDOWN.
    Shutdown,
    /// A fault of any kind begins, or a node receives SHUTDOWN or DEBUG SLEEP.
    Fault,
}

impl MeasuredAction {
    pub(super) fn keyword(self) -> &'static str {
        let entry = ACTIONS.iter().find(|(_, action)| *action == self);
        entry.expect("each action has a keyword").0
    }
}

/// A state change on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MeasuredNodeChange {
    /// The node flags the victim as PFAIL, or marks it as FAIL without a prior PFAIL.
    Pfail,
    /// The node marks the victim as FAIL.
    Fail,
    /// The node clears the victim's FAIL flag.
    Cleared,
    /// The node's cluster state becomes ok.
    Ok,
    /// The node's cluster state becomes fail.
    Down,
    /// The node requests votes.
    Election,
    /// The node is promoted from replica to master.
    Promotion,
}

/// Selects the node on which a state change is observed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeSelector {
    /// The first node on which the change occurs.
    First,
    /// The last running node on which the change occurs.
    Last,
    /// The victim itself.
    Victim,
    /// A specific node.
    Node(NodeNo),
}

/// The keyword for each action.
const ACTIONS: [(&str, MeasuredAction); 13] = [
    ("crash", MeasuredAction::Crash),
    ("kill", MeasuredAction::Kill),
    ("segfault", MeasuredAction::Segfault),
    ("stop", MeasuredAction::Stop),
    ("pause", MeasuredAction::Pause),
    ("resume", MeasuredAction::Resume),
    ("restart", MeasuredAction::Restart),
    ("partition", MeasuredAction::Partition),
    ("heal", MeasuredAction::Heal),
    ("command", MeasuredAction::Command),
    ("meet", MeasuredAction::Meet),
    ("shutdown", MeasuredAction::Shutdown),
    ("fault", MeasuredAction::Fault),
];

/// The keyword for each state change, with its default node selector.
const NODE_CHANGES: [(&str, MeasuredNodeChange, NodeSelector); 7] = [
    ("pfail", MeasuredNodeChange::Pfail, NodeSelector::First),
    ("fail", MeasuredNodeChange::Fail, NodeSelector::First),
    ("cleared", MeasuredNodeChange::Cleared, NodeSelector::Last),
    ("ok", MeasuredNodeChange::Ok, NodeSelector::Last),
    ("down", MeasuredNodeChange::Down, NodeSelector::First),
    ("election", MeasuredNodeChange::Election, NodeSelector::First),
    ("promotion", MeasuredNodeChange::Promotion, NodeSelector::First),
];

/// The keyword for [`Event::AllNodesKnown`].
pub(crate) const KNOWN_KEYWORD: &str = "known";

/// The keyword for [`Event::NextPing`].
pub(crate) const NEXT_PING_KEYWORD: &str = "next-ping";

/// Returns all keywords that an event can start with.
pub fn keywords() -> impl Iterator<Item = &'static str> + Clone {
    let changes = NODE_CHANGES.iter().map(|(word, ..)| *word);
    ACTIONS.iter().map(|(word, _)| *word).chain(changes).chain([KNOWN_KEYWORD, NEXT_PING_KEYWORD])
}

impl Event {
    /// Parses an event such as `crash`, `fail last` or `ok by 7001`.
    pub(crate) fn parse(text: &str, directory: &NodeDirectory) -> Result<Event, BadMeasure> {
        let mut words = text.split_whitespace();
        let keyword = words.next().unwrap_or_default();
        let arguments: Vec<&str> = words.collect();

        // A change of state takes an optional node selector.
        let node_change = NODE_CHANGES.iter().find(|(word, ..)| *word == keyword);
        if let Some(&(_, change, default_selector)) = node_change {
            let selector = if arguments.is_empty() {
                default_selector
            } else {
                parse_selector(text, &arguments, directory)?
            };
            if !change.allows_selector(selector) {
                let message = format!("`{text}`: invalid node selector for `{keyword}`");
                return Err(BadMeasure { message, hint: change.selector_choices(keyword) });
            }
            return Ok(Event::NodeChange(change, selector));
        }

        // All other events are a single word.
        let event = match ACTIONS.iter().find(|(word, _)| *word == keyword) {
            Some(&(_, action)) => Event::Action(action),
            None if keyword == KNOWN_KEYWORD => Event::AllNodesKnown,
            None if keyword == NEXT_PING_KEYWORD => Event::NextPing,
            None => return Err(BadMeasure::unknown_event(keyword)),
        };
        if !arguments.is_empty() {
            let message = format!("`{text}`: `{keyword}` takes no arguments");
            return Err(BadMeasure { message, hint: format!("write just `{keyword}`") });
        }
        Ok(event)
    }
}

/// Parses the keyword of an action that stops or pauses a process. Other actions have no victim.
pub(super) fn action_with_victim(word: &str) -> Option<MeasuredAction> {
    let &(_, action) = ACTIONS.iter().find(|(known, _)| *known == word)?;
    match action {
        MeasuredAction::Crash
        | MeasuredAction::Kill
        | MeasuredAction::Segfault
        | MeasuredAction::Stop
        | MeasuredAction::Pause => Some(action),
        _ => None,
    }
}

/// Looks up a node by name.
pub(super) fn node(
    text: &str,
    name: &str,
    directory: &NodeDirectory,
) -> Result<NodeNo, BadMeasure> {
    directory.find(name).map_err(|_| {
        let message = format!("`{text}`: unknown node `{name}`");
        let names = directory.names();
        let names = names.iter().map(String::as_str).collect::<Vec<_>>();
        let hint = sim_scenario::suggest::hint(name, names).unwrap_or_default();
        BadMeasure { message, hint }
    })
}

/// Parses a node selector: `first`, `last`, `self` or `by NODE`.
fn parse_selector(
    text: &str,
    words: &[&str],
    directory: &NodeDirectory,
) -> Result<NodeSelector, BadMeasure> {
    match words {
        ["first"] => Ok(NodeSelector::First),
        ["last"] => Ok(NodeSelector::Last),
        ["self"] => Ok(NodeSelector::Victim),
        ["by", name] => node(text, name, directory).map(NodeSelector::Node),
        _ => {
            let message = format!("`{text}`: invalid node selector");
            let hint = "one of: `first`, `last`, `self`, `by NODE`".to_owned();
            Err(BadMeasure { message, hint })
        }
    }
}

impl MeasuredNodeChange {
    /// Returns true if the selector makes sense for this change. Elections and promotions involve a
    /// single node, and the victim never flags itself.
    fn allows_selector(self, selector: NodeSelector) -> bool {
        match selector {
            NodeSelector::First | NodeSelector::Node(_) => true,
            NodeSelector::Last => {
                !matches!(self, MeasuredNodeChange::Election | MeasuredNodeChange::Promotion)
            }
            NodeSelector::Victim => {
                matches!(self, MeasuredNodeChange::Ok | MeasuredNodeChange::Down)
            }
        }
    }

    fn selector_choices(self, word: &str) -> String {
        let all = [
            ("first", NodeSelector::First),
            ("last", NodeSelector::Last),
            ("self", NodeSelector::Victim),
        ];
        let allowed = all.iter().filter(|(_, selector)| self.allows_selector(*selector));
        let listed: Vec<String> = allowed.map(|(name, _)| format!("`{word} {name}`")).collect();
        format!("one of: {}, `{word} by NODE`", listed.join(", "))
    }

    /// Returns true if the change concerns a node's view of the victim.
    pub(crate) fn is_about_victim(self) -> bool {
        matches!(
            self,
            MeasuredNodeChange::Pfail | MeasuredNodeChange::Fail | MeasuredNodeChange::Cleared
        )
    }
}
