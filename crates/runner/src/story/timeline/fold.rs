//! Merges rows in which several nodes take the same action.

use crate::story::timeline::plot::Plot;
use sim_engine::network::NodeNo;
use sim_node::effect::notice::Coverage;

impl Plot {
    /// Merges `new` into this row, or returns it if it does not belong there.
    pub(super) fn join(&mut self, new: Plot) -> Result<(), Plot> {
        match (self, new) {
            (Plot::Told(nodes, order), Plot::Told(more, same)) if *order == same => {
                unite(nodes, more);
            }
            (Plot::Disturbed(faults), Plot::Disturbed(more)) => faults.extend(more),
            (Plot::Gone(how, nodes), Plot::Gone(same, more)) if *how == same => nodes.extend(more),
            (Plot::Back(how, nodes), Plot::Back(same, more)) if *how == same => unite(nodes, more),
            (Plot::Suspects { pairs, allowed }, Plot::Suspects { pairs: more, allowed: same })
                if *allowed == same || same.is_none() && starts_alike(pairs, &more) =>
            {
                unite(pairs, more);
            }
            (Plot::Forgets(pairs), Plot::Forgets(more))
                if starts_alike(pairs, &more) || ends_alike(pairs, &more) =>
            {
                unite(pairs, more);
            }
            (Plot::Relieved { pairs }, Plot::Relieved { pairs: more })
            | (Plot::Meets(pairs), Plot::Meets(more)) => unite(pairs, more),
            (
                Plot::Tells { to, by, about, tally },
                Plot::Tells { to: same, by: more, about: whom, tally: later },
            ) if *to == same && (*about == whom || *by == more) => {
                unite(by, more);
                unite(about, whom);
                *tally = later;
            }
            (
                Plot::Decides { node, by, about, refuses, .. },
                Plot::Decides { node: same, by: from, about: more, refuses: too, .. },
            ) if *node == same && *by == from => {
                unite(about, more);
                *refuses |= too;
            }
            (
                Plot::Hears { nodes, about, refusing },
                Plot::Hears { nodes: more, about: whom, refusing: too },
            ) => {
                unite(nodes, more);
                unite(about, whom);
                unite(refusing, too);
            }
            (Plot::Refuses(nodes, why), Plot::Refuses(more, same)) if alike(*why, same) => {
                unite(nodes, more);
            }
            (Plot::Serves(nodes), Plot::Serves(more))
            | (Plot::Begins(nodes), Plot::Begins(more))
            | (Plot::Flushes(nodes), Plot::Flushes(more))
            | (Plot::GivesUp { nodes, .. }, Plot::GivesUp { nodes: more, .. }) => {
                unite(nodes, more);
            }
            (
                Plot::Votes { to, epoch, from, .. },
                Plot::Votes { to: same, epoch: too, from: more, .. },
            ) if (*to, *epoch) == (same, too) => unite(from, more),
            (
                Plot::Denies { to, epoch, from, why, rival },
                Plot::Denies { to: same, epoch: too, from: more, why: because, rival: other },
            ) if (*to, *epoch, *rival) == (same, too, other)
                && std::mem::discriminant(why) == std::mem::discriminant(&because) =>
            {
                unite(from, more);
            }
            (Plot::Astray { pairs, finds }, Plot::Astray { pairs: more, finds: same })
                if *finds == same =>
            {
                unite(pairs, more);
            }
            (Plot::Follows(nodes, master), Plot::Follows(more, same)) if *master == same => {
                unite(nodes, more);
            }
            (Plot::Clears { nodes, about }, Plot::Clears { nodes: more, about: whom }) => {
                unite(nodes, more);
                unite(about, whom);
            }
            (Plot::Moves { from, to, slots }, Plot::Moves { from: same, to: too, slots: more })
                if (*from, *to) == (same, too) =>
            {
                slots.unite(&more)
            }
            (_, new) => return Err(new),
        }
        Ok(())
    }

    /// Returns true if this row may skip over `between` to merge with an earlier row.
    pub(super) fn passes(&self, between: &Plot) -> bool {
        match self {
            Plot::Suspects { .. } => {
                matches!(between, Plot::Tells { .. } | Plot::Decides { .. } | Plot::Hears { .. })
            }
            Plot::Tells { .. } => matches!(between, Plot::Suspects { .. }),
            Plot::Hears { .. } => matches!(between, Plot::Waits { .. } | Plot::Suspects { .. }),
            Plot::Votes { .. } => {
                matches!(between, Plot::Denies { .. } | Plot::Votes { .. } | Plot::Wins { .. })
            }
            Plot::Denies { .. } => matches!(between, Plot::Denies { .. } | Plot::Votes { .. }),
            Plot::Serves(_)
            | Plot::Begins(_)
            | Plot::Clears { .. }
            | Plot::Follows(..)
            | Plot::Relieved { .. } => {
                matches!(
                    between,
                    Plot::Serves(_)
                        | Plot::Clears { .. }
                        | Plot::Follows(..)
                        | Plot::Relieved { .. }
                        | Plot::Hears { .. }
                )
            }
            Plot::Moves { .. } => matches!(between, Plot::Moves { .. }),
            _ => false,
        }
    }
}

/// Appends the items that are not already present.
fn unite<T: PartialEq>(all: &mut Vec<T>, more: Vec<T>) {
    for one in more {
        if !all.contains(&one) {
            all.push(one);
        }
    }
}

/// Returns true if all pairs have the same first node.
fn starts_alike(pairs: &[(NodeNo, NodeNo)], more: &[(NodeNo, NodeNo)]) -> bool {
    pairs.iter().chain(more).all(|pair| pair.0 == pairs[0].0)
}

/// Returns true if all pairs have the same second node.
fn ends_alike(pairs: &[(NodeNo, NodeNo)], more: &[(NodeNo, NodeNo)]) -> bool {
    pairs.iter().chain(more).all(|pair| pair.1 == pairs[0].1)
}

/// Returns true if two reasons are of the same kind, ignoring their details.
fn alike(one: Coverage, other: Coverage) -> bool {
    std::mem::discriminant(&one) == std::mem::discriminant(&other)
}
