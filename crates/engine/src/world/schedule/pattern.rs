//! Lazy evaluation of fault patterns.

use crate::world::Fault;
use crate::world::schedule::Schedule;
use crate::world::schedule::flap::Flap;
use crate::world::schedule::random::RandomCuts;
use sim_core::Time;

/// Yields a pattern's faults in time order. They are generated one at a time, because a long
/// pattern may not fit in memory.
#[derive(Debug, Clone)]
pub struct FaultPattern {
    next: Option<(Time, Fault)>,
    source: PatternSource,
}

#[derive(Debug, Clone)]
enum PatternSource {
    Listed(Schedule),
    Flap(Flap),
    Random(Box<RandomCuts>),
}

impl FaultPattern {
    fn new(source: PatternSource) -> FaultPattern {
        let mut pattern = FaultPattern { next: None, source };
        pattern.next();
        pattern
    }

    /// Returns the time of the next fault, or `None` if the pattern has finished.
    #[must_use]
    pub fn due(&self) -> Option<Time> {
        self.next.as_ref().map(|(at, _)| *at)
    }
}

impl Iterator for FaultPattern {
    type Item = (Time, Fault);

    fn next(&mut self) -> Option<(Time, Fault)> {
        let next = match &mut self.source {
            PatternSource::Listed(schedule) => schedule.take_due(Time(u64::MAX)),
            PatternSource::Flap(flap) => flap.next(),
            PatternSource::Random(cuts) => cuts.next(),
        };
        std::mem::replace(&mut self.next, next)
    }
}

impl From<Schedule> for FaultPattern {
    fn from(schedule: Schedule) -> FaultPattern {
        FaultPattern::new(PatternSource::Listed(schedule))
    }
}

impl From<Flap> for FaultPattern {
    fn from(flap: Flap) -> FaultPattern {
        FaultPattern::new(PatternSource::Flap(flap))
    }
}

impl From<RandomCuts> for FaultPattern {
    fn from(cuts: RandomCuts) -> FaultPattern {
        FaultPattern::new(PatternSource::Random(Box::new(cuts)))
    }
}
