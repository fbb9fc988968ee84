//! Network fault steps, such as `partition 7000 7001 | 7002`, `cut 7000 -> 7001` and `heal`.

use sim_engine::{Delay, Fault, NodeNo, Site};
use std::collections::BTreeSet;

use crate::diagnostic::{Diagnostic, Topic};
use crate::node_directory::{NodeDirectory, NodeLookupError};
use crate::source::ByteSpan;
use crate::step::{Step, faults};
use crate::suggest;
use crate::units::{self, InvalidValue};
use crate::words::{Cursor, Word};

/// The word for all clients: real ones, workloads and redis-cli.
const CLIENTS: &str = "clients";

/// The word for the nodes that a partition or a path does not list. It never includes the clients.
const REST: &str = "rest";

/// Parses a list of nodes and applies `fault` to each.
pub(super) fn parse_node_faults(
    cursor: &mut Cursor<'_>,
    fault: fn(NodeNo) -> Fault,
) -> Result<Step, Diagnostic> {
    Ok(fault_per_node(&cursor.nodes(&[])?, fault))
}

/// Builds a step that applies `fault` to each of `nodes`.
pub(super) fn fault_per_node(nodes: &[NodeNo], fault: impl Fn(NodeNo) -> Fault) -> Step {
    Step::Faults(nodes.iter().map(|&node| fault(node)).collect())
}

/// Builds a step that applies `fault` to every path from a node in `from` to a node in `to`.
pub(super) fn fault_per_path(
    from: &[NodeNo],
    to: &[NodeNo],
    fault: impl Fn(NodeNo, NodeNo) -> Fault,
) -> Step {
    Step::Faults(all_pairs(from, to).map(|(from, to)| fault(from, to)).collect())
}

/// Pairs each source with each destination.
pub(super) fn all_pairs<T: Copy>(
    sources: &[T],
    destinations: &[T],
) -> impl Iterator<Item = (T, T)> {
    sources.iter().flat_map(move |&from| destinations.iter().map(move |&to| (from, to)))
}

/// Parses `partition NODE… | NODE… [| …]`, where `rest` means all nodes that are not listed.
pub(super) fn partition(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    Ok(Step::Faults(vec![match groups(cursor, "partition", |_| false)? {
        Separation::Groups(groups) => Fault::Partition(groups),
        Separation::Paths(paths) => Fault::Cut(paths),
    }]))
}

/// The parts of the network that a step separates.
pub(super) enum Separation {
    /// Groups of nodes, all of which the clients can reach.
    Groups(Vec<Vec<NodeNo>>),
    /// One-way paths.
    Paths(Vec<(Site, Site)>),
}

/// Parses `NODE… | NODE… [| …]`, up to the end of the line or a stop word. One group may include
/// `clients`.
pub(super) fn groups(
    cursor: &mut Cursor<'_>,
    verb: &str,
    stop: impl Fn(&str) -> bool,
) -> Result<Separation, Diagnostic> {
    let mut parser = PartitionParser::default();
    loop {
        parser.parse_group(cursor, &|word| word == "|" || stop(word))?;
        if cursor.take_if("|").is_none() {
            break;
        }
    }

    if parser.groups.len() < 2 {
        return Err(cursor
            .missing_word_error("`|` and another group of nodes")
            .hint(format!("separate the groups with `|`, as in `{verb} 7000 7001 | rest`")));
    }
    parser.finish(cursor.roster())
}

/// Collects the groups of a partition.
#[derive(Default)]
struct PartitionParser {
    groups: Vec<Vec<NodeNo>>,
    /// The nodes that are listed explicitly, in any group.
    named: Vec<(NodeNo, ByteSpan)>,
    rest: Option<GroupKeyword>,
    clients: Option<GroupKeyword>,
}

/// An occurrence of `rest` or `clients`.
struct GroupKeyword {
    group_index: usize,
    span: ByteSpan,
}

