//! The outcomes of one probe on one server, and their file format (JSON Lines).

use std::collections::BTreeSet;
use std::io;

use serde::{Deserialize, Serialize};

use crate::catalogue::ReproductionOutcome;
use sim_analysis::sweep::Seeds;
use sim_core::SharedSort;

/// The outcomes of a probe over a range of seeds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Measurement {
    pub finding: String,
    /// The product and release, such as `Valkey 9.1.2`.
    pub server: String,
    /// The [digest](crate::catalogue::FindingProbe::digest) of the probe.
    pub probe: String,
    /// The seeds with which the symptom appeared.
    pub reproduced: Vec<u64>,
    /// The seeds with which the trigger completed, but the symptom did not appear.
    not_reproduced: Vec<u64>,
    /// The seeds with which the trigger could not be completed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) not_run: Vec<u64>,
    /// The reason for one of the seeds in `not_run`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

impl Measurement {
    /// Collects the outcomes, which are in the order of `seeds`.
    #[must_use]
    pub(crate) fn new(
        finding: String,
        server: String,
        probe: String,
        seeds: Seeds,
        outcomes: Vec<ReproductionOutcome>,
    ) -> Measurement {
        let mut reproduced = Vec::new();
        let mut not_reproduced = Vec::new();
        let mut not_run = Vec::new();
        let mut reason = None;

        for (seed, outcome) in (seeds.first().0..=seeds.last().0).zip(outcomes) {
            match outcome {
                ReproductionOutcome::Reproduced => reproduced.push(seed),
                ReproductionOutcome::NotReproduced => not_reproduced.push(seed),
                ReproductionOutcome::NotRun(why) => {
                    not_run.push(seed);
                    reason.get_or_insert(why);
                }
            }
        }
        Measurement { finding, server, probe, reproduced, not_reproduced, not_run, reason }
    }

    /// Returns `k/n` for `k` reproductions in `n` completed runs, or `None` if no run completed.
    #[must_use]
    pub fn ratio(&self) -> Option<String> {
        let completed = self.reproduced.len() + self.not_reproduced.len();
        (completed > 0).then(|| format!("{}/{completed}", self.reproduced.len()))
    }

    /// Parses a file with one measurement on each line.
    pub fn parse_all(file: &[u8]) -> serde_json::Result<Vec<Measurement>> {
        serde_json::Deserializer::from_slice(file).into_iter().collect()
    }

    /// Writes one measurement on each line.
    pub(crate) fn write_all(
        measurements: &[Measurement],
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        for measurement in measurements {
            writeln!(out, "{}", serde_json::to_string(measurement)?)?;
        }
        Ok(())
    }

    /// Adds the measurement to a list. Of an earlier measurement for the same finding and server,
    /// only the other seeds are kept, and only if the probe is unchanged.
    pub(crate) fn merge_into(mut self, all: &mut Vec<Measurement>) {
        if let Some(index) = all.iter().position(|other| other.key() == self.key()) {
            let earlier = all.remove(index);
            if earlier.probe == self.probe {
                self.add_other_seeds(earlier);
            }
        }
        all.push(self);
        all.shared_sort_by(|a, b| a.key().cmp(&b.key()));
    }

    /// Copies the outcomes of the seeds that only `earlier` has measured.
    fn add_other_seeds(&mut self, earlier: Measurement) {
        let measured: BTreeSet<u64> = self
            .reproduced
            .iter()
            .chain(&self.not_reproduced)
            .chain(&self.not_run)
            .copied()
            .collect();
        for (seeds, earlier_seeds) in [
            (&mut self.reproduced, earlier.reproduced),
            (&mut self.not_reproduced, earlier.not_reproduced),
            (&mut self.not_run, earlier.not_run),
        ] {
            seeds.extend(earlier_seeds.into_iter().filter(|seed| !measured.contains(seed)));
            seeds.sort_unstable();
        }

        // `reason` explains the seeds in `not_run`. Prefer the newer explanation.
        if self.not_run.is_empty() {
            self.reason = None;
        } else if self.reason.is_none() {
            self.reason = earlier.reason;
        }
    }

    fn key(&self) -> (&str, &str) {
        (&self.finding, &self.server)
    }
}
