//! Benchmarks the event queue with the classic hold model: pop the earliest event and push one at a
//! later time. The delays resemble a cluster's mix of latencies, crons and timeouts.

use divan::counter::ItemsCount;
use sim_core::{EventId, RngPurpose, Seed, Span, Time};
use sim_engine::{EventKey, Queue, TickQueue};

fn main() {
    divan::main();
}

const HOLDS: u64 = 10_000;

/// Returns a sample of delays: mostly network latencies, with some long timeouts.
fn delays() -> Vec<Span> {
    let mut rng = Seed(1).small_stream(RngPurpose::Latency, 0, 0);
    (0..4_096)
        .map(|n| match n % 10 {
            0 => rng.span(Span::millis(1), Span::secs(15)),
            _ => rng.span(Span::micros(200), Span::millis(1)),
        })
        .collect()
}

#[divan::bench(args = [10, 1_000, 10_000, 100_000, 1_000_000])]
fn hold(bencher: divan::Bencher, pending: u64) {
    let delays = delays();
    let (mut queue, mut next) = (Queue::default(), 0);
    let mut push = |queue: &mut Queue<[u64; 4]>, now: Time| {
        next += 1;
        let at = now + delays[next as usize % delays.len()];
        queue.push(EventKey { at, id: EventId(next) }, [next; 4]);
    };
    for _ in 0..pending {
        push(&mut queue, Time::ZERO);
    }
    bencher.counter(ItemsCount::new(HOLDS)).bench_local(|| {
        for _ in 0..HOLDS {
            if let Some((key, _)) = queue.pop() {
                push(&mut queue, key.at);
            }
        }
    });
}

#[divan::bench(args = [10, 1_000, 10_000])]
fn hold_ticks(bencher: divan::Bencher, pending: u64) {
    let mut rng = Seed(1).small_stream(RngPurpose::EventLoop, 0, 0);
    let (mut queue, mut next) = (TickQueue::default(), 0);
    let mut push = |queue: &mut TickQueue<u64>, at: Time| {
        next += 1;
        queue.push(EventKey { at, id: EventId(next) }, next);
    };
    for n in 0..pending {
        push(&mut queue, Time(n * 100_000 / pending));
    }
    bencher.counter(ItemsCount::new(HOLDS)).bench_local(|| {
        for _ in 0..HOLDS {
            if let Some((key, _)) = queue.pop() {
                let period = rng.span(Span::micros(100_300), Span::micros(100_800));
                push(&mut queue, key.at + period);
            }
        }
    });
}