impl PartitionParser {
    /// Parses one group, which consists of nodes, `rest` and `clients` in any order.
    fn parse_group(
        &mut self,
        cursor: &mut Cursor<'_>,
        ends_group: &dyn Fn(&str) -> bool,
    ) -> Result<(), Diagnostic> {
        let mut nodes = Vec::new();
        loop {
            if cursor.peek_is(REST) || cursor.peek_is(CLIENTS) {
                self.record_keyword(cursor.take("a keyword")?)?;
            } else {
                let ends_nodes = |word: &str| ends_group(word) || word == CLIENTS || word == REST;
                nodes.extend(group(cursor, &mut self.named, &ends_nodes)?);
            }

            if cursor.peek().is_none_or(|word| ends_group(&word.text)) {
                self.groups.push(nodes);
                return Ok(());
            }
        }
    }

    /// Records that the current group contains `rest` or `clients`.
    fn record_keyword(&mut self, word: &Word) -> Result<(), Diagnostic> {
        let keyword = if word.text == CLIENTS { &mut self.clients } else { &mut self.rest };
        if keyword.is_some() {
            let message = format!("`{}` can only be used once", word.text);
            let label = format!("second `{}`", word.text);
            return Err(Diagnostic::new(message, word.span.clone(), label));
        }
        *keyword = Some(GroupKeyword { group_index: self.groups.len(), span: word.span.clone() });
        Ok(())
    }

    /// Expands `rest` to the nodes that are not listed, and returns the partition.
    fn finish(mut self, directory: &NodeDirectory) -> Result<Separation, Diagnostic> {
        if let Some(rest) = self.rest {
            let group = &mut self.groups[rest.group_index];
            for node in directory.all() {
                if !self.named.iter().any(|(named, _)| *named == node) {
                    group.push(node);
                }
            }
            if group.is_empty() {
                let message = "`rest` matches no nodes";
                return Err(Diagnostic::new(message, rest.span, "all nodes are in other groups"));
            }
        }

        // Groups hold only nodes, so a partition that affects the clients becomes a list of paths.
        Ok(match self.clients {
            Some(clients) => {
                Separation::Paths(paths_between(directory, &self.groups, clients.group_index))
            }
            None => Separation::Groups(self.groups),
        })
    }
}

/// Returns the paths that cross a group boundary, if the clients are in the group with the index
/// `clients`. Nodes that are not listed form one extra group.
fn paths_between(
    directory: &NodeDirectory,
    groups: &[Vec<NodeNo>],
    clients: usize,
) -> Vec<(Site, Site)> {
    let mut sites = Vec::with_capacity(directory.len() + 1);
    for node in directory.all() {
        let group_index = groups.iter().position(|group| group.contains(&node));
        sites.push((Site::Node(node), group_index));
    }
    sites.push((Site::Clients, Some(clients)));

    let mut paths = Vec::new();
    for &(from, from_group) in &sites {
        for &(to, to_group) in &sites {
            if from_group != to_group {
                paths.push((from, to));
            }
        }
    }
    paths
}

/// Parses nodes up to a stop word, rejecting any that are already in `named`.
fn group(
    cursor: &mut Cursor<'_>,
    named: &mut Vec<(NodeNo, ByteSpan)>,
    stop: &dyn Fn(&str) -> bool,
) -> Result<Vec<NodeNo>, Diagnostic> {
    let mut group = Vec::new();
    while group.is_empty() || cursor.peek().is_some_and(|word| !stop(&word.text)) {
        let nodes = cursor.node_or_group()?;
        cursor.reject_duplicates(named, &nodes)?;
        group.extend(nodes.iter().map(|(node, _)| *node));
        named.extend(nodes);
    }
    Ok(group)
}

/// One side of an arrow.
enum Side {
    /// The listed nodes, or the clients.
    Listed(Vec<Site>),
    Rest(ByteSpan),
    All,
}

impl Side {
    /// Parses `clients`, `all`, `rest`, or nodes up to a stop word.
    fn parse(cursor: &mut Cursor<'_>, stop: &dyn Fn(&str) -> bool) -> Result<Side, Diagnostic> {
        if cursor.take_if(CLIENTS).is_some() {
            return Ok(Side::Listed(vec![Site::Clients]));
        }
        if cursor.take_if("all").is_some() {
            return Ok(Side::All);
        }
        Side::parse_nodes(cursor, stop)
    }

