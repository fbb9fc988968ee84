//! Reads and writes profile files.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::TIMEOUT_MAX;
use crate::faults::kind::FaultKind;
use crate::profile::settings::{self, SettingTable};
use crate::profile::{GENERATOR_REVISION, NORMAL_FAULT_UNITS_MAX, Profile};
use crate::trial::change::RuleChange;
use sim_core::{Span, Version};
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::durations::human_readable;
use sim_scenario::plan::{defects, versions};
use sim_scenario::units::{self, InvalidValue, SpanRange};
use sim_scenario::{ByteSpan, Directive, Directives, FileKind, Located, Source, suggest};

/// Larger clusters are slow to simulate and do not find additional bugs.
const MASTERS_MAX: u64 = 50;
const REPLICAS_MAX: u64 = 5;
const STEPS_MAX: u64 = 100;
const CLIENTS_MAX: u64 = 100;
const WEIGHT_MAX: u64 = 1_000;
const PERMANENT_KILLS_MAX: u64 = 100;
/// The maximum duration of a cut, in units of the time scale.
const CUT_UNITS_MAX: u64 = 300;
/// The maximum quiet period, which is far longer than any recovery.
const QUIET_PERIOD_MAX: Span = Span::secs(3_600);

/// A fuzzing profile. Each key overrides the corresponding value of the base profile.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct ProfileFile {
    /// The built-in profile that supplies the defaults: `default` or `partitions`.
    base: Option<Located<String>>,
    /// The only kinds of faults to inject, such as `["kill", "pause"]`. It also changes the defaults of
    /// `long-cuts` and `permanent-cuts` to 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    faults: Option<Located<Vec<Located<String>>>>,
    /// The number of masters, such as `3` or `"3..4"`.
    masters: Option<Located<CountRange>>,
    /// The number of replicas per master, such as `1` or `"0..2"`.
    replicas_per_master: Option<Located<CountRange>>,
    /// The number of faults per test case, such as `5` or `"2..7"`.
    #[serde(rename = "steps")]
    faults_per_case: Option<Located<CountRange>>,
    /// The node timeouts to choose from, such as `["1s", "5s"]`.
    node_timeouts: Option<Located<Vec<Located<String>>>>,
    /// The units of time to choose from for the faults of a scenario, such as `["2s", "15s"]`.
    time_scales: Option<Located<Vec<Located<String>>>>,
    /// The network latency ranges to choose from, such as `["1ms", "20ms..100ms"]`.
    latencies: Option<Located<Vec<Located<String>>>>,
    /// The number of clients that write during each test case.
    clients: Option<Located<u32>>,
    /// The quiet period after the last fault, such as `"90s"`.
    #[serde(rename = "rest")]
    quiet_period: Option<Located<String>>,
    /// The maximum number of nodes to kill permanently.
    #[serde(rename = "dead-for-good")]
    max_permanent_kills: Option<Located<u32>>,
    /// The percentage of manual failovers that run at the same time as a failover in another shard.
    #[serde(rename = "failovers-together")]
    concurrent_failover_percent: Option<Located<u32>>,
    /// The percentage of cuts that last longer than four units of the time scale.
    long_cuts: Option<Located<u32>>,
    /// The maximum duration of a long cut, in such units.
    longest_cut: Option<Located<u32>>,
    /// The percentage of two-sided partitions in which one node still reaches both sides.
    bridged_cuts: Option<Located<u32>>,
    /// The percentage of test cases with a cut that never heals.
    permanent_cuts: Option<Located<u32>>,
    /// The percentage of kills, power failures and partitions that affect a whole host or zone.
    domain_faults: Option<Located<u32>>,
    /// The revision of the generator for which the profile was written. Searches always use the
    /// current one.
    generator: Option<Located<u32>>,
    /// The version of all nodes, such as `valkey-9.1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<Located<String>>,
    /// Version rules to enable (`+name`) or disable (`-name`) on all nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    rules: Option<Located<Vec<Located<String>>>>,
    /// Defects to inject into all nodes, such as `["half-is-a-majority"]`. A finding that needs
    /// one of them is new.
    #[serde(skip_serializing_if = "Option::is_none")]
    defects: Option<Located<Vec<Located<String>>>>,
    /// Server settings to randomise, each with the values to choose from:
    /// `appendonly = ["yes", "no"]`.
    #[serde(default, skip_serializing_if = "SettingTable::is_empty")]
    settings: SettingTable,
    /// The relative frequency of each fault kind. A weight of 0 disables the kind.
    #[serde(default)]
    weights: Directives,
}

