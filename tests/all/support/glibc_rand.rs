//! A port of glibc's `srand` and `rand`, which redis-cli used when the recordings were made.

use std::collections::VecDeque;

/// An additive feedback generator with 31 words of state.
#[derive(Debug)]
pub struct GlibcRand(VecDeque<u32>);

impl GlibcRand {
    pub fn new(seed: u32) -> GlibcRand {
        let mut numbers = vec![if seed == 0 { 1 } else { seed as i32 }];
        for at in 1..31 {
            let next = (i64::from(numbers[at - 1]) * 16_807) % 2_147_483_647;
            numbers.push(if next < 0 { next + 2_147_483_647 } else { next } as i32);
        }
        let mut state: VecDeque<u32> = numbers.into_iter().map(|number| number as u32).collect();
        for at in 0..3 {
            state.push_back(state[at]);
        }
        // glibc initialises 34 words, but never reads the first three again.
        state.drain(..3);
        let mut rand = GlibcRand(state);
        for _ in 0..310 {
            rand.step();
        }
        rand
    }

    fn step(&mut self) -> u32 {
        let next = self.0[0].wrapping_add(self.0[28]);
        self.0.pop_front();
        self.0.push_back(next);
        next
    }

    pub fn next(&mut self) -> u32 {
        self.step() >> 1
    }
}

#[test]
fn sequence_matches_glibc() {
    let mut rand = GlibcRand::new(1);
    assert_eq!([(); 3].map(|()| rand.next()), [1_804_289_383, 846_930_886, 1_681_692_777]);
}
