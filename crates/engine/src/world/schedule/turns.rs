//! Lazy evaluation of fault patterns.

use crate::world::Fault;
use crate::world::schedule::Schedule;
use crate::world::schedule::flap::Flap;
use crate::world::schedule::random::RandomCuts;
use sim_store::time::Time;

/// The faults of a pattern in time order. Only the next fault is materialised, because a long
/// pattern may not fit in memory.
#[derive(Debug, Clone)]
pub struct Turns {
    next: Option<(Time, Fault)>,
    rest: PatternRest,
}

#[derive(Debug, Clone)]
enum PatternRest {
    Listed(Schedule),
    Flap(Flap),
    Random(Box<RandomCuts>),
}

impl Turns {
    fn new(rest: PatternRest) -> Turns {
        let mut turns = Turns { next: None, rest };
        turns.next();
        turns
    }

    /// Returns the time of the next fault, or `None` if the pattern has finished.
    #[must_use]
    pub fn due(&self) -> Option<Time> {
        self.next.as_ref().map(|(at, _)| *at)
    }
}

impl Iterator for Turns {
    type Item = (Time, Fault);

    fn next(&mut self) -> Option<(Time, Fault)> {
        let next = match &mut self.rest {
            PatternRest::Listed(schedule) => schedule.take_due(Time(u64::MAX)),
            PatternRest::Flap(flap) => flap.next(),
            PatternRest::Random(storm) => storm.next(),
        };
        std::mem::replace(&mut self.next, next)
    }
}

impl From<Schedule> for Turns {
    fn from(schedule: Schedule) -> Turns {
        Turns::new(PatternRest::Listed(schedule))
    }
}

impl From<Flap> for Turns {
    fn from(flap: Flap) -> Turns {
        Turns::new(PatternRest::Flap(flap))
    }
}

impl From<RandomCuts> for Turns {
    fn from(storm: RandomCuts) -> Turns {
        Turns::new(PatternRest::Random(Box::new(storm)))
    }
}
