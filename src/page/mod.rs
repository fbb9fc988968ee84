//! Renders a run as a self-contained HTML page that shows failure detection and failover step by
//! step.
//!
//! The page embeds each run as one JSON object, together with the scripts in `web/viewer` that
//! draw it. It makes no network requests, so it can be opened straight from disk.

mod data;
mod decisions;
mod delivery;
mod event;
mod initial_state;
mod keys;
mod losses;
mod reader;
mod recorded_run;
mod redundant_reports;
mod selection;
mod service;
mod slot_moves;
mod unanswered_pings;

use std::io::{self, Write};

pub(crate) use crate::page::data::Data;
pub use crate::page::recorded_run::RecordedRun;

use sim_engine::network::NodeNo;
use sim_runner::report::write_json;
use sim_runner::runner::record::LogLine;
use sim_runner::story::{Story, Timeline};
use sim_store::time::Time;

/// The maximum number of nodes on a page. Every node has a view of every other node, so the data
/// grows quadratically.
pub const NODES_MAX: usize = 200;

/// The HTML template, with placeholder comments for the stylesheet, the data and the scripts.
const TEMPLATE: &str = include_str!("../../web/viewer/page.html");

const STYLE: [&str; 5] = [
    include_str!("../../web/viewer/theme.css"),
    include_str!("../../web/viewer/page.css"),
    include_str!("../../web/viewer/stage.css"),
    include_str!("../../web/viewer/timeline.css"),
    include_str!("../../web/viewer/details.css"),
];

/// The entry point of the page's JavaScript, which wraps all other scripts.
const OPEN: &str = include_str!("../../web/viewer/open.js");

/// The placeholder in `open.js` that is replaced by `SCRIPTS`.
const PAGE_SCRIPTS_MARKER: &str = "  // The page-level scripts are inserted here.\n";

/// The page-level scripts, in dependency order.
const SCRIPTS: [&str; 7] = [
    include_str!("../../web/viewer/util.js"),
    include_str!("../../web/viewer/slots.js"),
    include_str!("../../web/viewer/run.js"),
    include_str!("../../web/viewer/axis.js"),
    include_str!("../../web/viewer/difference.js"),
    include_str!("../../web/viewer/player.js"),
    include_str!("../../web/viewer/controls.js"),
];

/// The placeholder in `run.js` that is replaced by `RUN_SCRIPTS`.
const RUN_SCRIPTS_MARKER: &str = "  // The per-run scripts are inserted here.\n";

/// The scripts that are evaluated once for each run, in dependency order.
const RUN_SCRIPTS: [&str; 16] = [
    include_str!("../../web/viewer/names.js"),
    include_str!("../../web/viewer/state.js"),
    include_str!("../../web/viewer/service.js"),
    include_str!("../../web/viewer/steps.js"),
    include_str!("../../web/viewer/captions.js"),
    include_str!("../../web/viewer/situation.js"),
    include_str!("../../web/viewer/headline.js"),
    include_str!("../../web/viewer/stage.js"),
    include_str!("../../web/viewer/cards.js"),
    include_str!("../../web/viewer/messages.js"),
    include_str!("../../web/viewer/menu.js"),
    include_str!("../../web/viewer/heartbeats.js"),
    include_str!("../../web/viewer/matrix.js"),
    include_str!("../../web/viewer/timeline.js"),
    include_str!("../../web/viewer/milestones.js"),
    include_str!("../../web/viewer/log.js"),
];

/// A timestamped line from a node's log.
#[derive(Debug, Clone)]
pub struct Logged {
    /// Virtual time, unaffected by the node's clock skew.
    pub at: Time,
    pub line: LogLine,
}

/// The inputs needed to render one run.
#[derive(Debug)]
pub struct PageRun<'a> {
    /// The display name, usually the scenario's file name.
    pub name: &'a str,
    pub story: &'a Story<'a>,
    /// The timeline of the run, which defines time zero for the page.
    pub timeline: &'a Timeline,
    pub logs: &'a [Logged],
    /// Restricts the page to the shards of these nodes. If empty, the page shows as many shards as
    /// fit, preferring those with activity.
    pub only: &'a [NodeNo],
}

/// Writes the page for one run, or for two runs side by side. If `runs` is empty, the page stays
/// blank until the embedding page calls `showRuns`.
///
/// # Errors
/// Returns an error if writing to `out` fails.
pub fn html(runs: &[PageRun<'_>], out: &mut dyn Write) -> io::Result<()> {
    for line in TEMPLATE.lines() {
        match line.trim() {
            "<!-- style -->" => writeln!(out, "<style>\n{}</style>", STYLE.join("\n"))?,
            "<!-- data -->" => runs.iter().try_for_each(|run| data(run, out))?,
            "<!-- scripts -->" => {
                let scripts =
                    SCRIPTS.join("\n").replace(RUN_SCRIPTS_MARKER, &RUN_SCRIPTS.join("\n"));
                let scripts = OPEN.replace(PAGE_SCRIPTS_MARKER, &scripts);
                writeln!(out, "<script>\n\"use strict\";\n{scripts}</script>")?;
            }
            _ => writeln!(out, "{line}")?,
        }
    }
    Ok(())
}

fn data(run: &PageRun<'_>, out: &mut dyn Write) -> io::Result<()> {
    let mut json = Vec::new();
    write_json(&mut json, &Data::of(run))?;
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
