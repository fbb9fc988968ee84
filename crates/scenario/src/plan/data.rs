//! Validates `[data]` and the `data` of `[[node]]`, which give each shard a size and a write rate.

use crate::diagnostic::Diagnostic;
use crate::file::{ByteAmount, DataTable, ScenarioFile, WRITE_COMMANDS_MAX};
use crate::located::Located;
use crate::plan::{NodePlan, Plan, ValueReader, header};
use crate::step::Step;
use crate::units::{self, InvalidValue};
use sim_core::{SlotSet, Span};
use sim_engine::{InitialMaster, NodeNo};
use sim_node::{ByteSize, WriteLoad, WriteRate};
use sim_store::keys::{Ballast, Keyspace, hash_tag};

/// The default time limit covers this many restarts more than the script has, for the full resyncs
/// that its commands and partitions cause.
const SPARE_RESTARTS: u64 = 2;

/// Even an empty server uses more bytes than this, so a smaller number is not a `used_memory`.
const UNITLESS_SIZE_MIN: u64 = 500_000;

/// The data of a shard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShardData {
    pub ballast: Ballast,
    /// The bytes that the master replicates per second, if the scenario states them.
    pub writes: Option<u64>,
    /// The writes that the master acknowledges per second, if the scenario states them.
    pub write_commands: Option<u64>,
}

impl ShardData {
    /// Returns the stated write rate, or else the one that is assumed for data of some size.
    #[must_use]
    pub fn write_rate(self) -> WriteRate {
        match self.writes {
            Some(bytes_per_second) => WriteRate { bytes_per_second, is_assumed: false },
            None if self.ballast.is_empty() => WriteRate::default(),
            None => WriteRate::ASSUMED,
        }
    }

    /// Returns the data that the pod option `loading` stands for.
    #[must_use]
    pub fn loading_for(self, time: Span) -> ShardData {
        ShardData { ballast: self.ballast.loading_for(time), ..self }
    }

    /// Returns the keys that stand for the data of a shard with these slots. They are in its first,
    /// middle and last slot, so that commands find it occupied and reports notice its loss.
    #[must_use]
    pub fn key_names(self, slots: &SlotSet) -> Vec<String> {
        if self.ballast.is_empty() || slots.is_empty() {
            return Vec::new();
        }

        let last = usize::from(slots.len()) - 1;
        let chosen = [0, last / 2, last].into_iter().filter_map(|index| slots.iter().nth(index));
        let mut names = Vec::from_iter(chosen.map(|slot| format!("data:{{{}}}", hash_tag(slot))));
        names.dedup();
        names
    }

    /// Returns the dataset of a shard with these slots, unless it is empty.
    #[must_use]
    pub fn dataset(self, slots: &SlotSet) -> Option<Keyspace> {
        let names = self.key_names(slots);
        if names.is_empty() {
            return None;
        }

        let mut keys = Keyspace::default();
        keys.spread_ballast(self.ballast, slots);
        for name in names {
            keys.insert_string(name.as_bytes(), b"1");
        }
        Some(keys)
    }
}

/// Gives each node the data of its shard. `overrides` are the `data` tables of `[[node]]`.
pub(super) fn assign(
    file: &ScenarioFile,
    overrides: &[(NodeNo, Located<DataTable>)],
    masters: Option<&[InitialMaster]>,
    nodes: &mut [NodePlan],
    reader: &mut ValueReader<'_>,
) {
    let mut shared = ShardData::default();
    if let Some(table) = &file.data {
        shared = read(&table.value, shared, reader);
        if let (None, Some(size)) = (masters, &table.value.size) {
            let label = "only a formed cluster starts with data";
            let error = Diagnostic::new("`size` has no effect", size.span.clone(), label);
            reader.report(error.hint("set `formed = true` in `[cluster]`, or remove this line"));
        }
    }
    for node in nodes.iter_mut() {
        node.data = shared;
    }

    for (node, table) in overrides {
        let mut shards = masters.into_iter().flatten();
        let Some(shard) = shards.find(|shard| shard.members().any(|member| member == *node)) else {
            let label = "this node is in no shard of a formed cluster";
            let error = Diagnostic::new("`data` has no effect", table.span.clone(), label);
            reader.report(error.hint("use `[data]`, which also applies to nodes that join later"));
            continue;
        };
        let data = read(&table.value, nodes[node.index()].data, reader);
        for member in shard.members() {
            nodes[member.index()].data = data;
        }
    }
}

