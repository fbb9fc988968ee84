//! Moves the [`Playback`] of the run along the page's events, so that a caption describes the same
//! moment as the picture.

use crate::page::event::PageEventKind;
use crate::page::narration::NarrationContext;
use crate::page::service::ServiceTexts;
use sim_analysis::trace::Playback;
use sim_core::Time;

pub(super) struct PageCursor<'a> {
    context: &'a NarrationContext<'a>,
    pub(super) playback: Playback<'a>,
    /// The number of the page's events that have happened.
    pub(super) applied: usize,
    /// The words of the latest event on the service.
    pub(super) service: &'a ServiceTexts,
}

impl<'a> PageCursor<'a> {
    /// `playback` must be at the start of the run.
    pub(super) fn new(context: &'a NarrationContext<'a>, playback: Playback<'a>) -> PageCursor<'a> {
        PageCursor { context, playback, applied: 0, service: &context.source.service.texts }
    }

    /// Moves forwards to a time, and past the first `count` events.
    pub(super) fn advance(&mut self, at: u64, count: usize) {
        let events = self.context.events;
        for event in &events[self.applied..count] {
            if let PageEventKind::Service(service) = &event.what {
                self.service = &service.texts;
            }
        }
        self.applied = count;

        // Several steps can share an instant, whose events the page orders differently from the run.
        let pending = events[count..].iter().take_while(|event| event.at == at);
        let Some(first_pending) = pending.filter_map(|event| event.source).min() else {
            return self.playback.seek(Time(at));
        };
        let shown = events[..count].iter().rev().take_while(|event| event.at == at);
        let after_shown = shown.filter_map(|event| event.source).max().map_or(0, |last| last + 1);
        self.playback.seek_within(Time(at), first_pending.max(after_shown));
    }
}
