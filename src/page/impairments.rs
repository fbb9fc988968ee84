//! Converts the faults that delay or drop the traffic between two nodes.

use serde::Serialize;

use crate::page::event::{PageEvent, PageEventKind};
use sim_analysis::trace::{EventKind, TraceEvent};
use sim_engine::{Delay, Fault};

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum ImpairmentKind {
    Delay,
    Loss,
}

/// Returns the change that the picture shows for a `delay` or `drop` fault. The fault's caption is
/// a separate event, because one caption covers all the paths of a step.
pub(super) fn convert(event: &TraceEvent) -> Option<PageEvent> {
    let (from, to, kind, amount) = match event.kind {
        EventKind::Fault(Fault::Delay(from, to, delay)) => {
            (from, to, ImpairmentKind::Delay, (delay != Delay::NONE).then(|| delay.to_string()))
        }
        EventKind::Fault(Fault::Loss(from, to, per_mille)) => {
            let percent = f64::from(per_mille) / 10.0;
            (from, to, ImpairmentKind::Loss, (per_mille > 0).then(|| format!("{percent}%")))
        }
        _ => return None,
    };

    // The picture has no links to the clients.
    let what = PageEventKind::Impairment { from: from.node()?.0, to: to.node()?.0, kind, amount };
    Some(PageEvent::without_caption(event.at.0, what))
}
