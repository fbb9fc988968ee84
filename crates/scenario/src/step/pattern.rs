//! Partitions that come and go: `random partitions every 20s for 0s..20s until 24h`, and what `flap` and
//! `swizzle` mean.

use crate::diagnostic::Diagnostic;
use crate::step::Step;
use crate::units;
use crate::words::{Cursor, Word};
use sim_engine::network::NodeNo;
use sim_engine::world::schedule::RandomPartitions;
use sim_store::time::{Span, Time};

/// Partitions that come and go while the step lasts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pattern {
    /// Groups are partitioned and healed in turn.
    Flap {
        /// The groups.
        groups: Vec<Vec<NodeNo>>,
        /// After this long it changes.
        every: Span,
        /// How long all of it lasts.
        lasts: Span,
    },
    /// Nodes are cut off one by one, and come back one by one in another order.
    Swizzle {
        /// The nodes.
        nodes: Vec<NodeNo>,
        /// The pause between two of them.
        every: Span,
    },
    /// Nodes block others at random.
    Random(RandomPartitions),
}

/// `random partitions every 20s for 0s..20s until 24h`
pub(super) fn parse(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    cursor.keyword("partitions")?;
    cursor.keyword("every")?;
    let every = cursor.value("a duration", units::positive)?;
    cursor.keyword("for")?;
    let lasts = cursor.value("a duration or a range of them", units::some_span_range)?;
    cursor.keyword("until")?;
    // It is an offset in any case, with its sign or without.
    let read = |text: &str| units::duration(text.strip_prefix('+').unwrap_or(text));
    let until = cursor.value("how long after the start, such as `24h`", read)?;
    let (lasts, until) = ((lasts.low, lasts.high), Time::ZERO + until);
    Ok(Step::Pattern(Pattern::Random(RandomPartitions { every, lasts, until })))
}
