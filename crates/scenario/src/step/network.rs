//! Steps about the network: `partition 7000 7001 | 7002`, `cut 7000 -> 7001`, `heal`.

use sim_engine::network::graph::Delay;
use std::collections::BTreeSet;

use crate::diagnostic::{Diagnostic, Topic};
use crate::roster::NoNode;
use crate::source::Bytes;
use crate::step::{Step, sabotage};
use crate::suggest;
use crate::units::{self, BadUnit};
use crate::words::{Cursor, Word};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;

/// `VERB NODE…`
pub(super) fn on_nodes(
    cursor: &mut Cursor<'_>,
    fault: fn(NodeNo) -> Fault,
) -> Result<Step, Diagnostic> {
    Ok(each(&cursor.nodes(&[])?, fault))
}

/// The same fault for each of these nodes.
pub(super) fn each(nodes: &[NodeNo], fault: impl Fn(NodeNo) -> Fault) -> Step {
    Step::Disturb(nodes.iter().map(|&node| fault(node)).collect())
}

/// The same for each path from one of the first to one of the second.
pub(super) fn each_way<T: From<NodeNo>>(
    from: &[NodeNo],
    to: &[NodeNo],
    fault: impl Fn(T, T) -> Fault,
) -> Step {
    let pairs = from.iter().flat_map(|&from| to.iter().map(move |&to| (from, to)));
    Step::Disturb(pairs.map(|(from, to)| fault(from.into(), to.into())).collect())
}

/// `partition NODE… | NODE… [| …]`; `rest` stands for all nodes that are not named.
pub(super) fn partition(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    Ok(Step::Disturb(vec![Fault::Partition(groups(cursor, "partition", |_| false)?)]))
}

/// `NODE… | NODE… [| …]` up to the end of the line or to a word that stops them.
pub(super) fn groups(
    cursor: &mut Cursor<'_>,
    verb: &str,
    stop: impl Fn(&str) -> bool,
) -> Result<Vec<Vec<NodeNo>>, Diagnostic> {
    let mut groups: Vec<Vec<NodeNo>> = Vec::new();
    let mut named: Vec<(NodeNo, Bytes)> = Vec::new();
    let mut rest_group = None;
    loop {
        if let Some(rest) = cursor.take_if("rest") {
            let here = (groups.len(), rest.span.clone());
            if rest_group.replace(here).is_some() {
                let message = "`rest` can be in only one group";
                return Err(Diagnostic::new(message, rest.span.clone(), "a second `rest`"));
            }
            groups.push(Vec::new());
        } else {
            groups.push(group(cursor, &mut named, &|word| word == "|" || stop(word))?);
        }
        if cursor.take_if("|").is_none() {
            break;
        }
    }
    if groups.len() < 2 {
        return Err(cursor
            .missing("`|` and another group of nodes")
            .hint(format!("for example `{verb} 7000 7001 | rest`")));
    }
    if let Some((group, span)) = rest_group {
        let is_named = |node: &NodeNo| named.iter().any(|(other, _)| other == node);
        groups[group] = cursor.roster().all().filter(|node| !is_named(node)).collect();
        if groups[group].is_empty() {
            let message = "no node is left for `rest`";
            return Err(Diagnostic::new(message, span, "all nodes are in other groups"));
        }
    }
    Ok(groups)
}

/// The nodes up to a word that stops them, none of which may be in a group already.
fn group(
    cursor: &mut Cursor<'_>,
    named: &mut Vec<(NodeNo, Bytes)>,
    stop: &dyn Fn(&str) -> bool,
) -> Result<Vec<NodeNo>, Diagnostic> {
    let mut group = Vec::new();
    while group.is_empty() || cursor.peek().is_some_and(|word| !stop(&word.text)) {
        let nodes = cursor.node_or_group()?;
        cursor.refuse_twice(named, &nodes)?;
        group.extend(nodes.iter().map(|(node, _)| *node));
        named.extend(nodes);
    }
    Ok(group)
}

