//! Maps virtual time to playback time. Idle periods are compressed, and each event stays on screen
//! long enough to read.

use sim_analysis::trace::PlaybackCaption;
use sim_core::{Span, Time};

/// The base reading time of a caption, in milliseconds. `CAPTION_MS_PER_CHAR` is added for each character.
const CAPTION_BASE_MS: u64 = 900;
const CAPTION_MS_PER_CHAR: u64 = 28;
/// The maximum playback time for an idle period, in milliseconds.
const IDLE_MS_MAX: u64 = 4_000;

/// A playback position, in milliseconds at normal speed.
pub(super) type PlaybackPosition = u64;

/// A piecewise linear mapping between playback positions and virtual time.
#[derive(Debug)]
pub(super) struct PlaybackPace {
    /// The keyframes: the start of the run, each event, and the end of the run.
    keyframes: Vec<(PlaybackPosition, Time)>,
}

impl PlaybackPace {
    pub(super) fn of(captions: &[PlaybackCaption], zero: Time, ended: Time) -> PlaybackPace {
        let mut keyframes = vec![(0, Time(zero.0.saturating_sub(1)))];
        let mut reading = CAPTION_BASE_MS;
        let ends = captions.iter().map(|caption| (caption.at, caption.text.chars().count() as u64));
        for (at, length) in ends.chain([(ended, 0)]) {
            let (position, before) = keyframes[keyframes.len() - 1];
            // Simultaneous events are shown one after another, so that each can be read.
            let at = at.max(before);
            let quiet = at.since(before).as_millis().min(IDLE_MS_MAX);
            keyframes.push((position + quiet.max(reading), at));
            reading = CAPTION_BASE_MS + CAPTION_MS_PER_CHAR * length;
        }
        PlaybackPace { keyframes }
    }

    /// Returns the position at which playback ends.
    pub(super) fn end(&self) -> PlaybackPosition {
        self.keyframes[self.keyframes.len() - 1].0
    }

    /// Returns the position of the event with the given index.
    pub(super) fn position_of(&self, moment: usize) -> PlaybackPosition {
        self.keyframes[(moment + 1).min(self.keyframes.len() - 1)].0
    }

    /// Returns a position shortly before the given event, so that the state before it can be read.
    pub(super) fn position_before(&self, moment: usize) -> PlaybackPosition {
        self.position_of(moment).saturating_sub(CAPTION_BASE_MS)
    }

    /// Converts a virtual time to a playback position. Events at exactly that time count as already
    /// shown.
    pub(super) fn position_at(&self, at: Time) -> PlaybackPosition {
        let next = self.keyframes.partition_point(|&(_, time)| time <= at);
        let Some(&(from, begin)) = next.checked_sub(1).map(|last| &self.keyframes[last]) else {
            return 0;
        };
        let Some(&(to, end)) = self.keyframes.get(next) else { return from };
        from + mul_div(to - from, at.since(begin), end.since(begin))
    }

    /// Returns the virtual time at a playback position.
    pub(super) fn time(&self, position: PlaybackPosition) -> Time {
        let next = self.keyframes.partition_point(|&(other, _)| other <= position);
        let (from, begin) = self.keyframes[next.saturating_sub(1)];
        let Some(&(to, end)) = self.keyframes.get(next) else { return begin };
        // Stop just short of the next event's time, so that the event is not shown early.
        let last = Span(end.since(begin).0.saturating_sub(1));
        begin + Span(mul_div(last.0, Span(position - from), Span(to - from)))
    }

    /// Describes how fast the clock runs at a position. `speed` is the playback speed in percent.
    pub(super) fn describe_speed(&self, position: PlaybackPosition, speed: u64) -> Option<String> {
        let next = self.keyframes.partition_point(|&(other, _)| other <= position);
        let (from, begin) = self.keyframes[next.saturating_sub(1)];
        let &(to, end) = self.keyframes.get(next)?;
        let playback = Span::millis(to - from).0 as f64 * 100.0 / speed as f64;
        let rate = end.since(begin).0 as f64 / playback;
        Some(match rate {
            ..0.001 => "clock held for reading".to_owned(),
            0.001..0.95 => format!("slow motion: {:.1}x slower", 1.0 / rate),
            0.95..1.05 => "real time".to_owned(),
            _ => format!("fast-forward: {rate:.1}x faster"),
        })
    }

    /// Returns the number of events shown up to a position.
    pub(super) fn shown_event_count(&self, position: PlaybackPosition) -> usize {
        let stops = &self.keyframes[1..self.keyframes.len() - 1];
        stops.partition_point(|&(other, _)| other <= position)
    }
}

/// Returns `of * part / whole` without overflow.
fn mul_div(of: u64, part: Span, whole: Span) -> u64 {
    let product = u128::from(of) * u128::from(part.0);
    u64::try_from(product / u128::from(whole.0.max(1))).unwrap_or(of)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pace(times: &[u64]) -> PlaybackPace {
        let caption = |&at: &u64| PlaybackCaption {
            at: Time(at),
            text: String::new(),
            cause: None,
            name: None,
            earlier_texts: vec![],
        };
        let captions: Vec<PlaybackCaption> = times.iter().map(caption).collect();
        PlaybackPace::of(&captions, Time(1_000_000), Time(60_000_000))
    }

    #[test]
    fn events_get_reading_time_and_idle_time_is_compressed() {
        let pace = pace(&[1_000_000, 1_000_500, 3_000_000, 30_000_000]);
        assert_eq!([0, 1, 2, 3].map(|moment| pace.position_of(moment)), [900, 1_800, 3_799, 7_799]);
        assert_eq!(pace.end(), 11_799);
    }

    #[test]
    fn every_change_of_speed_is_named() {
        let pace = pace(&[1_000_000, 1_000_000, 1_090_000, 3_090_000, 43_090_000]);
        let motion = |moment, speed| pace.describe_speed(pace.position_of(moment), speed).unwrap();
        assert_eq!(motion(0, 100), "clock held for reading");
        assert_eq!(motion(1, 100), "slow motion: 10.0x slower");
        assert_eq!(motion(2, 100), "real time");
        assert_eq!(motion(2, 50), "slow motion: 2.0x slower");
        assert_eq!(motion(3, 100), "fast-forward: 10.0x faster");
    }

    #[test]
    fn positions_map_to_times_and_events() {
        let pace = pace(&[1_000_000, 1_000_000, 3_000_000]);
        assert_eq!(pace.time(0), Time(999_999));
        assert_eq!(
            [899, 900, 1_799, 1_800].map(|position| pace.shown_event_count(position)),
            [0, 1, 1, 2]
        );
        assert_eq!(pace.time(pace.position_of(2)), Time(3_000_000));
        assert!(pace.time(pace.position_of(2) - 1) < Time(3_000_000), "it has not happened yet");
        assert_eq!(pace.time(pace.end() + 5), Time(60_000_000));
        for at in [1_000_000, 1_700_000, 3_000_000, 40_000_000, 60_000_000] {
            let actual = pace.time(pace.position_at(Time(at)));
            assert!(actual.0.abs_diff(at) < 20_000, "{at}: {actual:?}");
        }
        assert_eq!(pace.shown_event_count(pace.position_at(Time(1_000_000))), 2);
    }
}
