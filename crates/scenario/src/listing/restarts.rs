//! Decides whether the RESTARTS column of a pod table shows a container that keeps exiting.

use sim_core::Span;

/// Fewer restarts can come from the maintenance of a worker.
const COUNT_MIN: u64 = 3;
const HOUR: Span = Span::secs(3_600);
const DAY: Span = Span::secs(86_400);

/// A cell such as `41 (2m ago)`, with the age of its pod.
#[derive(Debug, Clone)]
pub(super) struct Restarts {
    pub(super) count: u64,
    /// The time since the last restart, as in `2m`. kubectl shows it since 1.22.
    pub(super) last: Option<String>,
    pub(super) pod_age: Option<String>,
}

impl Restarts {
    /// Returns true for several restarts of which the last is recent. The count covers the pod's
    /// whole life, so a restart before the last hour only counts if they average several a day.
    pub(super) fn are_frequent(&self) -> bool {
        if self.count < COUNT_MIN {
            return false;
        }
        let age = self.pod_age.as_deref().and_then(parse_age);
        let is_daily = age.is_some_and(|age| age <= DAY.times(self.count / COUNT_MIN));
        match self.last.as_deref().and_then(parse_age) {
            Some(last) => last <= HOUR || (last <= DAY && is_daily),
            None => is_daily,
        }
    }
}

/// Parses a duration as kubectl prints it, such as `90s`, `3h5m` or `2y20d`.
fn parse_age(text: &str) -> Option<Span> {
    let mut seconds: u64 = 0;
    for term in text.split_inclusive(|c: char| !c.is_ascii_digit()) {
        let (number, unit) = term.split_at(term.find(|c: char| !c.is_ascii_digit())?);
        let unit = match unit {
            "s" => 1,
            "m" => 60,
            "h" => 3_600,
            "d" => 86_400,
            "y" => 365 * 86_400,
            _ => return None,
        };
        seconds = seconds.saturating_add(u64::from(number.parse::<u16>().ok()?) * unit);
    }
    (!text.is_empty()).then(|| Span::secs(1).times(seconds))
}