/// `NODE… -> NODE…` up to the end of the line or to a word that stops them.
pub(super) fn ends(
    cursor: &mut Cursor<'_>,
    stop: impl Fn(&str) -> bool,
) -> Result<(Vec<NodeNo>, Vec<NodeNo>), Diagnostic> {
    let mut named = Vec::new();
    let from = group(cursor, &mut named, &|word| word == "->")?;
    let arrow = cursor.keyword("->")?;
    let to = group(cursor, &mut Vec::new(), &stop)?;
    let both = from.iter().find(|node| to.contains(node));
    if let Some(&both) = both.filter(|_| !cursor.is_example()) {
        let message = format!("node {} is on both sides", cursor.roster().name(both));
        return Err(Diagnostic::new(message, arrow.span.clone(), "from a node to itself"));
    }
    Ok((from, to))
}

/// `clients`, or nodes up to a word that stops them.
fn sites(
    cursor: &mut Cursor<'_>,
    named: &mut Vec<(NodeNo, Bytes)>,
    stop: &dyn Fn(&str) -> bool,
) -> Result<Vec<Site>, Diagnostic> {
    if cursor.take_if("clients").is_some() {
        return Ok(vec![Site::Clients]);
    }
    Ok(group(cursor, named, stop)?.into_iter().map(Site::Node).collect())
}

/// What a site is called in a mistake.
fn called(cursor: &Cursor<'_>, site: Site) -> String {
    match site {
        Site::Node(node) | Site::Beside(node) => cursor.roster().name(node),
        Site::Clients => "clients".to_owned(),
    }
}

/// `NODE… -> NODE…`, or `<->` for both directions. On one side there may be `clients`.
fn way(cursor: &mut Cursor<'_>) -> Result<Vec<(Site, Site)>, Diagnostic> {
    const BOTH: &str = "<->";
    let from = sites(cursor, &mut Vec::new(), &|word| word == "->" || word == BOTH)?;
    let is_mutual = cursor.peek().is_some_and(|word| word.text == BOTH);
    let arrow = cursor.keyword(if is_mutual { BOTH } else { "->" })?.span.clone();
    let to = sites(cursor, &mut Vec::new(), &|word| word == "and")?;
    if let Some(&both) = from.iter().find(|site| to.contains(site)).filter(|_| !cursor.is_example())
    {
        let (message, label) = match both {
            Site::Clients => {
                ("clients are on both sides".to_owned(), "between clients nothing passes")
            }
            _ => {
                (format!("node {} is on both sides", called(cursor, both)), "from a node to itself")
            }
        };
        return Err(Diagnostic::new(message, arrow, label));
    }
    let pairs = |from: &[Site], to: &[Site]| -> Vec<(Site, Site)> {
        from.iter().flat_map(|&from| to.iter().map(move |&to| (from, to))).collect()
    };
    let mut ways = pairs(&from, &to);
    if is_mutual {
        ways.extend(pairs(&to, &from));
    }
    Ok(ways)
}

/// `NODE… -> NODE… [and NODE… -> NODE…]`
fn ways(cursor: &mut Cursor<'_>) -> Result<Vec<(Site, Site)>, Diagnostic> {
    let mut ways: Vec<(Site, Site)> = Vec::new();
    loop {
        let more = way(cursor)?;
        let known: BTreeSet<&(Site, Site)> = ways.iter().collect();
        let twice = more.iter().find(|way| known.contains(way));
        if let Some(&(from, to)) = twice.filter(|_| !cursor.is_example()) {
            let [from, to] = [from, to].map(|site| called(cursor, site));
            let message = format!("the path {from} -> {to} is named twice");
            return Err(Diagnostic::new(message, cursor.last_span(), "again here"));
        }
        ways.extend(more);
        if cursor.take_if("and").is_none() {
            return Ok(ways);
        }
    }
}

/// `cut NODE… -> NODE… [and NODE… -> NODE…]`, `cut clients <-> NODE…`
pub(super) fn cut(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    Ok(Step::Disturb(vec![Fault::Cut(ways(cursor)?)]))
}

