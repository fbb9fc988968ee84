//! Finds the periods in which slots move one at a time. A slot can be unserved for a moment while
//! it changes owner, and these gaps are described together instead of as separate outages.

use serde::Serialize;

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::slot_moves;

/// A longer gap is an outage of its own. All times are in microseconds.
const GAP_MAX: u64 = 50_000;
/// `slot_moves` merges the moves of this period into one event at its end.
const MOVE_DELAY: u64 = slot_moves::MERGE_WINDOW.0;
const PAUSE_MAX: u64 = 1_000_000;

#[derive(Serialize)]
pub(super) struct MigrationPeriods {
    pub(super) from: u64,
    pub(super) to: u64,
    #[serde(skip)]
    pub(super) longest_gap: u64,
}

pub(super) fn find(events: &[PageEvent]) -> Vec<MigrationPeriods> {
    let mut services = Vec::new();
    let mut moves = Vec::new();
    for event in events {
        match event.what {
            PageEventKind::Service(ref service) if !event.found => {
                services.push((event.at, service))
            }
            PageEventKind::Slots { node, from: Some(_), to, .. } if to == Some(node) => {
                moves.push(event.at)
            }
            _ => {}
        }
    }

    let mut periods: Vec<MigrationPeriods> = Vec::new();
    let mut is_open = false;
    let mut had_outage = false;
    for (&(from, service), &(to, next)) in services.iter().zip(services.iter().skip(1)) {
        let is_brief = !had_outage && !next.texts.has_outage && to - from <= GAP_MAX;
        had_outage = service.texts.has_outage;
        if !service.texts.has_outage {
            continue;
        }

        // A failover interrupts a shard, whereas a slot between two owners belongs to none.
        let next_move = moves.get(moves.partition_point(|&at| at < from));
        if !is_brief
            || service.has_affected_shard()
            || next_move.is_none_or(|&at| at > to + MOVE_DELAY)
        {
            is_open = false;
            continue;
        }

        match periods.last_mut() {
            Some(last) if is_open && from - last.to <= PAUSE_MAX => {
                last.to = to;
                last.longest_gap = last.longest_gap.max(to - from);
            }
            _ => periods.push(MigrationPeriods { from, to, longest_gap: to - from }),
        }
        is_open = true;
    }
    periods
}