/// Parses a table. A missing or invalid value is replaced by that of `base`.
fn read(table: &DataTable, base: ShardData, reader: &mut ValueReader<'_>) -> ShardData {
    let speed = |text: &str| {
        in_range(units::bytes_per_second(text)?, Ballast::SPEED_MIN, Ballast::SPEED_MAX)
    };
    let rate =
        |text: &str| in_range(units::bytes_per_second(text)?, 0, Ballast::SPEED_MAX).map(Some);
    let text = |key: &Option<Located<ByteAmount>>| key.as_ref().map(Located::text);

    let Ballast { bytes, save_speed, load_speed, is_nominal } = base.ballast;
    let ballast = Ballast {
        bytes: reader.parse_or("a size", text(&table.size).as_ref(), bytes, size),
        save_speed: reader.parse_or("a speed", text(&table.save_speed).as_ref(), save_speed, speed),
        load_speed: reader.parse_or("a speed", text(&table.load_speed).as_ref(), load_speed, speed),
        is_nominal,
    };
    let writes = reader.parse_or("a rate", text(&table.writes).as_ref(), base.writes, rate);

    let mut write_commands = base.write_commands;
    if let Some(Located { value, span }) = &table.write_commands {
        if (1..=WRITE_COMMANDS_MAX).contains(value) {
            write_commands = Some(*value);
        } else {
            let label = format!("must be between 1 and {WRITE_COMMANDS_MAX}");
            reader.report(Diagnostic::new("`write-commands` is out of range", span.clone(), label));
        }
    }
    ShardData { ballast, writes, write_commands }
}

fn size(text: &str) -> Result<u64, InvalidValue> {
    let bytes = units::bytes(text)?;
    let has_unit = text.contains(char::is_alphabetic);
    if !has_unit && bytes < UNITLESS_SIZE_MIN && text.contains(|c| matches!(c, '1'..='9')) {
        let hint = format!("write `\"{text}gb\"` or `\"{text}mb\"`");
        return Err(InvalidValue { problem: "the unit is missing".to_owned(), hint: Some(hint) });
    }
    in_range(bytes, 0, Ballast::BYTES_MAX)
}

fn in_range(bytes: u64, min: u64, max: u64) -> Result<u64, InvalidValue> {
    if (min..=max).contains(&bytes) {
        return Ok(bytes);
    }
    let problem = if bytes < min {
        format!("must be at least `{}`", ByteSize(min))
    } else {
        format!("must be at most `{}`", ByteSize(max))
    };
    Err(InvalidValue { problem, hint: None })
}

impl Plan {
    /// Returns the writes that the masters receive, if the pod option `loading` is this long. Only a
    /// formed cluster has shards whose rates can be tied to slots.
    #[doc(hidden)]
    #[must_use]
    pub fn write_load(&self, loading: Option<Span>) -> WriteLoad {
        let rate_of = |node: &NodePlan| {
            loading.map_or(node.data, |time| node.data.loading_for(time)).write_rate()
        };
        let owners = self.masters.iter().filter(|master| !master.slots.is_empty());
        let shards = Vec::from_iter(
            owners.map(|master| (&master.slots, rate_of(&self.nodes[master.node.index()]))),
        );
        if shards.is_empty() {
            return WriteLoad::PerMaster(self.nodes.first().map(rate_of).unwrap_or_default());
        }
        WriteLoad::of_shards(&shards)
    }

    /// Returns the longest time that a shard's data adds to a restart, from the shutdown until the
    /// node is a synced replica. It is zero for a scenario without a size.
    #[doc(hidden)]
    #[must_use]
    pub fn restart_time(&self) -> Span {
        let mut loading = Span::ZERO;
        for planned in &self.steps {
            if let Step::Pods(pods) = &planned.step {
                loading = loading.max(pods.options.loading);
            }
        }

        let sizes = self.nodes.iter().flat_map(|node| [node.data, node.data.loading_for(loading)]);
        sizes.map(|data| data.ballast.restart_time()).max().unwrap_or_default()
    }

    /// Returns the time limit of a scenario that states none.
    pub(super) fn default_limit(&self) -> Span {
        let restart_time = self.restart_time();
        if restart_time == Span::ZERO {
            return header::LIMIT;
        }

        let mut restarts = SPARE_RESTARTS;
        for planned in &self.steps {
            restarts += match &planned.step {
                Step::Pods(pods) => pods.nodes.len() as u64,
                Step::Process(..) | Step::RestartAt(..) | Step::Upgrade(..) => 1,
                _ => 0,
            };
        }
        let extra = Span(restart_time.0.saturating_mul(restarts)).min(header::LIMIT_MAX);
        (header::LIMIT + Span::secs(extra.as_millis() / 1_000)).min(header::LIMIT_MAX)
    }
}