    /// Parses `rest`, or nodes up to a stop word.
    fn parse_nodes(
        cursor: &mut Cursor<'_>,
        stop: &dyn Fn(&str) -> bool,
    ) -> Result<Side, Diagnostic> {
        if let Some(word) = cursor.take_if(REST) {
            return Ok(Side::Rest(word.span.clone()));
        }
        let nodes = group(cursor, &mut Vec::new(), stop)?;
        Ok(Side::Listed(nodes.into_iter().map(Site::Node).collect()))
    }

    /// Returns the sites of this side. The meaning of `rest` depends on the `opposite` side.
    fn expand(&self, opposite: &Side, directory: &NodeDirectory) -> Result<Vec<Site>, Diagnostic> {
        let nodes = directory.all().map(Site::Node);
        let span = match self {
            Side::Listed(sites) => return Ok(sites.clone()),
            Side::All => return Ok(nodes.collect()),
            Side::Rest(span) => span.clone(),
        };

        let unlisted: Vec<Site> = match opposite {
            Side::Listed(listed) => nodes.filter(|node| !listed.contains(node)).collect(),
            Side::All => Vec::new(),
            Side::Rest(second) => {
                let label = "expected a list of nodes";
                return Err(Diagnostic::new("`rest` is on both sides", second.clone(), label)
                    .hint("`rest` means the nodes that the other side does not list"));
            }
        };
        if unlisted.is_empty() {
            let label = "all nodes are on the other side";
            return Err(Diagnostic::new("`rest` matches no nodes", span, label));
        }
        Ok(unlisted)
    }
}

/// Parses `NODE… -> NODE…`, up to the end of the line or a stop word. One side may be `rest`.
pub(super) fn endpoints(
    cursor: &mut Cursor<'_>,
    stop: impl Fn(&str) -> bool,
) -> Result<(Vec<NodeNo>, Vec<NodeNo>), Diagnostic> {
    let left = Side::parse_nodes(cursor, &|word| word == "->")?;
    let arrow = cursor.keyword("->")?;
    let right = Side::parse_nodes(cursor, &stop)?;

    let from = left.expand(&right, cursor.roster())?;
    let to = right.expand(&left, cursor.roster())?;
    reject_overlap(cursor, &from, &to, arrow)?;

    let nodes = |sites: &[Site]| sites.iter().filter_map(|site| site.node()).collect();
    Ok((nodes(&from), nodes(&to)))
}

/// Rejects a site that is on both sides of an arrow.
fn reject_overlap(
    cursor: &Cursor<'_>,
    from: &[Site],
    to: &[Site],
    arrow: &Word,
) -> Result<(), Diagnostic> {
    // Two placeholders may have been given the same sample value.
    if cursor.is_example() {
        return Ok(());
    }
    let Some(&shared) = from.iter().find(|site| to.contains(site)) else { return Ok(()) };

    let span = arrow.span.clone();
    match shared {
        Site::Clients => {
            let message = "clients are on both sides";
            Err(Diagnostic::new(message, span, "there is no traffic between clients"))
        }
        node => {
            let message = format!("node {} is on both sides", site_name(cursor, node));
            Err(Diagnostic::new(message, span, "a node has no network path to itself"))
        }
    }
}

/// Returns the name of a site for error messages.
fn site_name(cursor: &Cursor<'_>, site: Site) -> String {
    match site {
        Site::Node(node) | Site::Beside(node) => cursor.roster().name(node),
        Site::Clients => CLIENTS.to_owned(),
    }
}

