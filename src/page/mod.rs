//! A run as one HTML file that shows how its nodes found out about a failure.
//! The file holds its data as one JSON object, and the scripts of `assets/page`, which draw them. `data.rs` is the
//! object, `cast.rs` says which nodes are in it, `reader.rs` puts what has happened into events. It needs no server:
//! it opens from disk.

mod cast;
mod data;
mod event;
mod fates;
mod keys;
mod losses;
mod moves;
mod opening;
mod played;
mod reader;
mod silences;
mod surplus;

use std::io::{self, Write};

pub(crate) use crate::page::data::Data;
pub use crate::page::played::Played;

use sim_engine::network::NodeNo;
use sim_runner::report::write_json;
use sim_runner::runner::record::LogLine;
use sim_runner::story::{Story, Timeline};
use sim_store::time::Time;

/// A page has no more nodes than this: what they believe of each other grows with the square of their number.
pub const NODES_MAX: usize = 200;

/// The page without data, styles and scripts: each has a line of its own that names it.
const FRAME: &str = include_str!("../../assets/page/page.html");

/// The stylesheet.
const STYLE: &str = include_str!("../../assets/page/page.css");

/// What begins to draw. It has a line where the other scripts belong.
const OPEN: &str = include_str!("../../assets/page/open.js");

/// That line.
const OF_THE_PAGE: &str = "  // The scripts of the page stand here.\n";

/// What stands in a page once, in the order in which the scripts need each other. `run.js` has a line where those
/// belong that draw one run.
const SCRIPTS: [&str; 7] = [
    include_str!("../../assets/page/words.js"),
    include_str!("../../assets/page/slots.js"),
    include_str!("../../assets/page/run.js"),
    include_str!("../../assets/page/axis.js"),
    include_str!("../../assets/page/difference.js"),
    include_str!("../../assets/page/player.js"),
    include_str!("../../assets/page/controls.js"),
];

/// That line.
const OF_A_RUN: &str = "  // The scripts of a run stand here.\n";

/// The scripts that draw one run.
const RUN_SCRIPTS: [&str; 11] = [
    include_str!("../../assets/page/names.js"),
    include_str!("../../assets/page/state.js"),
    include_str!("../../assets/page/steps.js"),
    include_str!("../../assets/page/sentence.js"),
    include_str!("../../assets/page/stage.js"),
    include_str!("../../assets/page/messages.js"),
    include_str!("../../assets/page/menu.js"),
    include_str!("../../assets/page/pulse.js"),
    include_str!("../../assets/page/matrix.js"),
    include_str!("../../assets/page/score.js"),
    include_str!("../../assets/page/log.js"),
];

/// A line of a node's log, and when it was written.
#[derive(Debug, Clone)]
pub struct Logged {
    /// By the clock of the run, not by the node's own.
    pub at: Time,
    /// The line.
    pub line: LogLine,
}

/// A run that is to be shown.
#[derive(Debug)]
pub struct Shown<'a> {
    /// What the run is called, mostly as the scenario's file.
    pub name: &'a str,
    /// What has happened.
    pub story: &'a Story<'a>,
    /// The same in lines: says where the story begins.
    pub timeline: &'a Timeline,
    /// What nodes have written to their logs.
    pub logs: &'a [Logged],
    /// The nodes whose shards are shown; if there are none, as many shards as fit, those first in which something
    /// happens.
    pub only: &'a [NodeNo],
}

/// Writes the page of a run, or of two side by side. Without any, it is one that waits for its `showRuns` to be called.
///
/// # Errors
/// If `out` does not take it.
pub fn html(runs: &[Shown<'_>], out: &mut dyn Write) -> io::Result<()> {
    for line in FRAME.lines() {
        match line.trim() {
            "<!-- style -->" => writeln!(out, "<style>\n{STYLE}</style>")?,
            "<!-- data -->" => runs.iter().try_for_each(|run| data(run, out))?,
            "<!-- scripts -->" => {
                let scripts = SCRIPTS.join("\n").replace(OF_A_RUN, &RUN_SCRIPTS.join("\n"));
                let scripts = OPEN.replace(OF_THE_PAGE, &scripts);
                writeln!(out, "<script>\n\"use strict\";\n{scripts}</script>")?;
            }
            _ => writeln!(out, "{line}")?,
        }
    }
    Ok(())
}

fn data(run: &Shown<'_>, out: &mut dyn Write) -> io::Result<()> {
    let mut json = Vec::new();
    write_json(&mut json, &Data::of(run))?;
    out.write_all(b"<script type=\"application/json\">")?;
    // A text such as `</script>` would end the element. In JSON, `<` stands in strings only.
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