/// A number or an inclusive range.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
enum CountRange {
    /// A fixed number.
    Exactly(u32),
    /// An inclusive range, such as `"3..4"`.
    Between(String),
}

/// Parses a profile. `name` is the file name to show in errors.
pub(super) fn read(name: &str, bytes: &[u8]) -> Result<Profile, Box<Rejected>> {
    let schema = schemars::schema_for!(ProfileFile).into();
    let form = FileKind { schema: &schema, description: "the profile", empty_file_error: None };
    let (file, source, mut errors) = sim_scenario::tables::<ProfileFile>(name, bytes, &[], &form)?;
    let profile = ProfileReader { source: &source, errors: &mut errors }.read_profile(&file);
    if errors.is_empty() { Ok(profile) } else { sim_scenario::reject(source, errors) }
}

/// Serialises every field of `profile` as TOML.
pub(super) fn write(profile: &Profile) -> String {
    let latencies = profile.latencies.iter().map(|(low, high)| format!("{low}..{high}"));
    let weights =
        FaultKind::all().map(|kind| Directive::new(kind.name(), profile.weight(kind).to_string()));
    let mut file = ProfileFile {
        base: None,
        faults: profile.has_explicit_faults.then(|| {
            Located::new(
                profile.listed_faults().map(|kind| Located::new(kind.name().to_owned())).collect(),
            )
        }),
        masters: Some(count_range(profile.masters)),
        replicas_per_master: Some(count_range(profile.replicas)),
        faults_per_case: Some(count_range(profile.faults_per_case)),
        node_timeouts: Some(string_list(&profile.node_timeouts)),
        time_scales: Some(string_list(&profile.time_scales)),
        latencies: Some(string_list(latencies)),
        clients: Some(Located::new(profile.clients)),
        quiet_period: Some(Located::new(profile.quiet_period.to_string())),
        max_permanent_kills: Some(Located::new(profile.max_permanent_kills)),
        concurrent_failover_percent: Some(Located::new(profile.concurrent_failover_percent)),
        long_cuts: Some(Located::new(profile.long_cut_percent)),
        longest_cut: Some(Located::new(profile.longest_cut)),
        bridged_cuts: Some(Located::new(profile.bridged_cut_percent)),
        permanent_cuts: Some(Located::new(profile.permanent_cut_percent)),
        domain_faults: Some(Located::new(profile.domain_fault_percent)),
        generator: Some(Located::new(profile.generator_revision)),
        settings: SettingTable::of(&profile.settings),
        version: profile.version.map(|name| Located::new(name.to_owned())),
        rules: None,
        defects: None,
        weights: Directives(weights.collect()),
    };

    if !profile.rules.is_empty() {
        file.rules = Some(string_list(&profile.rules));
    }
    if !profile.defects.is_empty() {
        file.defects = Some(string_list(profile.defects.iter().map(|defect| defect.name())));
    }

    // Serialisation only fails on duplicate keys, and each fault kind appears once.
    toml::to_string(&file).unwrap_or_default()
}

fn count_range((low, high): (u32, u32)) -> Located<CountRange> {
    Located::new(CountRange::Between(format!("{low}..{high}")))
}

fn string_list(items: impl IntoIterator<Item: ToString>) -> Located<Vec<Located<String>>> {
    Located::new(items.into_iter().map(|item| Located::new(item.to_string())).collect())
}

/// Parses a duration between 1 ms and `longest`. Redis timers have millisecond resolution.
fn parse_duration(text: &str, longest: Span) -> Result<Span, InvalidValue> {
    let span = units::duration(text)?;
    if !(Span::millis(1)..=longest).contains(&span) {
        let problem = format!("must be between 1ms and {}", human_readable(longest));
        return Err(InvalidValue { problem, hint: None });
    }
    Ok(span)
}

fn parse_latency(text: &str) -> Result<(Span, Span), InvalidValue> {
    let SpanRange { low, high } = units::nonzero_span_range(text)?;
    if high > TIMEOUT_MAX {
        let problem = format!("must be at most {}", human_readable(TIMEOUT_MAX));
        return Err(InvalidValue { problem, hint: None });
    }
    Ok((low, high))
}

/// Returns true if the file appears to have been written by `sim fuzz --out`. Any feature missing
/// from such a file was disabled or did not exist, so it stays disabled.
fn is_generated(file: &ProfileFile) -> bool {
    let has_weight =
        |kind: FaultKind| file.weights.0.iter().any(|weight| weight.name.value == kind.name());
    file.base.is_none() && FaultKind::first_release_kinds().all(has_weight)
}

