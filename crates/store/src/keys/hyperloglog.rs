//! HyperLogLogs: strings that tell how many different things were added to them, about.
//!
//! Each of 16,384 registers holds the longest row of zeros that a hash ended with. As long as few are set they are written
//! as runs of equal registers, later with six bits each. The bytes are those of a real server, runs included.

use std::iter::repeat_n;

const REGISTERS: usize = 1 << REGISTER_BITS;
/// So many bits of a hash choose the register.
const REGISTER_BITS: u32 = 14;
/// The bits of a hash that are left.
const PATTERN_BITS: usize = 50;
const HEADER_BYTES: usize = 16;
const MAGIC: &[u8] = b"HYLL";
const DENSE_BYTES: usize = REGISTERS * 6 / 8;
/// Runs that take more bytes than this become dense (`hll-sparse-max-bytes`).
const SPARSE_BYTES: usize = 3_000;
/// The greatest value of a run.
const SPARSE_VALUE: u8 = 32;
/// The longest run of a value that is not zero.
const SPARSE_RUN: usize = 4;
/// The last byte of the remembered number has this bit if the number is old.
const IS_OLD: u8 = 0x80;

/// Equal registers that follow each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RegisterRun {
    value: u8,
    len: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Registers {
    /// Six bits each, the lowest first.
    Dense(Vec<u8>),
    Sparse(Vec<RegisterRun>),
}

/// A string that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HyperLogLog {
    registers: Registers,
    /// How many things there were when that was last asked, lowest byte first.
    remembered: [u8; 8],
}

/// Why a string cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BadHyperLogLog {
    /// It is something else.
    Other,
    /// Its registers make no sense.
    Corrupted,
}

impl Default for HyperLogLog {
    fn default() -> HyperLogLog {
        let registers = Registers::Sparse(vec![RegisterRun { value: 0, len: REGISTERS }]);
        HyperLogLog { registers, remembered: [0; 8] }
    }
}

impl HyperLogLog {
    /// Reads a string.
    ///
    /// # Errors
    /// If it is none, or damaged.
    pub fn parse(bytes: &[u8]) -> Result<HyperLogLog, BadHyperLogLog> {
        let (header, body) = bytes.split_at_checked(HEADER_BYTES).ok_or(BadHyperLogLog::Other)?;
        let remembered = header[8..].try_into().map_err(|_| BadHyperLogLog::Other)?;
        let registers = match header[4] {
            _ if !header.starts_with(MAGIC) => return Err(BadHyperLogLog::Other),
            0 if body.len() == DENSE_BYTES => Registers::Dense(body.to_vec()),
            1 => Registers::Sparse(parse_runs(body).ok_or(BadHyperLogLog::Corrupted)?),
            _ => return Err(BadHyperLogLog::Other),
        };
        Ok(HyperLogLog { registers, remembered })
    }

    /// The string.
    #[must_use]
    pub fn write(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.extend([u8::from(matches!(self.registers, Registers::Sparse(_))), 0, 0, 0]);
        out.extend(self.remembered);
        match &self.registers {
            Registers::Dense(bytes) => out.extend(bytes),
            Registers::Sparse(runs) => runs.iter().for_each(|run| run.write(&mut out)),
        }
        out
    }

    /// Whether registers have six bits each.
    #[must_use]
    pub fn is_dense(&self) -> bool {
        matches!(self.registers, Registers::Dense(_))
    }

    /// Adds a thing; says whether a register has changed.
    pub fn add(&mut self, thing: &[u8]) -> bool {
        let hash = hash(thing);
        let register = hash as usize % REGISTERS;
        let pattern = hash >> REGISTER_BITS | 1 << PATTERN_BITS;
        self.raise(register, pattern.trailing_zeros() as u8 + 1)
    }

    /// Gives a register at least this value; says whether it was less.
    fn raise(&mut self, register: usize, value: u8) -> bool {
        if let Registers::Sparse(runs) = &mut self.registers {
            let Some(is_changed) = raise_in_runs(runs, register, value) else {
                self.make_dense();
                return self.raise(register, value);
            };
            return is_changed;
        }
        let Registers::Dense(bytes) = &mut self.registers else { return false };
        let is_less = dense_register(bytes, register) < value;
        if is_less {
            let (at, shift) = (register * 6 / 8, register * 6 % 8);
            let mut two = u16::from(bytes[at]) | u16::from(*bytes.get(at + 1).unwrap_or(&0)) << 8;
            two = two & !(0x3f << shift) | u16::from(value) << shift;
            let [low, high] = two.to_le_bytes();
            bytes[at] = low;
            if let Some(next) = bytes.get_mut(at + 1) {
                *next = high;
            }
        }
        is_less
    }

