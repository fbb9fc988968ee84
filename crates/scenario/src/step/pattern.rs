//! Time-varying partitions: `flap`, `swizzle` and `random partitions every 20s for 0s..20s until
//! 24h`.

use crate::diagnostic::Diagnostic;
use crate::step::Step;
use crate::units;
use crate::words::{Cursor, Word};
use sim_core::{Span, Time};
use sim_engine::{NodeNo, RandomPartitions, Site};

/// A sequence of partitions that a single step generates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pattern {
    /// Alternately partitions and heals the groups.
    Flap {
        groups: Vec<Vec<NodeNo>>,
        /// The interval between changes.
        interval: Span,
        /// The total duration.
        duration: Span,
    },
    /// Like `Flap`, but for one-way paths, which may start or end at the clients.
    FlapPaths { paths: Vec<(Site, Site)>, interval: Span, duration: Span },
    /// Isolates the nodes one at a time, then reconnects them one at a time in a different order.
    Swizzle {
        nodes: Vec<NodeNo>,
        /// The interval between changes.
        interval: Span,
    },
    /// Blocks paths between randomly chosen nodes.
    Random(RandomPartitions),
}

/// Parses `random partitions every 20s for 0s..20s until 24h`.
pub(super) fn parse(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    cursor.keyword("partitions")?;
    cursor.keyword("every")?;
    let mean_interval = cursor.value("a duration", units::positive_duration)?;
    cursor.keyword("for")?;
    let duration = cursor.value("a duration or a range", units::nonzero_span_range)?;
    cursor.keyword("until")?;
    // The end time is always relative to the start of the run, so the `+` is optional.
    let until = cursor.value("an end time such as `24h`", |text| {
        units::duration(text.strip_prefix('+').unwrap_or(text))
    })?;

    let partitions = RandomPartitions {
        mean_interval,
        duration: (duration.low, duration.high),
        until: Time::ZERO + until,
    };
    Ok(Step::Pattern(Pattern::Random(partitions)))
}
