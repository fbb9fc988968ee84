//! Describes the faults that delay, drop or hold back the traffic on some paths.

use crate::trace::cuts::{PathGroup, PathSet, group_by_direction};
use crate::trace::format::duration;
use crate::trace::formatter::EventFormatter;
use sim_engine::{Delay, Fault, Interception, MessageMatch, Site};

/// The words around the paths in the description of a fault.
#[derive(PartialEq, Eq)]
struct Wording {
    subject: String,
    predicate: String,
}

impl EventFormatter<'_> {
    /// Describes simultaneous faults by the groups of paths that they affect alike. Returns `None` if
    /// one of them concerns no single path.
    pub(super) fn describe_impairments(&self, faults: &[Fault]) -> Option<String> {
        let mut groups: Vec<(Wording, PathSet)> = Vec::new();
        for fault in faults {
            let (path, wording) = wording_of(fault)?;
            match groups.last_mut() {
                Some((last, paths)) if *last == wording => drop(paths.insert(path)),
                _ => groups.push((wording, PathSet::from([path]))),
            }
        }

        let mut clauses = Vec::new();
        for (Wording { subject, predicate }, paths) in groups {
            let routes = self.describe_routes(&paths).join(", and ");
            clauses.push(format!("{subject} {routes} {predicate}"));
        }
        Some(clauses.join("; "))
    }

    /// Returns phrases such as "between 7000 and 7001" and "from 7000 to 7002".
    fn describe_routes(&self, paths: &PathSet) -> Vec<String> {
        let (two_way, one_way) = group_by_direction(paths);
        let mut routes = Vec::new();
        for PathGroup { from, to } in two_way {
            let is_pair = from.len() == 1 && to.len() == 1;
            let [from, to] = [from, to].map(|sites| self.list_sites(&sites));
            if is_pair {
                routes.push(format!("between {from} and {to}"));
            } else {
                routes.push(format!("from {from} to {to} and back"));
            }
        }
        for PathGroup { from, to } in one_way {
            routes.push(format!("from {} to {}", self.list_sites(&from), self.list_sites(&to)));
        }
        routes
    }
}

fn wording_of(fault: &Fault) -> Option<((Site, Site), Wording)> {
    let traffic = || "traffic".to_owned();
    let (from, to, subject, predicate) = match *fault {
        Fault::Delay(from, to, Delay::NONE) => (from, to, traffic(), "is no longer delayed".into()),
        Fault::Delay(from, to, Delay { low, high }) => {
            let least = if low < high { format!("{} to ", duration(low)) } else { String::new() };
            (from, to, traffic(), format!("is delayed by {least}{}", duration(high)))
        }
        Fault::Loss(from, to, 0) => (from, to, traffic(), "no longer loses packets".into()),
        Fault::Loss(from, to, per_mille) => {
            let percent = f64::from(per_mille) / 10.0;
            (from, to, traffic(), format!("loses {percent}% of its packets"))
        }
        Fault::Trap((from, to, messages), action) => {
            let (subject, predicate) = describe_interception(messages, action);
            (from.into(), to.into(), subject, predicate.into())
        }
        Fault::Release(from, to) => {
            (from.into(), to.into(), traffic(), "is no longer held back".into())
        }
        _ => return None,
    };
    Some(((from, to), Wording { subject, predicate }))
}

fn describe_interception(messages: MessageMatch, action: Interception) -> (String, &'static str) {
    let kind = match messages {
        MessageMatch::Bus(kind) => kind.counter_name().to_uppercase(),
        MessageMatch::Replication => "replication".to_owned(),
    };
    match action {
        Interception::Hold if messages == MessageMatch::Replication => {
            ("the replication stream".to_owned(), "is held back")
        }
        Interception::Hold => (format!("the next {kind} message"), "will be held back"),
        Interception::Lose(1) => (format!("the next {kind} message"), "will be dropped"),
        Interception::Lose(count) => {
            (format!("the next {count} {kind} messages"), "will be dropped")
        }
    }
}