    /// Gives each register six bits.
    pub fn make_dense(&mut self) {
        if self.is_dense() {
            return;
        }
        let values = self.registers();
        self.registers = Registers::Dense(vec![0; DENSE_BYTES]);
        for (register, value) in values.into_iter().enumerate() {
            self.raise(register, value);
        }
    }

    fn registers(&self) -> Vec<u8> {
        match &self.registers {
            Registers::Dense(bytes) => {
                (0..REGISTERS).map(|register| dense_register(bytes, register)).collect()
            }
            Registers::Sparse(runs) => {
                runs.iter().flat_map(|run| repeat_n(run.value, run.len)).collect()
            }
        }
    }

    /// Adds all that was added to another one.
    pub fn merge(&mut self, other: &HyperLogLog) {
        for (register, value) in other.registers().into_iter().enumerate() {
            if value > 0 {
                self.raise(register, value);
            }
        }
    }

    /// The number that was found when that was last asked, if nothing has changed since.
    #[must_use]
    pub fn remembered(&self) -> Option<u64> {
        (self.remembered[7] & IS_OLD == 0).then(|| u64::from_le_bytes(self.remembered))
    }

    /// Something was added: the number is old.
    pub fn forget(&mut self) {
        self.remembered[7] |= IS_OLD;
    }

    /// Remembers the number.
    pub fn remember(&mut self, count: u64) {
        self.remembered = count.to_le_bytes();
    }

    /// How many different things were added, about.
    #[must_use]
    pub fn count(&self) -> u64 {
        /// Half the inverse of the natural logarithm of two.
        const ALPHA: f64 = 0.721_347_520_444_481_7;
        let mut with_value = [0_u32; 64];
        self.registers().into_iter().for_each(|value| with_value[usize::from(value)] += 1);
        let all = REGISTERS as f64;
        let full = f64::from(with_value[PATTERN_BITS + 1]);
        let mut sum = all * tau((all - full) / all);
        for value in (1..=PATTERN_BITS).rev() {
            sum = (sum + f64::from(with_value[value])) * 0.5;
        }
        sum += all * sigma(f64::from(with_value[0]) / all);
        (ALPHA * all * all / sum).round() as u64
    }
}

impl RegisterRun {
    /// How many bytes it takes.
    fn bytes(self) -> usize {
        if self.value == 0 && self.len > 64 { 2 } else { 1 }
    }

    fn write(self, out: &mut Vec<u8>) {
        let len = self.len - 1;
        match (self.value, len) {
            (0, 0..64) => out.push(len as u8),
            (0, _) => out.extend((0x4000 | len as u16).to_be_bytes()),
            (value, _) => out.push(0x80 | (value - 1) << 2 | len as u8),
        }
    }
}

fn parse_runs(bytes: &[u8]) -> Option<Vec<RegisterRun>> {
    let (mut runs, mut rest) = (Vec::new(), bytes.iter().copied());
    while let Some(first) = rest.next() {
        runs.push(match first {
            0..0x40 => RegisterRun { value: 0, len: usize::from(first) + 1 },
            0x40..0x80 => {
                let len = usize::from(first & 0x3f) << 8 | usize::from(rest.next()?);
                RegisterRun { value: 0, len: len + 1 }
            }
            _ => RegisterRun { value: (first >> 2 & 0x1f) + 1, len: usize::from(first & 3) + 1 },
        });
    }
    (runs.iter().map(|run| run.len).sum::<usize>() == REGISTERS).then_some(runs)
}