/// Parses `NODE… -> NODE…`, or `<->` for both directions. A side may be `clients`, `all` or `rest`.
fn path_spec(
    cursor: &mut Cursor<'_>,
    stop: &dyn Fn(&str) -> bool,
) -> Result<Vec<(Site, Site)>, Diagnostic> {
    let left = Side::parse(cursor, &|word| word == "->" || word == "<->")?;
    let is_mutual = cursor.peek().is_some_and(|word| word.text == "<->");
    let arrow = cursor.keyword(if is_mutual { "<->" } else { "->" })?;
    let right = Side::parse(cursor, &|word| word == "and" || stop(word))?;

    let from = left.expand(&right, cursor.roster())?;
    let to = right.expand(&left, cursor.roster())?;
    let mut paths: Vec<_> = all_pairs(&from, &to).collect();
    if is_mutual {
        paths.extend(all_pairs(&to, &from));
    }

    if !matches!(left, Side::All) && !matches!(right, Side::All) {
        reject_overlap(cursor, &from, &to, arrow)?;
        return Ok(paths);
    }

    // `all` includes the nodes of the other side, which yields loops and, with `<->`, duplicates.
    let mut seen = BTreeSet::new();
    paths.retain(|&(from, to)| from != to && seen.insert((from, to)));
    if paths.is_empty() {
        let label = "the scenario has fewer than two nodes";
        return Err(Diagnostic::new("there are no paths between nodes", arrow.span.clone(), label));
    }
    Ok(paths)
}

/// Parses `NODE… -> NODE… [and NODE… -> NODE…]`, up to the end of the line or a stop word.
pub(super) fn path_list(
    cursor: &mut Cursor<'_>,
    stop: &dyn Fn(&str) -> bool,
) -> Result<Vec<(Site, Site)>, Diagnostic> {
    let mut paths = path_spec(cursor, stop)?;
    while cursor.take_if("and").is_some() {
        let new_paths = path_spec(cursor, stop)?;

        // A line with placeholders is checked as an example, in which two placeholders may have the
        // same sample value. Duplicates are then allowed.
        let known: BTreeSet<&(Site, Site)> = paths.iter().collect();
        if !cursor.is_example()
            && let Some(&(from, to)) = new_paths.iter().find(|path| known.contains(path))
        {
            let message =
                format!("duplicate path {} -> {}", site_name(cursor, from), site_name(cursor, to));
            return Err(Diagnostic::new(message, cursor.last_span(), "listed again here"));
        }
        paths.extend(new_paths);
    }
    Ok(paths)
}

/// Parses `cut NODE… -> NODE… [and NODE… -> NODE…]` or `cut clients <-> NODE…`.
pub(super) fn cut(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    Ok(Step::Faults(vec![Fault::Cut(path_list(cursor, &|_| false)?)]))
}

/// Parses `heal`, which restores all paths, or `heal NODE… -> NODE…`, which restores only some.
pub(super) fn heal(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    if cursor.peek().is_none() {
        return Ok(Step::Faults(vec![Fault::Heal]));
    }
    Ok(Step::Faults(vec![Fault::Mend(path_list(cursor, &|_| false)?)]))
}

/// Returns the last word of the line if it starts with a digit and is not a known node. It could be
/// either a trailing value or a mistyped node.
pub(super) fn number_at_end<'a>(cursor: &Cursor<'a>) -> Option<&'a str> {
    let last = cursor.remaining().last()?.text.as_str();
    let is_number = last.starts_with(|c: char| c.is_ascii_digit()) && !last.contains(':');
    let is_unknown = matches!(cursor.roster().find(last), Err(NodeLookupError::Unknown));
    (is_number && is_unknown).then_some(last)
}

/// Parses the value that follows a node list. A bare number that looks like a port gets its own
/// error message, since it could be either a mistyped node or a value with a missing unit.
pub(super) fn value_after_nodes<T>(
    cursor: &mut Cursor<'_>,
    what: &str,
    read: impl FnOnce(&str) -> Result<T, InvalidValue>,
) -> Result<T, Diagnostic> {
    let names = cursor.roster().names();
    if let Some(word) = cursor.peek()
        && word.text.bytes().all(|byte| byte.is_ascii_digit())
        && names.iter().any(|name| suggest::nearest(&word.text, [name.as_str()]).is_some())
    {
        let label = "neither a known node nor a value with a unit";
        return Err(Diagnostic::new(format!("expected {what}"), word.span.clone(), label)
            .hint("list the nodes first, then the value with its unit")
            .with_topic(Topic::UnknownNode));
    }
    cursor.value(what, read)
}

