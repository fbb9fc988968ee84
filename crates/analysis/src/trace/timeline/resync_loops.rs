//! Folds the repetitions of a resync loop into one row.

use crate::trace::format::duration;
use crate::trace::timeline::{RowContent, TimelineRow};
use sim_node::DataTask;

/// Keeps the first disconnection of each loop, and removes the replica's later disconnections with
/// the resyncs between them.
pub(super) fn fold(rows: &mut Vec<TimelineRow>) {
    for first in 0..rows.len() {
        let Some(row) = rows.get(first) else { break };
        let RowContent::ReplicaDropped { replica: Some(replica), first_drop, .. } = row.content
        else {
            continue;
        };
        let is_repeat = |row: &TimelineRow| matches!(row.content, RowContent::ReplicaDropped { first_drop: other, .. } if other == first_drop);
        let is_resync = |row: &TimelineRow| match &row.content {
            RowContent::TaskStarted(period) | RowContent::TaskEnded(period) => {
                (period.node, period.task) == (replica, DataTask::Resync)
            }
            _ => false,
        };
        let last = rows.iter().rposition(is_repeat).unwrap_or(first);
        if last == first {
            continue;
        }

        let repeats = rows[first + 1..=last].iter().filter(|&row| is_repeat(row)).count();
        let time = duration(rows[last].at.since(rows[first].at));
        let again =
            if repeats == 1 { "once more".to_owned() } else { format!("{repeats} more times") };
        rows[first].text += &format!("; the resync loops, and this happens {again} in {time}");

        // The last disconnection ends a resync that has no row any more.
        let mut end = last;
        if let Some(next) = (last..rows.len()).find(|&index| is_resync(&rows[index]))
            && matches!(rows[next].content, RowContent::TaskEnded(_))
        {
            end = next;
        }
        rows.extract_if(first + 1..=end, |row| is_repeat(row) || is_resync(row)).for_each(drop);
    }
}