struct ProfileReader<'a> {
    source: &'a Source,
    errors: &'a mut Vec<Diagnostic>,
}

impl ProfileReader<'_> {
    /// Overrides the base profile with each key that `file` sets, collecting all errors.
    fn read_profile(&mut self, file: &ProfileFile) -> Profile {
        let mut profile = self.base_profile(file.base.as_ref());
        self.read_generator(&mut profile, file);
        if let Some(names) = &file.faults {
            self.read_faults(&mut profile, names);
            profile.has_explicit_faults = true;
        }
        self.read_fault_shapes(&mut profile, file);
        self.read_case_parameters(&mut profile, file);
        self.read_server_options(&mut profile, file);
        self.read_weights(&mut profile, &file.weights);
        profile
    }

    fn read_generator(&mut self, profile: &mut Profile, file: &ProfileFile) {
        if is_generated(file) {
            profile.disable_newer_features();
            // Only the first generator wrote profiles without its revision.
            profile.generator_revision = 1;
        }
        self.read_bounded_number(
            &mut profile.generator_revision,
            file.generator.as_ref(),
            1,
            GENERATOR_REVISION.into(),
        );
    }

    fn read_faults(&mut self, profile: &mut Profile, names: &Located<Vec<Located<String>>>) {
        let mut kinds = Vec::new();
        self.read_list(&mut kinds, Some(names), |name| {
            FaultKind::named(name).ok_or_else(|| InvalidValue {
                problem: "expected a fault kind such as `kill` or `partition`".to_owned(),
                hint: suggest::hint(
                    name,
                    FaultKind::all().map(FaultKind::name).collect::<Vec<_>>(),
                ),
            })
        });
        if kinds.is_empty() {
            return;
        }

        for kind in FaultKind::all() {
            let weight = if kinds.contains(&kind) { kind.default_weight().max(1) } else { 0 };
            profile.set_weight(kind, weight);
        }
        profile.long_cut_percent = 0;
        profile.bridged_cut_percent = 0;
        profile.permanent_cut_percent = 0;
    }

    fn read_fault_shapes(&mut self, profile: &mut Profile, file: &ProfileFile) {
        let shortest = NORMAL_FAULT_UNITS_MAX.into();
        self.read_percentage(&mut profile.long_cut_percent, file.long_cuts.as_ref());
        self.read_bounded_number(
            &mut profile.longest_cut,
            file.longest_cut.as_ref(),
            shortest,
            CUT_UNITS_MAX,
        );
        self.read_percentage(&mut profile.bridged_cut_percent, file.bridged_cuts.as_ref());
        self.read_percentage(&mut profile.permanent_cut_percent, file.permanent_cuts.as_ref());
        self.read_percentage(&mut profile.domain_fault_percent, file.domain_faults.as_ref());
    }

    fn read_case_parameters(&mut self, profile: &mut Profile, file: &ProfileFile) {
        self.read_count_range(&mut profile.masters, file.masters.as_ref(), 1, MASTERS_MAX);
        self.read_count_range(
            &mut profile.replicas,
            file.replicas_per_master.as_ref(),
            0,
            REPLICAS_MAX,
        );
        self.read_count_range(
            &mut profile.faults_per_case,
            file.faults_per_case.as_ref(),
            1,
            STEPS_MAX,
        );

        self.read_list(&mut profile.node_timeouts, file.node_timeouts.as_ref(), |text| {
            parse_duration(text, TIMEOUT_MAX)
        });
        self.read_list(&mut profile.time_scales, file.time_scales.as_ref(), |text| {
            parse_duration(text, TIMEOUT_MAX)
        });
        self.read_list(&mut profile.latencies, file.latencies.as_ref(), parse_latency);

        self.read_bounded_number(&mut profile.clients, file.clients.as_ref(), 0, CLIENTS_MAX);
        self.read_bounded_number(
            &mut profile.max_permanent_kills,
            file.max_permanent_kills.as_ref(),
            0,
            PERMANENT_KILLS_MAX,
        );
        self.read_percentage(
            &mut profile.concurrent_failover_percent,
            file.concurrent_failover_percent.as_ref(),
        );
        if let Some(rest) = &file.quiet_period {
            let parsed = parse_duration(&rest.value, QUIET_PERIOD_MAX);
            profile.quiet_period = self.check(parsed, &rest.span).unwrap_or(Span::ZERO);
        }
    }

    fn read_server_options(&mut self, profile: &mut Profile, file: &ProfileFile) {
        if let Some(name) = &file.version {
            profile.version = versions::canonical_name(name, self.source, self.errors);
        }
        if let Some(changes) = &file.rules {
            profile.rules =
                changes.value.iter().filter_map(|change| self.rule_change(change)).collect();
        }
        if let Some(names) = &file.defects {
            profile.defects = defects::look_up_all(&names.value, self.source, self.errors);
        }

        let version = profile.version.and_then(Version::named).unwrap_or_default();
        settings::read(&file.settings, version, &mut profile.settings, self.errors);
    }

    fn read_percentage(&mut self, number: &mut u32, given: Option<&Located<u32>>) {
        self.read_bounded_number(number, given, 0, 100);
    }

    fn read_bounded_number(
        &mut self,
        number: &mut u32,
        given: Option<&Located<u32>>,
        min: u64,
        max: u64,
    ) {
        if let Some(given) = given {
            let checked = units::count(&given.value.to_string(), min, max);
            *number = self.check(checked, &given.span).unwrap_or_default() as u32;
        }
    }

    fn rule_change(&mut self, change: &Located<String>) -> Option<RuleChange> {
        let found = RuleChange::named(&change.value);
        if found.is_none() {
            let message = format!("invalid rule override `{}`", change.value);
            let label = "expected `+` or `-` and a rule name from `sim versions`";
            self.errors.push(Diagnostic::new(message, change.span.clone(), label));
        }
        found
    }

    /// Returns the value, or records the error at `span`.
    fn check<T>(&mut self, result: Result<T, InvalidValue>, span: &ByteSpan) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(InvalidValue { problem, hint }) => {
                let error = Diagnostic::new("invalid value", span.clone(), problem);
                self.errors.push(error.maybe_hint(hint));
                None
            }
        }
    }

    fn base_profile(&mut self, base: Option<&Located<String>>) -> Profile {
        let Some(Located { value: name, span }) = base else { return Profile::default() };
        if let Some(profile) = Profile::named(name) {
            return profile;
        }

        let names = Profile::BUILT_IN.map(|(name, _)| name);
        let message = format!("unknown profile `{name}`");
        let error = Diagnostic::new(message, span.clone(), "expected a built-in profile");
        self.errors.push(error.maybe_hint(suggest::hint(name, names)));
        Profile::default()
    }

    /// Parses a number or an ascending range into `range`.
    fn read_count_range(
        &mut self,
        range: &mut (u32, u32),
        given: Option<&Located<CountRange>>,
        min: u64,
        max: u64,
    ) {
        let Some(Located { value, span }) = given else { return };
        let text = match value {
            CountRange::Exactly(number) => number.to_string(),
            CountRange::Between(text) => text.clone(),
        };

        let (low, high) = text.split_once("..").unwrap_or((&text, &text));
        let Some(low) = self.check(units::count(low, min, max), span) else { return };
        let Some(high) = self.check(units::count(high, min, max), span) else { return };

        if low > high {
            let label = "the start is greater than the end";
            let error = Diagnostic::new("this range is empty", span.clone(), label);
            self.errors.push(error.hint(format!("`\"{high}..{low}\"`")));
            return;
        }
        *range = (low as u32, high as u32);
    }

    fn read_list<T>(
        &mut self,
        to: &mut Vec<T>,
        list: Option<&Located<Vec<Located<String>>>>,
        read: impl Fn(&str) -> Result<T, InvalidValue>,
    ) {
        let Some(Located { value: list, span }) = list else { return };
        if list.is_empty() {
            let label = "expected at least one value";
            self.errors.push(Diagnostic::new("this list is empty", span.clone(), label));
        }
        *to = list.iter().filter_map(|item| self.check(read(&item.value), &item.span)).collect();
    }

    /// Applies the `[weights]` table to `profile`, and records an error for each invalid entry.
    fn read_weights(&mut self, profile: &mut Profile, weights: &Directives) {
        for weight in &weights.0 {
            let name = &weight.name.value;
            let Some(kind) = FaultKind::named(name) else {
                let message = format!("unknown fault kind `{name}`");
                let label = "expected a fault kind such as `kill` or `partition`";
                let error = Diagnostic::new(message, weight.name.span.clone(), label);
                let names: Vec<&str> = FaultKind::all().map(FaultKind::name).collect();
                self.errors.push(error.maybe_hint(suggest::hint(name, names)));
                continue;
            };

            let number = units::count(&weight.value.value, 0, WEIGHT_MAX);
            if let Some(number) = self.check(number, &weight.value.span) {
                profile.set_weight(kind, number as u32);
            }
        }

        if FaultKind::all().all(|kind| profile.weight(kind) == 0) {
            let whole_file = 0..0;
            let span = weights.0.first().map_or(whole_file, |weight| weight.value.span.clone());
            let label = "at least one fault kind needs a positive weight";
            self.errors.push(Diagnostic::new("all weights are 0", span, label));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::Defect;

    #[test]
    fn a_list_of_faults_excludes_all_others() {
        let profile = read("a.toml", b"faults = ['pause', 'kill']").unwrap();
        let kinds: Vec<_> = FaultKind::all().filter(|&kind| profile.weight(kind) > 0).collect();
        assert_eq!(
            (kinds, profile.permanent_cut_percent),
            (vec![FaultKind::Kill, FaultKind::Pause], 0)
        );
        assert_eq!(read("a.toml", write(&profile).as_bytes()).unwrap(), profile);

        for invalid in ["faults = []", "faults = ['kil']"] {
            assert!(read("a.toml", invalid.as_bytes()).is_err(), "{invalid}");
        }
    }

    #[test]
    fn file_overrides_only_its_own_keys() {
        let text = "base = \"partitions\"\nmasters = 5\nsteps = \"1..3\"\nlatencies = [\"1ms\"]\n\
                    defects = [\"pings-introduce\"]\n[weights]\nkill = 7\n";
        let profile = read("a.toml", text.as_bytes()).unwrap();
        let expected = {
            let mut profile = Profile::named("partitions").unwrap();
            profile.masters = (5, 5);
            profile.faults_per_case = (1, 3);
            profile.latencies = vec![(Span::millis(1), Span::millis(1))];
            profile.defects = vec![Defect::PingsIntroduce];
            profile.set_weight(FaultKind::Kill, 7);
            profile
        };
        assert_eq!(profile, expected);
        assert_eq!(read("empty.toml", b"").unwrap(), Profile::default());
        assert_eq!(read("again.toml", write(&expected).as_bytes()).unwrap(), expected);
    }

    #[test]
    fn invalid_values_are_reported() {
        for (text, expected) in [
            ("mastres = 3", "unknown key `mastres`"),
            ("base = \"partition\"", "did you mean `partitions`?"),
            ("masters = 0", "must be between 1 and 50"),
            ("steps = \"7..2\"", "this range is empty"),
            ("latencies = []", "this list is empty"),
            ("rest = \"0s\"", "invalid value"),
            ("rest = \"10000h\"", "must be between 1ms and 1h"),
            ("node-timeouts = [\"1us\"]", "must be between 1ms and 10m"),
            ("node-timeouts = [\"18446744073709551615us\"]", "must be between 1ms and 10m"),
            ("latencies = [\"0s..1h\"]", "must be at most 10m"),
            ("rules = [\"elections-restart\"]", "expected `+` or `-` and a rule"),
            ("defects = [\"no-rank\"]", "did you mean `no-ranks`?"),
            ("defects = [\"no-ranks\", \"no-ranks\"]", "duplicate defect `no-ranks`"),
            ("failovers-together = 101", "must be between 0 and 100"),
            ("permanent-cuts = 101", "must be between 0 and 100"),
            ("longest-cut = 3", "must be between 4 and 300"),
            ("generator = 9", "must be between 1 and 8"),
            ("dead-for-good = 1000", "must be between 0 and 100"),
            ("[settings]\nappendonyl = [\"no\"]", "did you mean `appendonly`?"),
            ("[settings]\nappendonly = [\"no\", \"maybe\"]", "invalid value `maybe`"),
            ("[settings]\nappendonly = \"no\"", "expected an array, found a string"),
            ("[settings]\nappendonly = []", "this list is empty"),
            ("[settings]\ncluster-node-timeout = [5]", "use the `node-timeouts` key instead"),
            ("[weights]\nkil = 3", "did you mean `kill`?"),
            (
                "base = \"partitions\"\n[weights]\npartition = 0\nsplit = 0\nisolate = 0\none-way = 0\n\
              flap = 0\nswizzle = 0\nhold-message = 0\nslow-path = 0\nlossy-path = 0",
                "all weights are 0",
            ),
        ] {
            let shown = read("a.toml", text.as_bytes()).unwrap_err().render();
            assert!(shown.contains(expected), "{text}: {shown}");
        }
    }
}
