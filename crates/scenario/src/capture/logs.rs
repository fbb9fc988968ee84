//! Collects the facts in server logs that describe the cluster rather than an incident.

use crate::listing::rounded;

/// A shorter load is mostly overhead, and gives no useful speed.
const LOAD_MILLIS_MIN: u64 = 1_000;

/// The speed at which the servers have loaded their RDB files, which include the base of an AOF.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LoggedLoads {
    /// The memory that the file which is being loaded took when it was saved.
    pending_bytes: Option<u64>,
    /// The bytes and the milliseconds of the largest load.
    largest: Option<(u64, u64)>,
}

impl LoggedLoads {
    /// Reads a line of a log, with or without its prefix.
    pub fn read_line(&mut self, line: &str) {
        if let Some((_, size)) = line.split_once("RDB memory usage when created ") {
            self.pending_bytes = thousandths(size).map(|size| size.saturating_mul(1 << 20) / 1_000);
        } else if let Some((_, file_and_time)) = line.split_once("DB loaded from ")
            && let Some((_, time)) = file_and_time.rsplit_once(": ")
            && let Some(bytes) = self.pending_bytes.take()
            && let Some(millis) = thousandths(time).filter(|&millis| millis >= LOAD_MILLIS_MIN)
        {
            self.largest = self.largest.max(Some((bytes, millis)));
        }
    }

    pub(super) fn merge(&mut self, other: LoggedLoads) {
        self.largest = self.largest.max(other.largest);
    }

    /// Returns the bytes per second.
    pub(super) fn speed(self) -> Option<u64> {
        let (bytes, millis) = self.largest?;
        Some(rounded(bytes.saturating_mul(1_000) / millis))
    }
}

/// Parses the number at the start of a text such as `12.5 seconds`, and multiplies it by 1,000.
fn thousandths(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split(' ').next()?.split_once('.')?;
    format!("{whole}{fraction:0<3.3}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn speed(loads: &[(&str, &str)]) -> Option<u64> {
        let mut logged = LoggedLoads::default();
        for (size, time) in loads {
            logged.read_line(&format!("1:M * RDB memory usage when created {size} Mb"));
            logged.read_line(&format!("1:M * DB loaded from disk: {time} seconds"));
        }
        logged.speed()
    }

    #[test]
    fn the_largest_load_gives_the_speed() {
        assert_eq!(speed(&[("3072.00", "12.288"), ("100.00", "2.000")]), Some(250 << 20));
        assert_eq!(speed(&[("1.52", "0.001")]), None);
    }
}
