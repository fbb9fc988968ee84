//! Renders a run as a self-contained HTML page that shows failure detection and failover step by
//! step.
//!
//! The page embeds each run as one JSON object, together with the modules in `web/viewer` that
//! draw it. It makes no network requests, so it can be opened straight from disk.

mod clients;
mod data;
mod decisions;
mod delivery;
mod event;
mod impairments;
mod initial_state;
mod keys;
mod losses;
mod membership;
mod narration;
mod node_facts;
mod packing;
mod reader;
mod recorded_run;
mod redundant_reports;
mod reshards;
mod script;
mod selection;
mod service;
mod service_lanes;
mod slot_changes;
mod slot_moves;
mod stalls;
mod terminals;
mod unanswered_pings;
mod write_outages;
mod writes;

use std::io::{self, Write};

pub(crate) use crate::page::data::PageData;
pub(crate) use crate::page::recorded_run::RecordedRun;
pub(crate) use crate::page::script::ScriptRow;
pub(crate) use crate::page::terminals::CliRun;

use crate::page::clients::ClientActivity;
use sim_analysis::trace::{Timeline, Trace};
use sim_core::Time;
use sim_engine::NodeNo;
use sim_runner::LogLine;
use sim_runner::report::write_json;

/// The maximum number of nodes on a page. Every node has a view of every other node, so the data
/// grows quadratically.
pub(crate) const NODES_MAX: usize = 200;

/// The bundled viewer. It omits the optional end tags of the document, so data can be appended.
const VIEWER: &str = include_str!(concat!(env!("OUT_DIR"), "/page.html"));

/// A timestamped line from a node's log.
#[derive(Debug, Clone)]
pub struct PageLogEntry {
    /// Virtual time, unaffected by the node's clock skew.
    at: Time,
    line: LogLine,
}

/// The inputs needed to render one run.
#[derive(Debug)]
pub struct PageRun<'a> {
    /// The display name, usually the scenario's file name.
    pub name: &'a str,
    pub trace: &'a Trace<'a>,
    /// The timeline of the run, which defines time zero for the page.
    pub timeline: &'a Timeline,
    pub logs: &'a [PageLogEntry],
    /// Restricts the page to the shards of these nodes. If empty, the page shows as many shards as
    /// fit, preferring those with activity.
    pub node_filter: &'a [NodeNo],
}

/// Writes the page for one run, or for two runs side by side. If `runs` is empty, the page stays
/// blank until the embedding page calls `showRuns`. Clients are not drawn, because a [`PageRun`]
/// does not record their activity.
///
/// # Errors
/// Returns an error if writing to `out` fails.
pub fn html(runs: &[PageRun<'_>], out: &mut dyn Write) -> io::Result<()> {
    let clients = ClientActivity::default();
    let runs: Vec<PageData<'_>> =
        runs.iter().map(|run| PageData::of(run, &clients).packed()).collect();
    write_page(&runs, out)
}

pub(crate) fn write_page(runs: &[PageData<'_>], out: &mut dyn Write) -> io::Result<()> {
    out.write_all(VIEWER.as_bytes())?;
    runs.iter().try_for_each(|run| write_data(run, out))
}

fn write_data(run: &PageData<'_>, out: &mut dyn Write) -> io::Result<()> {
    let mut json = Vec::new();
    write_json(&mut json, run)?;
    out.write_all(b"<script type=\"application/json\">")?;
    // Escape `<` so that `</script>` in the data cannot close the element. This is safe because `<`
    // only occurs inside JSON strings.
    for part in json.split_inclusive(|&byte| byte == b'<') {
        match part.split_last() {
            Some((b'<', text)) => {
                out.write_all(text)?;
                out.write_all(b"\\u003c")?;
            }
            _ => out.write_all(part)?,
        }
    }
    out.write_all(b"</script>\n")
}