/// Parses `delay NODE… -> NODE… 50ms..80ms`.
pub(super) fn delay(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let last = number_at_end(cursor);
    let is_delay = |word: &str| word.contains(char::is_alphabetic) || last == Some(word);
    let paths = path_list(cursor, &is_delay)?;

    let range = value_after_nodes(cursor, "a delay such as `50ms..80ms`", |text| {
        units::span_range(text).map_err(|error| error.for_latency(text))
    })?;
    let delay = Delay { low: range.low, high: range.high };
    Ok(Step::Faults(paths.into_iter().map(|(from, to)| Fault::Delay(from, to, delay)).collect()))
}

/// Parses `drop 10% NODE… -> NODE…`, where the percentage may also come last, or
/// `drop 2 FAIL NODE… -> NODE…`.
pub(super) fn drop(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    if faults::is_about_messages(cursor) {
        return faults::parse_drop_next(cursor);
    }
    const EXPECTED_PERCENTAGE: &str = "a percentage such as `10%`";
    let (share, paths) = if cursor.peek().is_some_and(|word| word.text.ends_with('%')) {
        (cursor.value(EXPECTED_PERCENTAGE, units::per_mille)?, path_list(cursor, &|_| false)?)
    } else {
        let last = number_at_end(cursor);
        let paths = path_list(cursor, &|word| word.ends_with('%') || last == Some(word))?;
        (value_after_nodes(cursor, EXPECTED_PERCENTAGE, units::per_mille)?, paths)
    };
    Ok(Step::Faults(paths.into_iter().map(|(from, to)| Fault::Loss(from, to, share)).collect()))
}

