//! Writes a set of paths with few arrows, as in `7000 7003 <-> rest`.

use std::collections::BTreeSet;

use crate::node_directory::NodeDirectory;
use crate::step::text::fault::{self, affected_paths, can_share_side, side};
use crate::step::{Pattern, Step};
use sim_engine::{Fault, Site};

/// Replaces the paths in `line`, which is the text of `step`, if they have a shorter form.
pub(super) fn shorten(line: String, step: &Step, directory: &NodeDirectory) -> String {
    let paths = match step {
        Step::Pattern(Pattern::FlapPaths { paths, .. }) => paths.clone(),
        Step::Faults(faults) => match faults.as_slice() {
            [Fault::Cut(paths) | Fault::Mend(paths)] => paths.clone(),
            [Fault::Delay(..) | Fault::Loss(..), ..] => affected_paths(faults),
            _ => return line,
        },
        _ => return line,
    };

    let long = fault::paths(&paths, directory);
    let short = arrows(paths.into_iter().collect(), directory).join(" and ");
    if short.len() < long.len() { line.replacen(&long, &short, 1) } else { line }
}

fn arrows(paths: BTreeSet<(Site, Site)>, directory: &NodeDirectory) -> Vec<String> {
    let (mutual, one_way): (BTreeSet<_>, BTreeSet<_>) =
        paths.iter().partition(|&&(from, to)| paths.contains(&(to, from)));

    let mut arrows = Vec::new();
    for (mut remaining, arrow) in [(mutual, "<->"), (one_way, "->")] {
        while let Some((sources, destinations)) = first_block(&remaining) {
            for &from in &sources {
                for &to in &destinations {
                    remaining.remove(&(from, to));
                    remaining.remove(&(to, from));
                }
            }
            arrows.push(format_arrow(&sources, arrow, &destinations, directory));
        }
    }
    arrows
}

/// Returns all sources that have a path to each destination of the first one, and those destinations.
fn first_block(paths: &BTreeSet<(Site, Site)>) -> Option<(Vec<Site>, Vec<Site>)> {
    let &(first_source, first_destination) = paths.first()?;

    let mut destinations = Vec::new();
    for &(_, to) in paths.iter().take_while(|&&(from, _)| from == first_source) {
        if can_share_side(to, first_destination) {
            destinations.push(to);
        }
    }

    let mut sources = Vec::new();
    for &(from, _) in paths.iter().filter(|&&(_, to)| to == first_destination) {
        let reaches_all = destinations.iter().all(|&to| paths.contains(&(from, to)));
        if reaches_all && can_share_side(from, first_source) {
            sources.push(from);
        }
    }
    Some((sources, destinations))
}

/// Formats one arrow. If it involves every node, its larger side becomes `rest` or `all`.
fn format_arrow(
    sources: &[Site],
    arrow: &str,
    destinations: &[Site],
    directory: &NodeDirectory,
) -> String {
    let nodes = sources.iter().chain(destinations).filter(|site| site.node().is_some()).count();
    let has_clients = nodes < sources.len() + destinations.len();
    let is_abbreviated = nodes == directory.len() && sources.len().max(destinations.len()) > 1;
    let keyword = if has_clients { "all" } else { "rest" };

    let mut left = side(sources, directory);
    let mut right = side(destinations, directory);
    if is_abbreviated && sources.len() > destinations.len() {
        left = keyword.to_owned();
    } else if is_abbreviated {
        right = keyword.to_owned();
    }

    // A mutual arrow starts with the clients, or else with its smaller side.
    let starts_with_right =
        if has_clients { right == "clients" } else { sources.len() > destinations.len() };
    if arrow == "<->" && starts_with_right {
        return format!("{right} <-> {left}");
    }
    format!("{left} {arrow} {right}")
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use proptest::prelude::*;

    use super::*;
    use crate::step::Entry;
    use crate::step::text::read;
    use sim_engine::NodeNo;

    fn roster() -> NodeDirectory {
        let mut directory = NodeDirectory::default();
        for port in 7000..7005 {
            directory.add((Ipv4Addr::LOCALHOST, port).into()).unwrap();
        }
        directory
    }

    #[test]
    fn paths_are_joined_and_abbreviated() {
        for (long, short) in [
            (
                "cut clients -> 7001 and 7001 -> clients and clients -> 7004 and 7004 -> clients",
                "cut clients <-> 7001 7004",
            ),
            ("cut 7002 -> 7000 7001 and 7000 7001 -> 7002", "cut 7002 <-> 7000 7001"),
            ("cut 7000 7002 7003 7004 -> 7001 for 5s", "cut rest -> 7001 for 5s"),
            ("delay 7001 <-> 7000 7002 7003 7004 3s", "delay 7001 <-> rest 3s"),
            ("drop 10% clients -> 7000-7004", "drop 10% clients -> all"),
            ("hold PONG 7000 -> 7001", "hold PONG 7000 -> 7001"),
        ] {
            let entry = read(long, &roster()).unwrap();
            assert_eq!(entry.short_line(&roster()).unwrap(), short);
        }
    }

    proptest! {
        #[test]
        fn the_short_form_has_the_same_paths(
            pairs in prop::collection::btree_set((0..6_u32, 1..6_u32), 1..30)
        ) {
            let site = |number| if number == 5 { Site::Clients } else { NodeNo(number).into() };
            let paths: BTreeSet<_> =
                pairs.iter().map(|&(from, step)| (site(from), site((from + step) % 6))).collect();

            let line = format!("cut {}", arrows(paths.clone(), &roster()).join(" and "));
            let Entry::Step { step, .. } = read(&line, &roster()).unwrap() else { panic!("{line}") };
            let [Fault::Cut(parsed)] = &step.faults()[..] else { panic!("{line}") };
            prop_assert_eq!(BTreeSet::from_iter(parsed.iter().copied()), paths, "{}", line);
        }
    }
}
