//! Merges rows in which several nodes take the same action.

use crate::story::Observation;
use crate::story::row::RowContent;
use sim_engine::network::NodeNo;
use sim_node::effect::notice::Coverage;

impl RowContent {
    /// Merges `new` into this row. If the two cannot be merged, `new` is returned as the error.
    ///
    /// Rows merge if they are of the same kind, and agree on the details that their sentence states
    /// only once.
    pub(super) fn join(&mut self, new: RowContent) -> Result<(), RowContent> {
        match (self, new) {
            (RowContent::Told(nodes, order), RowContent::Told(more, new_order))
                if *order == new_order =>
            {
                extend_unique(nodes, more);
            }
            (RowContent::Disturbed(faults), RowContent::Disturbed(more)) => faults.extend(more),
            (RowContent::Gone(cause, nodes), RowContent::Gone(new_cause, more))
                if *cause == new_cause =>
            {
                nodes.extend(more)
            }
            (RowContent::Back(kind, nodes), RowContent::Back(new_kind, more))
                if *kind == new_kind =>
            {
                extend_unique(nodes, more)
            }
            (
                RowContent::Suspects { pairs, allowed },
                RowContent::Suspects { pairs: more, allowed: new_allowed },
            ) if *allowed == new_allowed
                || (new_allowed.is_none() && have_same_observer(pairs, &more)) =>
            {
                extend_unique(pairs, more);
            }
            (RowContent::Forgets(pairs), RowContent::Forgets(more))
            | (RowContent::NewId(pairs), RowContent::NewId(more))
                if have_same_observer(pairs, &more) || have_same_peer(pairs, &more) =>
            {
                extend_unique(pairs, more);
            }
            (RowContent::Relieved { pairs }, RowContent::Relieved { pairs: more })
            | (RowContent::Meets(pairs), RowContent::Meets(more)) => extend_unique(pairs, more),
            (
                RowContent::Tells { to, by, about, tally },
                RowContent::Tells { to: new_to, by: new_by, about: new_about, tally: new_tally },
            ) if *to == new_to && (*about == new_about || *by == new_by) => {
                extend_unique(by, new_by);
                extend_unique(about, new_about);
                *tally = new_tally;
            }
            (
                RowContent::Decides { node, by, about, refuses, .. },
                RowContent::Decides {
                    node: new_node,
                    by: new_by,
                    about: new_about,
                    refuses: new_refuses,
                    ..
                },
            ) if *node == new_node && *by == new_by => {
                extend_unique(about, new_about);
                *refuses |= new_refuses;
            }
            (
                RowContent::Hears { nodes, about, refusing },
                RowContent::Hears { nodes: new_nodes, about: new_about, refusing: new_refusing },
            ) => {
                extend_unique(nodes, new_nodes);
                extend_unique(about, new_about);
                extend_unique(refusing, new_refusing);
            }
            (RowContent::Refuses(nodes, why), RowContent::Refuses(more, new_why))
                if is_same_kind(*why, new_why) =>
            {
                extend_unique(nodes, more);
            }
            (RowContent::Serves(nodes), RowContent::Serves(more))
            | (RowContent::Begins(nodes), RowContent::Begins(more))
            | (RowContent::Flushes(nodes), RowContent::Flushes(more))
            | (RowContent::GivesUp { nodes, .. }, RowContent::GivesUp { nodes: more, .. }) => {
                extend_unique(nodes, more);
            }
            (
                RowContent::Votes { to, epoch, from, .. },
                RowContent::Votes { to: new_to, epoch: new_epoch, from: more, .. },
            ) if (*to, *epoch) == (new_to, new_epoch) => extend_unique(from, more),
            (
                RowContent::Denies { to, epoch, from, why, rival },
                RowContent::Denies {
                    to: new_to,
                    epoch: new_epoch,
                    from: more,
                    why: new_why,
                    rival: new_rival,
                },
            ) if (*to, *epoch, *rival) == (new_to, new_epoch, new_rival)
                && std::mem::discriminant(why) == std::mem::discriminant(&new_why) =>
            {
                extend_unique(from, more);
            }
            (
                RowContent::Astray { pairs, finds },
                RowContent::Astray { pairs: more, finds: new_finds },
            ) if *finds == new_finds => {
                extend_unique(pairs, more);
            }
            (RowContent::Follows(nodes, master), RowContent::Follows(more, new_master))
                if *master == new_master =>
            {
                extend_unique(nodes, more);
            }
            (
                RowContent::Clears { nodes, about },
                RowContent::Clears { nodes: new_nodes, about: new_about },
            ) => {
                extend_unique(nodes, new_nodes);
                extend_unique(about, new_about);
            }
            (
                RowContent::Moves { from, to, slots },
                RowContent::Moves { from: new_from, to: new_to, slots: more },
            ) if (*from, *to) == (new_from, new_to) => slots.union_with(&more),
            (_, new) => return Err(new),
        }
        Ok(())
    }