/// Parses `clock NODE… +30s` or `clock NODE… drift -50ppm`.
pub(super) fn clock(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let stop = |word: &str| word == "drift" || word.starts_with(['+', '-']);
    let nodes = match cursor.take_all_nodes() {
        Some(all) => all,
        None => group(cursor, &mut Vec::new(), &stop)?,
    };
    if cursor.take_if("drift").is_some() {
        let drift = cursor.value("a drift such as `50ppm`", units::drift)?;
        return Ok(fault_per_node(&nodes, |node| Fault::Drift(node, drift)));
    }

    let expected = "a jump such as `+30s` or `-5s`, or `drift 50ppm`";
    let jump = cursor.value(expected, units::signed_duration)?;
    if jump == 0 {
        let label = "expected a nonzero duration";
        return Err(Diagnostic::new("this clock jump has no effect", cursor.last_span(), label));
    }
    Ok(fault_per_node(&nodes, |node| Fault::ClockJump(node, jump)))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::step::{self, Context, Entry};
    use crate::words::Line;
    use sim_core::{Span, Wall};

    /// Parses a step for `node_count` nodes from port 7000 on. Also returns its `for` duration.
    fn parse(text: &str, node_count: u16) -> Result<(Step, Option<Span>), Diagnostic> {
        let mut directory = NodeDirectory::default();
        for port in 7000..7000 + node_count {
            directory.add((Ipv4Addr::LOCALHOST, port).into()).unwrap();
        }

        let line = step::normalise_line(Line::detached(text))?.without_source();
        match step::parse(&line, Context { roster: &directory, start: Wall(0) })? {
            Entry::Step { step, duration, .. } => Ok((step, duration)),
            other => panic!("{text} is not a step: {other:?}"),
        }
    }

    #[track_caller]
    fn assert_expands(short: &str, explicit: &str) {
        assert_eq!(parse(short, 3).unwrap(), parse(explicit, 3).unwrap(), "{short}");
    }

    /// Checks the error message, and the text from the start of the error to the end of the line.
    #[track_caller]
    fn assert_rejected(text: &str, node_count: u16, message: &str, location: &str) {
        let error = parse(text, node_count).unwrap_err();
        assert_eq!(error.message, message, "{text}");
        assert_eq!(&text[error.span.start..], location, "{text}");
    }

    #[test]
    fn rest_is_the_nodes_that_the_other_side_does_not_list() {
        for text in [
            "cut 7001 <-> rest",
            "cut rest -> 7001 for 5s",
            "heal 7001 <-> rest",
            "delay 7001 <-> rest 3s",
            "delay rest -> 7001 50ms..80ms for 5s",
            "drop 90% rest -> 7001",
            "drop 7001 -> rest 90% for 5s",
            "flap 7001 <-> rest every 2s for 30s",
            "drop 2 FAIL 7001 -> rest",
            "hold PONG rest -> 7001 for 5s",
            "release rest -> 7001",
        ] {
            assert_expands(text, &text.replace("rest", "7000 7002"));
        }
        assert_expands("cut 7000 7002 <-> rest", "cut 7000 7002 <-> 7001");
    }

    #[test]
    fn each_arrow_has_its_own_rest() {
        assert_expands(
            "cut 7000 -> rest and 7001 -> rest",
            "cut 7000 -> 7001 7002 and 7001 -> 7000 7002",
        );
    }

    #[test]
    fn rest_and_all_are_every_node_opposite_the_clients() {
        assert_expands("cut clients <-> rest", "cut clients <-> 7000 7001 7002");
        assert_expands("cut clients <-> all", "cut clients <-> 7000 7001 7002");
    }

    #[test]
    fn all_selects_each_path_between_distinct_nodes_once() {
        let explicit = "drop 10% 7000 -> 7001 7002 and 7001 -> 7000 7002 and 7002 -> 7000 7001";
        assert_expands("drop 10% all <-> all", explicit);
        assert_expands("drop 10% all -> all", explicit);
        assert_expands("delay 7001 <-> all 3s", "delay 7001 <-> 7000 7002 3s");
    }

    #[test]
    fn all_is_every_node_in_disk_and_clock_steps() {
        for text in [
            "lose nodes.conf all",
            "lose disk all",
            "tear nodes.conf all",
            "snapshot all",
            "restore all",
            "disarm all",
            "slow disk all 200ms",
            "slow disk all 200ms for 5s",
            "clock all +30s",
            "clock all drift -50ppm",
            "swizzle all every 1s",
        ] {
            assert_expands(text, &text.replace("all", "7000-7002"));
        }
    }

    #[test]
    fn all_cannot_be_part_of_a_list() {
        for text in [
            "lose disk all 7000",
            "lose disk 7000 all",
            "slow disk all 7000 200ms",
            "clock all 7000 +30s",
            "partition all | 7000",
        ] {
            assert!(parse(text, 3).is_err(), "{text}");
        }
    }

    #[test]
    fn rest_on_both_sides_is_rejected() {
        assert_rejected("cut rest <-> rest", 3, "`rest` is on both sides", "rest");
        assert_rejected("hold PONG rest -> rest", 3, "`rest` is on both sides", "rest");
    }

    #[test]
    fn a_step_without_paths_is_rejected() {
        assert_rejected("delay 7000-7002 -> rest 3s", 3, "`rest` matches no nodes", "rest 3s");
        assert_rejected("cut rest <-> all", 3, "`rest` matches no nodes", "rest <-> all");
        assert_rejected("cut all <-> all", 1, "there are no paths between nodes", "<-> all");
    }

    #[test]
    fn a_node_listed_on_both_sides_is_rejected() {
        assert_rejected("cut 7000 7001 -> 7001", 3, "node 7001 is on both sides", "-> 7001");
        assert_rejected("release 7001 -> 7001", 3, "node 7001 is on both sides", "-> 7001");
    }

    #[test]
    fn rest_in_a_node_list_has_a_hint() {
        let error = parse("cut 7000 -> 7001 rest", 3).unwrap_err();
        assert!(error.hint.unwrap().contains("a whole side"));
    }
}
