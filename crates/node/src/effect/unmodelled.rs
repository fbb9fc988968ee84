//! Counts the requests for commands, options and settings that are not modelled.

use std::collections::BTreeMap;
use std::fmt;

use sim_store::commands::CommandError;

/// The maximum number of names kept, since clients can influence the names.
const FEATURES_MAX: usize = 100;

/// The unmodelled features that clients have requested, with the number of requests for each.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnmodelledRequests {
    counts: BTreeMap<String, u64>,
    overflow_count: u64,
}

impl UnmodelledRequests {
    /// Counts a request if it failed because it is not modelled.
    pub(crate) fn record(&mut self, error: &CommandError) {
        if let Some(feature) = error.unmodelled_feature() {
            self.add(feature, 1);
        }
    }

    /// Counts `requests` requests for a feature.
    fn add(&mut self, feature: &str, requests: u64) {
        if self.counts.len() < FEATURES_MAX || self.counts.contains_key(feature) {
            *self.counts.entry(feature.to_owned()).or_default() += requests;
        } else {
            self.overflow_count += requests;
        }
    }

    /// Adds all requests of `other`.
    pub fn merge(&mut self, other: &UnmodelledRequests) {
        for (feature, requests) in other.iter() {
            self.add(feature, requests);
        }
        self.overflow_count += other.overflow_count;
    }

    /// Returns true if every request was modelled.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// Iterates over the features and their request counts, in alphabetical order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.counts.iter().map(|(feature, requests)| (feature.as_str(), *requests))
    }
}

/// Formats a note with one line per feature, or nothing if there are none.
impl fmt::Display for UnmodelledRequests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_empty() {
            writeln!(f, "note: clients requested features that are not modelled:")?;
        }
        let unlisted = (self.overflow_count > 0).then_some(("others", self.overflow_count));
        for (feature, requests) in self.iter().chain(unlisted) {
            let plural = if requests == 1 { "" } else { "s" };
            writeln!(f, "  {feature} ({requests} request{plural})")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_bounded_and_loses_no_request() {
        let mut requests = UnmodelledRequests::default();
        requests.record(&CommandError::SYNTAX);
        assert_eq!(requests.to_string(), "");
        for number in 0..FEATURES_MAX + 7 {
            requests.record(&CommandError::not_modelled(&format!("feature\n{number}")));
        }
        requests.merge(&requests.clone());
        assert_eq!(requests.iter().count(), FEATURES_MAX);
        assert_eq!(requests.iter().next(), Some(("feature 0", 2)));
        assert!(requests.to_string().ends_with("\n  others (14 requests)\n"));
    }
}