/// Gives a register at least this value; says whether it was less, or nothing if runs do not suffice any more.
fn raise_in_runs(runs: &mut Vec<RegisterRun>, register: usize, value: u8) -> Option<bool> {
    /// So many runs are looked at for equal neighbours.
    const LOOKED_AT: usize = 5;
    if value > SPARSE_VALUE {
        return None;
    }
    let (mut at, mut before) = (0, 0);
    while before + runs[at].len <= register {
        before += runs[at].len;
        at += 1;
    }
    let old = runs[at];
    if old.value >= value {
        return Some(false);
    }
    let in_front = RegisterRun { len: register - before, ..old };
    let behind = RegisterRun { len: before + old.len - register - 1, ..old };
    let cut = [in_front, RegisterRun { value, len: 1 }, behind];
    let cut: Vec<RegisterRun> = cut.into_iter().filter(|run| run.len > 0).collect();
    let bytes = |runs: &[RegisterRun]| runs.iter().map(|run| run.bytes()).sum::<usize>();
    let (new_bytes, old_bytes) = (bytes(&cut), old.bytes());
    if new_bytes > old_bytes && HEADER_BYTES + bytes(runs) + new_bytes - old_bytes > SPARSE_BYTES {
        return None;
    }
    runs.splice(at..=at, cut);
    let mut at = at.saturating_sub(1);
    for _ in 0..LOOKED_AT {
        let [one, next] = runs.get(at..at + 2).unwrap_or_default() else { break };
        let len = one.len + next.len;
        if one.value > 0 && one.value == next.value && len <= SPARSE_RUN {
            runs[at].len = len;
            runs.remove(at + 1);
        } else {
            at += 1;
        }
    }
    Some(true)
}

fn dense_register(bytes: &[u8], register: usize) -> u8 {
    let (at, shift) = (register * 6 / 8, register * 6 % 8);
    let two = u16::from(bytes[at]) | u16::from(*bytes.get(at + 1).unwrap_or(&0)) << 8;
    (two >> shift & 0x3f) as u8
}

/// What registers with the value zero add to the estimate.
fn sigma(mut x: f64) -> f64 {
    if x >= 1.0 {
        return f64::INFINITY;
    }
    let (mut factor, mut sum) = (1.0, x);
    loop {
        x *= x;
        let before = sum;
        sum += x * factor;
        factor += factor;
        if before == sum {
            return sum;
        }
    }
}

/// What registers with the greatest value add to it.
fn tau(mut x: f64) -> f64 {
    if x <= 0.0 || x >= 1.0 {
        return 0.0;
    }
    let (mut factor, mut sum) = (1.0, 1.0 - x);
    loop {
        x = x.sqrt();
        let before = sum;
        factor *= 0.5;
        sum -= (1.0 - x) * (1.0 - x) * factor;
        if before == sum {
            return sum / 3.0;
        }
    }
}

/// MurmurHash64A.
fn hash(bytes: &[u8]) -> u64 {
    const SEED: u64 = 0xadc8_3b19;
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    let mix = |word: u64| {
        let word = word.wrapping_mul(FACTOR);
        (word ^ word >> 47).wrapping_mul(FACTOR)
    };
    let mut hash = SEED ^ (bytes.len() as u64).wrapping_mul(FACTOR);
    let (words, rest) = bytes.as_chunks::<8>();
    for word in words {
        hash = (hash ^ mix(u64::from_le_bytes(*word))).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        hash = (hash ^ u64::from_le_bytes(last)).wrapping_mul(FACTOR);
    }
    hash = (hash ^ hash >> 47).wrapping_mul(FACTOR);
    hash ^ hash >> 47
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(count: u32) -> HyperLogLog {
        let mut all = HyperLogLog::default();
        for number in 0..count {
            all.add(format!("thing {number}").as_bytes());
        }
        all
    }

    #[test]
    fn the_estimate_is_near_and_dense_ones_are_read_again() {
        for count in [0, 1, 100, 1_000, 50_000] {
            let all = with(count);
            assert_eq!(HyperLogLog::parse(&all.write()), Ok(all.clone()));
            assert_eq!(all.is_dense(), count > 10_000);
            let error = all.count().abs_diff(count.into());
            assert!(error <= u64::from(count / 50), "{count}: {}", all.count());
            let mut dense = all.clone();
            dense.make_dense();
            assert_eq!(dense.registers(), all.registers());
        }
    }

    #[test]
    fn what_is_merged_was_added() {
        let (mut some, all) = (with(300), with(700));
        some.merge(&all);
        assert_eq!(some.registers(), all.registers());
        assert!(!some.add(b"thing 699") && some.add(b"another thing"));
    }

    #[test]
    fn other_strings_are_refused() {
        let mut bytes = with(10).write();
        bytes.pop();
        assert_eq!(HyperLogLog::parse(&bytes), Err(BadHyperLogLog::Corrupted));
        bytes[0] = b'X';
        assert_eq!(HyperLogLog::parse(&bytes), Err(BadHyperLogLog::Other));
        assert_eq!(HyperLogLog::parse(b"HYLL"), Err(BadHyperLogLog::Other));
    }
}
