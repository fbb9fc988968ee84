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
const DENSE_ENCODING: u8 = 0;
const SPARSE_ENCODING: u8 = 1;
/// The six bits of a dense register.
const REGISTER_MASK: u16 = 0x3f;
const DENSE_BYTES: usize = REGISTERS * 6 / 8;
/// The size above which the sparse encoding is converted to dense (`hll-sparse-max-bytes`).
const SPARSE_BYTES_MAX: usize = 3_000;
/// The largest register value that the sparse encoding can hold.
const SPARSE_VALUE_MAX: u8 = 32;
/// The maximum length of a run of non-zero registers.
const SPARSE_RUN_MAX: usize = 4;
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
pub(crate) struct HyperLogLog {
    registers: Registers,
    /// The cached cardinality, in little-endian order.
    cache: [u8; 8],
}

/// The reason a string is not a valid HyperLogLog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HyperLogLogError {
    /// The header or the length is wrong.
    InvalidHeader,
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
    pub(crate) fn parse(bytes: &[u8]) -> Result<HyperLogLog, HyperLogLogError> {
        let (header, body) =
            bytes.split_at_checked(HEADER_BYTES).ok_or(HyperLogLogError::InvalidHeader)?;
        if !header.starts_with(MAGIC) {
            return Err(HyperLogLogError::InvalidHeader);
        }
        let encoding = header[4];
        let cache = header[8..].try_into().map_err(|_| HyperLogLogError::InvalidHeader)?;

        let registers = match encoding {
            DENSE_ENCODING if body.len() == DENSE_BYTES => Registers::Dense(body.to_vec()),
            SPARSE_ENCODING => {
                Registers::Sparse(parse_runs(body).ok_or(HyperLogLogError::Corrupted)?)
            }
            _ => return Err(HyperLogLogError::InvalidHeader),
        };
        Ok(HyperLogLog { registers, cache })
    }

    /// Encodes the HyperLogLog as a string value.
    #[must_use]
    pub(crate) fn write(&self) -> Vec<u8> {
        let encoding = if self.is_dense() { DENSE_ENCODING } else { SPARSE_ENCODING };
        let mut out = MAGIC.to_vec();
        out.extend([encoding, 0, 0, 0]);
        out.extend(self.cache);

        match &self.registers {
            Registers::Dense(bytes) => out.extend(bytes),
            Registers::Sparse(runs) => {
                for run in runs {
                    run.write(&mut out);
                }
            }
        }
        out
    }

    #[must_use]
    pub(crate) fn is_dense(&self) -> bool {
        matches!(self.registers, Registers::Dense(_))
    }

    /// Adds an element. Returns true if a register changed.
    pub(crate) fn add(&mut self, element: &[u8]) -> bool {
        let hash = hash(element);
        let register = hash as usize % REGISTERS;
        let pattern = hash >> REGISTER_BITS | 1 << PATTERN_BITS;
        self.raise_register(register, pattern.trailing_zeros() as u8 + 1)
    }

    /// Sets a register to `value` if its current value is lower. Returns true if the register
    /// changed.
    fn raise_register(&mut self, register: usize, value: u8) -> bool {
        match &mut self.registers {
            Registers::Dense(bytes) => {
                if dense_register(bytes, register) >= value {
                    return false;
                }
                set_dense_register(bytes, register, value);
                true
            }
            Registers::Sparse(runs) => match raise_in_runs(runs, register, value) {
                Some(is_changed) => is_changed,
                None => {
                    self.make_dense();
                    self.raise_register(register, value)
                }
            },
        }
    }

    /// Converts to the dense encoding.
    pub(crate) fn make_dense(&mut self) {
        if self.is_dense() {
            return;
        }
        let values = self.registers();
        self.registers = Registers::Dense(vec![0; DENSE_BYTES]);
        for (register, value) in values.into_iter().enumerate() {
            self.raise_register(register, value);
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
    pub(crate) fn merge(&mut self, other: &HyperLogLog) {
        for (register, value) in other.registers().into_iter().enumerate() {
            if value > 0 {
                self.raise_register(register, value);
            }
        }
    }

    /// Returns the cached cardinality, if it is still valid.
    #[must_use]
    pub(crate) fn cached_count(&self) -> Option<u64> {
        if self.cache[7] & CACHE_STALE != 0 {
            return None;
        }
        Some(u64::from_le_bytes(self.cache))
    }

    /// Marks the cached cardinality as stale.
    pub(crate) fn invalidate_cache(&mut self) {
        self.cache[7] |= CACHE_STALE;
    }

    pub(crate) fn set_cached_count(&mut self, count: u64) {
        self.cache = count.to_le_bytes();
    }

    /// Estimates the number of distinct elements with Ertl's improved estimator ("New cardinality
    /// estimation algorithms for HyperLogLog sketches"), which defines `tau` and `sigma`.
    #[must_use]
    pub(crate) fn count(&self) -> u64 {
        /// The constant `1 / (2 ln 2)`.
        const ALPHA: f64 = 0.721_347_520_444_481_7;

        let mut histogram = [0_u32; 64];
        for value in self.registers() {
            histogram[usize::from(value)] += 1;
        }
        let total = REGISTERS as f64;
        let saturated = f64::from(histogram[PATTERN_BITS + 1]);
        let empty = f64::from(histogram[0]);

        // Sum `2^-value` over the registers, with corrections for saturated and empty ones.
        let mut sum = total * tau((total - saturated) / total);
        for value in (1..=PATTERN_BITS).rev() {
            sum = (sum + f64::from(histogram[value])) * 0.5;
        }
        sum += total * sigma(empty / total);

        (ALPHA * total * total / sum).round() as u64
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

/// Decodes the sparse encoding. Returns `None` unless the runs cover exactly all registers.
fn parse_runs(bytes: &[u8]) -> Option<Vec<RegisterRun>> {
    let mut runs = Vec::new();
    let mut input = bytes.iter().copied();
    while let Some(opcode) = input.next() {
        // Lengths (`l`) and values (`v`) are stored minus one.
        let run = match opcode {
            // ZERO: 00llllll
            0..0x40 => RegisterRun { value: 0, len: usize::from(opcode) + 1 },
            // XZERO: 01llllll llllllll
            0x40..0x80 => {
                let len = u16::from_be_bytes([opcode & 0x3f, input.next()?]);
                RegisterRun { value: 0, len: usize::from(len) + 1 }
            }
            // VAL: 1vvvvvll
            _ => {
                RegisterRun { value: ((opcode >> 2) & 0x1f) + 1, len: usize::from(opcode & 3) + 1 }
            }
        };
        runs.push(run);
    }

    let registers: usize = runs.iter().map(|run| run.len).sum();
    (registers == REGISTERS).then_some(runs)
}

/// Sets a register in the sparse encoding to `value` if its current value is lower. Returns whether
/// the register changed, or `None` if the update requires the dense encoding.
fn raise_in_runs(runs: &mut Vec<RegisterRun>, register: usize, value: u8) -> Option<bool> {
    if value > SPARSE_VALUE_MAX {
        return None;
    }

    // Find the run that contains the register.
    let mut index = 0;
    let mut run_start = 0;
    while run_start + runs[index].len <= register {
        run_start += runs[index].len;
        index += 1;
    }
    let old = runs[index];
    if old.value >= value {
        return Some(false);
    }

    // Split that run around the register.
    let before = RegisterRun { len: register - run_start, ..old };
    let after = RegisterRun { len: old.len - before.len - 1, ..old };
    let mut replacement = vec![before, RegisterRun { value, len: 1 }, after];
    replacement.retain(|run| run.len > 0);

    let growth = encoded_bytes(&replacement).saturating_sub(old.bytes());
    if growth > 0 && HEADER_BYTES + encoded_bytes(runs) + growth > SPARSE_BYTES_MAX {
        return None;
    }

    runs.splice(index..=index, replacement);
    merge_runs_from(runs, index.saturating_sub(1));
    Some(true)
}

fn encoded_bytes(runs: &[RegisterRun]) -> usize {
    runs.iter().map(|run| run.bytes()).sum()
}

/// Merges adjacent runs with the same non-zero value, among the first few from `index` on.
fn merge_runs_from(runs: &mut Vec<RegisterRun>, mut index: usize) {
    /// The number of runs to scan, as in Redis.
    const MERGE_SCAN_LEN: usize = 5;

    for _ in 0..MERGE_SCAN_LEN {
        let Some([run, next]) = runs.get(index..index + 2) else { break };
        let merged_len = run.len + next.len;
        if run.value > 0 && run.value == next.value && merged_len <= SPARSE_RUN_MAX {
            runs[index].len = merged_len;
            runs.remove(index + 1);
        } else {
            index += 1;
        }
    }
}

fn dense_register(bytes: &[u8], register: usize) -> u8 {
    let index = register * 6 / 8;
    let shift = register * 6 % 8;
    ((byte_pair(bytes, index) >> shift) & REGISTER_MASK) as u8
}

fn set_dense_register(bytes: &mut [u8], register: usize, value: u8) {
    let index = register * 6 / 8;
    let shift = register * 6 % 8;
    let mut pair = byte_pair(bytes, index);
    pair &= !(REGISTER_MASK << shift);
    pair |= u16::from(value) << shift;

    let [low, high] = pair.to_le_bytes();
    bytes[index] = low;
    if let Some(next) = bytes.get_mut(index + 1) {
        *next = high;
    }
}

/// Reads the two bytes that a dense register can span. A byte past the end counts as zero.
fn byte_pair(bytes: &[u8], index: usize) -> u16 {
    u16::from_le_bytes([bytes[index], bytes.get(index + 1).copied().unwrap_or(0)])
}

/// The correction term for registers that are zero.
fn sigma(mut x: f64) -> f64 {
    if x >= 1.0 {
        return f64::INFINITY;
    }

    // Sum the series until its terms are too small to change the result.
    let mut factor = 1.0;
    let mut sum = x;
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

    // Sum the series until its terms are too small to change the result.
    let mut factor = 1.0;
    let mut sum = 1.0 - x;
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
    const SHIFT: u32 = 47;

    let mut hash = SEED ^ (bytes.len() as u64).wrapping_mul(FACTOR);
    let (words, tail) = bytes.as_chunks::<8>();
    for word in words {
        let mut mixed = u64::from_le_bytes(*word).wrapping_mul(FACTOR);
        mixed = (mixed ^ (mixed >> SHIFT)).wrapping_mul(FACTOR);
        hash = (hash ^ mixed).wrapping_mul(FACTOR);
    }

    if !tail.is_empty() {
        let mut padded = [0; 8];
        padded[..tail.len()].copy_from_slice(tail);
        hash = (hash ^ u64::from_le_bytes(padded)).wrapping_mul(FACTOR);
    }

    hash = (hash ^ (hash >> SHIFT)).wrapping_mul(FACTOR);
    hash ^ (hash >> SHIFT)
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
        assert_eq!(HyperLogLog::parse(&bytes), Err(HyperLogLogError::Corrupted));
        bytes[0] = b'X';
        assert_eq!(HyperLogLog::parse(&bytes), Err(HyperLogLogError::InvalidHeader));
        assert_eq!(HyperLogLog::parse(b"HYLL"), Err(HyperLogLogError::InvalidHeader));
    }
}