/// `heal`, or `heal NODE… -> NODE… [and NODE… -> NODE…]` for some paths
pub(super) fn heal(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    if cursor.peek().is_none() {
        return Ok(Step::Disturb(vec![Fault::Heal]));
    }
    Ok(Step::Disturb(vec![Fault::Mend(ways(cursor)?)]))
}

/// What stands at the end of a line, if it begins like a number and names no node: a value behind
/// nodes, or a node that does not exist.
pub(super) fn number_at_end<'a>(cursor: &Cursor<'a>) -> Option<&'a str> {
    let last = cursor.ahead().last()?.text.as_str();
    let is_number = last.starts_with(|c: char| c.is_ascii_digit()) && !last.contains(':');
    let is_unknown = matches!(cursor.roster().find(last), Err(NoNode::Unknown));
    (is_number && is_unknown).then_some(last)
}

/// Takes the value that stands behind nodes. A number alone may be a value without its unit as well as
/// a misspelt node without a value behind it.
pub(super) fn value_behind_nodes<T>(
    cursor: &mut Cursor<'_>,
    what: &str,
    read: impl FnOnce(&str) -> Result<T, BadUnit>,
) -> Result<T, Diagnostic> {
    let names = cursor.roster().names();
    let is_bare = |word: &&Word| word.text.bytes().all(|byte| byte.is_ascii_digit());
    if let Some(word) = cursor.peek().filter(is_bare)
        && names.iter().any(|name| suggest::nearest(&word.text, [name.as_str()]).is_some())
    {
        let label = "no node is called this, and a value needs a unit";
        return Err(Diagnostic::new(format!("expected {what}"), word.span.clone(), label)
            .hint("write the nodes, and then the value with its unit")
            .about(Topic::UnknownNode));
    }
    cursor.value(what, read)
}

/// `delay NODE… -> NODE… 50ms..80ms`
pub(super) fn delay(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let last = number_at_end(cursor);
    let is_delay = |word: &str| word.contains(char::is_alphabetic) || last == Some(word);
    let (from, to) = ends(cursor, is_delay)?;
    let range = value_behind_nodes(cursor, "a delay, such as `50ms..80ms`", units::span_range)?;
    let delay = Delay { low: range.low, high: range.high };
    Ok(each_way(&from, &to, |from, to| Fault::Delay(from, to, delay)))
}

/// `drop 10% NODE… -> NODE…`; the share may stand at the end as well. `drop 2 FAIL NODE… -> NODE…`
pub(super) fn drop(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    if sabotage::is_about_messages(cursor) {
        return sabotage::drop_next(cursor);
    }
    const SHARE: &str = "a share, such as `10%`";
    if cursor.peek().is_some_and(|word| word.text.ends_with('%')) {
        let share = cursor.value(SHARE, units::per_mille)?;
        let (from, to) = ends(cursor, |_| false)?;
        return Ok(each_way(&from, &to, |from, to| Fault::Loss(from, to, share)));
    }
    let last = number_at_end(cursor);
    let (from, to) = ends(cursor, |word| word.ends_with('%') || last == Some(word))?;
    let share = value_behind_nodes(cursor, SHARE, units::per_mille)?;
    Ok(each_way(&from, &to, |from, to| Fault::Loss(from, to, share)))
}

/// `clock NODE… +30s`, `clock NODE… drift -50ppm`
pub(super) fn clock(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let stop = |word: &str| word == "drift" || word.starts_with(['+', '-']);
    let nodes = group(cursor, &mut Vec::new(), &stop)?;
    if cursor.take_if("drift").is_some() {
        let drift = cursor.value("a drift, such as `50ppm`", units::drift)?;
        return Ok(each(&nodes, |node| Fault::Drift(node, drift)));
    }
    let what = "a jump, such as `+30s` or `-5s`, or `drift 50ppm`";
    let by = cursor.value(what, units::signed_duration)?;
    if by == 0 {
        let label = "no time at all";
        return Err(Diagnostic::new("this changes nothing", cursor.last_span(), label));
    }
    Ok(each(&nodes, |node| Fault::ClockJump(node, by)))
}
