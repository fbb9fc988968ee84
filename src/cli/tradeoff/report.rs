//! The output formats of `sim tradeoff`, which are documented in `docs/tables/json.md`.

use std::io::{self, Write};

use serde::Serialize;

use crate::cli::args::TradeoffArgs;
use crate::cli::terminal::width;
use crate::cli::tradeoff::plot::plot;
use crate::tradeoff::{PAUSE_RUN_DURATION, TradeoffPoint, TradeoffSample};
use sim_core::Span;
use sim_runner::report::json::VERSION;
use sim_runner::report::{Column, csv, padded_row, write_json_line};
use sim_scenario::durations::{human_readable, rounded_seconds};
use sim_scenario::units::plural;

/// The fields of [`TradeoffPoint`], in the order of the CSV columns.
const CSV_COLUMNS: [&str; 12] = [
    "timeout_us",
    "runs",
    "detection_p10_us",
    "detection_median_us",
    "detection_p90_us",
    "undetected",
    "unreplaced",
    "false_failovers",
    "per_hour",
    "per_hour_low",
    "per_hour_high",
    "example_seed",
];

const TABLE_HEAD: &str = "\
node     detection in seconds   crashes not         false failovers
timeout  median  p10 to p90     detected  replaced  count  per hour (95%)";

const TABLE_COLUMNS: [Column; 8] = [
    Column::right(7),
    Column::right(6),
    Column::left(14),
    Column::right(8).gap(1),
    Column::right(8),
    Column::right(5),
    Column::right(5),
    Column::left(0).gap(1),
];

pub(super) struct TradeoffReport<'a> {
    pub(super) args: &'a TradeoffArgs,
    /// The name of the requested version, if any.
    pub(super) version: Option<&'static str>,
    pub(super) server: String,
    pub(super) points: &'a [TradeoffPoint],
    /// The samples of all points, in the same order.
    pub(super) samples: &'a [TradeoffSample],
}

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
enum TradeoffRecord<'a> {
    Tradeoff {
        version: &'a str,
        jitter_us: u64,
        pause_us: u64,
        run_us: u64,
        first_seed: u32,
        runs: u32,
    },
    Point(&'a TradeoffPoint),
    Run {
        timeout_us: u64,
        seed: u64,
        detection_us: Option<u64>,
        replaced: bool,
        false_failovers: u32,
    },
}

#[derive(Serialize)]
struct TradeoffLine<'a> {
    v: u32,
    #[serde(flatten)]
    record: TradeoffRecord<'a>,
}

impl TradeoffRecord<'_> {
    fn write(self, out: &mut dyn Write) -> io::Result<()> {
        write_json_line(out, &TradeoffLine { v: VERSION, record: self })
    }
}

fn table_cells(point: &TradeoffPoint) -> [String; 8] {
    let p10 = detection_time(point.detection_p10_us);
    let p90 = detection_time(point.detection_p90_us);
    [
        human_readable(Span(point.timeout_us)),
        detection_time(point.detection_median_us),
        format!("{p10} to {p90}"),
        point.undetected.to_string(),
        point.unreplaced.to_string(),
        point.false_failovers.to_string(),
        format!("{:.1}", point.per_hour),
        format!("({} to {})", point.per_hour_low.round(), point.per_hour_high.round()),
    ]
}

fn detection_time(micros: Option<u64>) -> String {
    micros.map_or("never".to_owned(), |micros| rounded_seconds(Span(micros), 1))
}

impl TradeoffReport<'_> {
    pub(super) fn text(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}", width().wrap_paragraph(&self.describe_method()))?;
        writeln!(out, "{TABLE_HEAD}")?;
        for point in self.points {
            writeln!(out, "{}", padded_row(&TABLE_COLUMNS, &table_cells(point)))?;
        }

        if self.points.iter().any(|point| point.unreplaced > 0) {
            let text = "Some dead masters were not replaced within a minute (○ in the plot). Such a \
                        cluster may have few false failovers only because it cannot fail over at \
                        all. A timeout whose median is `never` is not plotted.";
            write!(out, "\n{}", width().wrap_paragraph(text))?;
        }

        for line in plot(self.points) {
            writeln!(out, "{}", line.trim_end())?;
        }
        self.replay_hint(out)
    }

    /// Describes how the figures were measured.
    fn describe_method(&self) -> String {
        let TradeoffArgs { jitter, pause, runs, seed, .. } = *self.args;
        let jitter = match jitter {
            Span::ZERO => "There is no jitter".to_owned(),
            jitter => format!("Messages are delayed by up to {}", human_readable(jitter)),
        };
        let pauses = match pause {
            Span::ZERO => "no node pauses".to_owned(),
            pause => {
                format!("each master pauses once a minute for up to {}", human_readable(pause))
            }
        };
        format!(
            "{}, three masters with one replica each. {jitter}, and {pauses}. The detection time \
             runs from the crash of a master to the first FAIL. A false failover replaces a master \
             that never crashed. Each timeout is measured with {} and {} without a crash, starting \
             at seed {seed}.",
            self.server,
            if runs == 1 { "1 crash".to_owned() } else { format!("{runs} crashes") },
            plural(runs as usize, "minute"),
        )
    }

    /// Prints the command that replays a false failover at the largest timeout that had one.
    fn replay_hint(&self, out: &mut dyn Write) -> io::Result<()> {
        let example = |point: &TradeoffPoint| Some((point.timeout_us, point.example_seed?));
        let Some((timeout, seed)) = self.points.iter().rev().find_map(example) else {
            return Ok(());
        };
        let [timeout, jitter, pause] =
            [Span(timeout), self.args.jitter, self.args.pause].map(human_readable);
        let version = self.version.map(|name| format!(" --as {name}")).unwrap_or_default();
        writeln!(
            out,
            "\nTo watch a false failover, run:\n  \
             sim tradeoff --timeouts {timeout} --jitter {jitter} --pause {pause} --seed {seed} \\\n   \
             {version} --print-scenario pauses | sim watch -"
        )
    }

    pub(super) fn csv(&self, out: &mut dyn Write) -> io::Result<()> {
        csv::write_row(out, CSV_COLUMNS)?;
        for point in self.points {
            let fields = serde_json::to_value(point)?;
            let cell = |name| match &fields[name] {
                serde_json::Value::Null => String::new(),
                value => value.to_string(),
            };
            csv::write_row(out, CSV_COLUMNS.map(cell))?;
        }
        Ok(())
    }

    pub(super) fn json(&self, out: &mut dyn Write) -> io::Result<()> {
        let header = TradeoffRecord::Tradeoff {
            version: &self.server,
            jitter_us: self.args.jitter.as_micros(),
            pause_us: self.args.pause.as_micros(),
            run_us: PAUSE_RUN_DURATION.as_micros(),
            first_seed: self.args.seed,
            runs: self.args.runs,
        };
        header.write(out)?;

        let samples_by_point = self.samples.chunks(self.args.runs as usize);
        for (point, samples) in self.points.iter().zip(samples_by_point) {
            TradeoffRecord::Point(point).write(out)?;
            for sample in samples {
                let run = TradeoffRecord::Run {
                    timeout_us: point.timeout_us,
                    seed: sample.seed,
                    detection_us: sample.detection_us,
                    replaced: sample.replaced,
                    false_failovers: sample.false_failovers,
                };
                run.write(out)?;
            }
        }
        Ok(())
    }
}
