//! The HyperLogLog cardinality estimator, byte-compatible with Redis.
//!
//! Each of the 16,384 registers records the longest run of trailing zeros among the hashes that map
//! to it. The sparse encoding stores runs of equal registers. When it grows too large, it is
//! converted to the dense encoding, which uses six bits per register.

use std::iter::repeat_n;

const REGISTERS: usize = 1 << REGISTER_BITS;
/// The number of hash bits that select the register.
const REGISTER_BITS: u32 = 14;
/// The number of hash bits that are scanned for trailing zeros.
const PATTERN_BITS: usize = 50;
const HEADER_BYTES: usize = 16;
const MAGIC: &[u8] = b"HYLL";
const DENSE_BYTES: usize = REGISTERS * 6 / 8;
/// The size above which the sparse encoding is converted to dense (`hll-sparse-max-bytes`).
const SPARSE_BYTES: usize = 3_000;
/// The largest register value that the sparse encoding can hold.
const SPARSE_VALUE: u8 = 32;
/// The maximum length of a run of non-zero registers.
const SPARSE_RUN: usize = 4;
/// The stale flag, stored in the last byte of the cached cardinality.
const CACHE_STALE: u8 = 0x80;

/// A run of consecutive registers with the same value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RegisterRun {
    value: u8,
    len: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Registers {
    /// Six bits per register, least significant bit first.
    Dense(Vec<u8>),
    Sparse(Vec<RegisterRun>),
}

/// A decoded HyperLogLog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HyperLogLog {
    registers: Registers,
    /// The cached cardinality, in little-endian order.
    cache: [u8; 8],
}

/// The reason a string is not a valid HyperLogLog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BadHyperLogLog {
    /// The header or the length is wrong.
    Other,
    /// The sparse registers are corrupt.
    Corrupted,
}

impl Default for HyperLogLog {
    fn default() -> HyperLogLog {
        let registers = Registers::Sparse(vec![RegisterRun { value: 0, len: REGISTERS }]);
        HyperLogLog { registers, cache: [0; 8] }
    }
}

impl HyperLogLog {
    /// Decodes a HyperLogLog from a string value.
    pub fn parse(bytes: &[u8]) -> Result<HyperLogLog, BadHyperLogLog> {
        let (header, body) = bytes.split_at_checked(HEADER_BYTES).ok_or(BadHyperLogLog::Other)?;
        let remembered = header[8..].try_into().map_err(|_| BadHyperLogLog::Other)?;
        let registers = match header[4] {
            _ if !header.starts_with(MAGIC) => return Err(BadHyperLogLog::Other),
            0 if body.len() == DENSE_BYTES => Registers::Dense(body.to_vec()),
            1 => Registers::Sparse(parse_runs(body).ok_or(BadHyperLogLog::Corrupted)?),
            _ => return Err(BadHyperLogLog::Other),
        };
        Ok(HyperLogLog { registers, cache: remembered })
    }

    /// Encodes the HyperLogLog as a string value.
    #[must_use]
    pub fn write(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.extend([u8::from(matches!(self.registers, Registers::Sparse(_))), 0, 0, 0]);
        out.extend(self.cache);
        match &self.registers {
            Registers::Dense(bytes) => out.extend(bytes),
            Registers::Sparse(runs) => runs.iter().for_each(|run| run.write(&mut out)),
        }
        out
    }

    #[must_use]
    pub fn is_dense(&self) -> bool {
        matches!(self.registers, Registers::Dense(_))
    }

    /// Adds an element. Returns true if a register changed.
    pub fn add(&mut self, element: &[u8]) -> bool {
        let hash = hash(element);
        let register = hash as usize % REGISTERS;
        let pattern = hash >> REGISTER_BITS | 1 << PATTERN_BITS;
        self.raise(register, pattern.trailing_zeros() as u8 + 1)
    }

    /// Sets a register to `value` if its current value is lower. Returns true if the register
    /// changed.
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

    /// Converts to the dense encoding.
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

    /// Merges `other` by taking the maximum of each register.
    pub fn merge(&mut self, other: &HyperLogLog) {
        for (register, value) in other.registers().into_iter().enumerate() {
            if value > 0 {
                self.raise(register, value);
            }
        }
    }

    /// Returns the cached cardinality, if it is still valid.
    #[must_use]
    pub fn cached_count(&self) -> Option<u64> {
        (self.cache[7] & CACHE_STALE == 0).then(|| u64::from_le_bytes(self.cache))
    }

    /// Marks the cached cardinality as stale.
    pub fn invalidate_cache(&mut self) {
        self.cache[7] |= CACHE_STALE;
    }

    pub fn set_cached_count(&mut self, count: u64) {
        self.cache = count.to_le_bytes();
    }

    /// Estimates the number of distinct elements.
    #[must_use]
    pub fn count(&self) -> u64 {
        /// The constant `1 / (2 ln 2)`.
        const ALPHA: f64 = 0.721_347_520_444_481_7;
        let mut histogram = [0_u32; 64];
        self.registers().into_iter().for_each(|value| histogram[usize::from(value)] += 1);
        let all = REGISTERS as f64;
        let full = f64::from(histogram[PATTERN_BITS + 1]);
        let mut sum = all * tau((all - full) / all);
        for value in (1..=PATTERN_BITS).rev() {
            sum = (sum + f64::from(histogram[value])) * 0.5;
        }
        sum += all * sigma(f64::from(histogram[0]) / all);
        (ALPHA * all * all / sum).round() as u64
    }
}

impl RegisterRun {
    /// Returns the encoded size of the run.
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

/// Sets a register in the sparse encoding to `value` if its current value is lower. Returns whether
/// the register changed, or `None` if the update requires the dense encoding.
fn raise_in_runs(runs: &mut Vec<RegisterRun>, register: usize, value: u8) -> Option<bool> {
    /// The number of runs to scan when merging adjacent equal values, as in Redis.
    const MERGE_SCAN_LEN: usize = 5;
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
    for _ in 0..MERGE_SCAN_LEN {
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

/// The correction term for registers that are zero.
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

/// The correction term for registers at their maximum value.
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

/// Computes MurmurHash64A with the seed that Redis uses.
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
    fn estimate_is_accurate_and_encoding_round_trips() {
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
    fn merge_takes_the_union() {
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
