//! Filters out failure reports about nodes that the receiver has already marked as FAIL. They have
//! no effect, and in a large cluster they make up almost all reports.

use std::collections::{BTreeMap, BTreeSet};

use crate::page::event::{PageEvent, PageEventKind};

/// The senders of suppressed failure reports, keyed by (observer, failed node). If the FAIL flag is
/// cleared, the reports count again and are emitted.
#[derive(Debug, Default)]
pub(super) struct RedundantReports {
    suppressed: BTreeMap<(u32, u32), BTreeSet<u32>>,
}

impl RedundantReports {
    /// Processes the next event and returns the events to emit in its place.
    ///
    /// Failure reports about a peer are redundant while a node has it marked as FAIL, so they are
    /// held back until the flag is cleared.
    pub(super) fn filter(&mut self, event: PageEvent) -> Vec<PageEvent> {
        match event.what {
            // From now on, the node's failure reports about this peer are suppressed.
            PageEventKind::Fail { node, about, .. } => {
                self.suppressed.entry((node, about)).or_default();
            }
            PageEventKind::Reported { node, about, by } => {
                if let Some(reporters) = self.suppressed.get_mut(&(node, about)) {
                    reporters.insert(by);
                    return Vec::new();
                }
            }
            PageEventKind::ReportOver { node, about, by } => {
                if let Some(reporters) = self.suppressed.get_mut(&(node, about)) {
                    let was_suppressed = reporters.remove(&by);
                    if was_suppressed {
                        return Vec::new();
                    }
                }
            }
            // Without the FAIL flag, the suppressed reports count again.
            PageEventKind::Cleared { node, about } => {
                let time = event.at;
                let mut events = vec![event];
                for by in self.suppressed.remove(&(node, about)).unwrap_or_default() {
                    let report = PageEventKind::Reported { node, about, by };
                    events.push(PageEvent::without_caption(time, report));
                }
                return events;
            }
            PageEventKind::Forgotten { node, about } => {
                self.suppressed.remove(&(node, about));
            }
            PageEventKind::Up { node, how: "started" } => {
                self.suppressed.retain(|&(observer, _), _| observer != node);
            }
            _ => {}
        }
        vec![event]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::page::event::FailBasis;

    fn emitted_counts(events: Vec<PageEventKind>) -> Vec<usize> {
        let mut surplus = RedundantReports::default();
        let events = events.into_iter().map(|what| PageEvent::new(0, what));
        events.map(|event| surplus.filter(event).len()).collect()
    }

    #[test]
    fn redundant_reports_are_deferred_until_fail_clears() {
        let (node, about) = (1, 0);
        let fail = || PageEventKind::Fail {
            node,
            about,
            basis: FailBasis::Quorum,
            by: None,
            reporters: vec![2],
            needed: 2,
            missed: vec![],
        };
        let reported = |by| PageEventKind::Reported { node, about, by };
        let over = |by| PageEventKind::ReportOver { node, about, by };
        let cleared = PageEventKind::Cleared { node, about };
        let events = vec![
            reported(2),
            fail(),
            reported(3),
            reported(4),
            over(2),
            over(3),
            cleared,
            reported(3),
        ];
        assert_eq!(emitted_counts(events), [1, 1, 0, 0, 1, 0, 2, 1]);
    }
}