    /// Returns true if this row can be merged into an earlier row even though the row `between`
    /// separates them.
    ///
    /// The events of one protocol phase interleave across nodes, and would otherwise form many
    /// rows.
    pub(super) fn may_skip(&self, between: &RowContent) -> bool {
        match self {
            RowContent::Suspects { .. } => {
                matches!(
                    between,
                    RowContent::Tells { .. }
                        | RowContent::Decides { .. }
                        | RowContent::Hears { .. }
                )
            }
            RowContent::Tells { .. } => matches!(between, RowContent::Suspects { .. }),
            RowContent::Hears { .. } => {
                matches!(between, RowContent::Waits { .. } | RowContent::Suspects { .. })
            }
            RowContent::Votes { .. } => {
                matches!(
                    between,
                    RowContent::Denies { .. } | RowContent::Votes { .. } | RowContent::Wins { .. }
                )
            }
            RowContent::Denies { .. } => {
                matches!(between, RowContent::Denies { .. } | RowContent::Votes { .. })
            }
            RowContent::Serves(_)
            | RowContent::Begins(_)
            | RowContent::Clears { .. }
            | RowContent::Follows(..)
            | RowContent::Relieved { .. } => {
                matches!(
                    between,
                    RowContent::Serves(_)
                        | RowContent::Clears { .. }
                        | RowContent::Follows(..)
                        | RowContent::Relieved { .. }
                        | RowContent::Hears { .. }
                        | RowContent::Observed(
                            _,
                            Observation::FullResync | Observation::PartialResync
                        )
                )
            }
            RowContent::NewId(_) => {
                matches!(between, RowContent::Decides { .. } | RowContent::Hears { .. })
            }
            RowContent::Moves { .. } => matches!(between, RowContent::Moves { .. }),
            _ => false,
        }
    }
}

/// Appends the items that are not already present.
fn extend_unique<T: PartialEq>(all: &mut Vec<T>, more: Vec<T>) {
    for one in more {
        if !all.contains(&one) {
            all.push(one);
        }
    }
}

/// Returns true if all pairs have the same first node.
fn have_same_observer(pairs: &[(NodeNo, NodeNo)], more: &[(NodeNo, NodeNo)]) -> bool {
    pairs.iter().chain(more).all(|pair| pair.0 == pairs[0].0)
}

/// Returns true if all pairs have the same second node.
fn have_same_peer(pairs: &[(NodeNo, NodeNo)], more: &[(NodeNo, NodeNo)]) -> bool {
    pairs.iter().chain(more).all(|pair| pair.1 == pairs[0].1)
}

/// Returns true if two reasons are of the same kind, ignoring their details.
fn is_same_kind(one: Coverage, other: Coverage) -> bool {
    std::mem::discriminant(&one) == std::mem::discriminant(&other)
}
