//! The listpack encoding, used for stream nodes and, since Redis 7.0, for small collections.

/// The header holds the total size and the element count.
const HEADER_BYTES: usize = 6;
const END: u8 = 0xff;

/// Encodes a sequence of strings as a listpack.
pub(super) fn write(words: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let mut out = ListpackWriter::default();
    for word in words {
        out.push_string(word.as_ref());
    }
    out.finish()
}

/// An incremental listpack encoder.
#[derive(Debug, Default)]
pub(super) struct ListpackWriter {
    body: Vec<u8>,
    count: usize,
}

impl ListpackWriter {
    /// Returns the size of the finished listpack in bytes.
    pub(super) fn bytes(&self) -> usize {
        HEADER_BYTES + self.body.len() + 1
    }

    /// Appends an integer in its smallest encoding.
    pub(super) fn push_integer(&mut self, number: i64) {
        let start = self.body.len();
        match number {
            0..=127 => self.body.push(number as u8),
            -4_096..=4_095 => {
                let bits = (number & 0x1fff) as u16;
                self.body.extend((0xc000 | bits).to_be_bytes());
            }
            -32_768..=32_767 => self.write_tagged(0xf1, &number.to_le_bytes()[..2]),
            -8_388_608..=8_388_607 => self.write_tagged(0xf2, &number.to_le_bytes()[..3]),
            -2_147_483_648..=2_147_483_647 => self.write_tagged(0xf3, &number.to_le_bytes()[..4]),
            _ => self.write_tagged(0xf4, &number.to_le_bytes()),
        }
        self.end_element(start);
    }

    fn write_tagged(&mut self, kind: u8, bytes: &[u8]) {
        self.body.push(kind);
        self.body.extend(bytes);
    }

    /// Appends a string, encoding it as an integer if possible.
    pub(super) fn push_string(&mut self, word: &[u8]) {
        if let Some(number) = sim_core::text::number::parse(word) {
            return self.push_integer(number);
        }
        let start = self.body.len();
        match word.len() {
            len @ 0..64 => self.body.push(0x80 | len as u8),
            len @ 64..4_096 => self.body.extend((0xe000 | len as u16).to_be_bytes()),
            len => self.write_tagged(0xf0, &(len as u32).to_le_bytes()),
        }
        self.body.extend(word);
        self.end_element(start);
    }

    /// Appends the back-length, which allows the listpack to be traversed in reverse.
    fn end_element(&mut self, start: usize) {
        let len = self.body.len() - start;
        let groups = back_len_bytes(len);
        for group in (0..groups).rev() {
            let more = if group + 1 < groups { 0x80 } else { 0 };
            self.body.push((len >> (7 * group) & 0x7f) as u8 | more);
        }
        self.count += 1;
    }

    pub(super) fn finish(self) -> Vec<u8> {
        let mut out = (self.bytes() as u32).to_le_bytes().to_vec();
        out.extend(u16::try_from(self.count).unwrap_or(u16::MAX).to_le_bytes());
        out.extend(self.body);
        out.push(END);
        out
    }
}

fn back_len_bytes(len: usize) -> usize {
    match len {
        0..=127 => 1,
        128..=16_383 => 2,
        16_384..=2_097_151 => 3,
        2_097_152..=268_435_455 => 4,
        _ => 5,
    }
}

/// Decodes a listpack. Returns `None` if it is malformed.
pub(super) fn read(bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    let size = u32::from_le_bytes(bytes.get(..4)?.try_into().ok()?) as usize;
    if size != bytes.len() || bytes.last() != Some(&END) || size <= HEADER_BYTES {
        return None;
    }
    let mut rest = &bytes[HEADER_BYTES..size - 1];
    let mut elements = Vec::new();
    while !rest.is_empty() {
        let (element, len) = element(rest)?;
        elements.push(element);
        rest = rest.get(len + back_len_bytes(len)..)?;
    }
    Some(elements)
}

/// Decodes the first element and returns it with its encoded size.
fn element(bytes: &[u8]) -> Option<(Vec<u8>, usize)> {
    let encoding = bytes[0];
    match encoding {
        // A 7-bit unsigned integer.
        0..0x80 => Some((encoding.to_string().into_bytes(), 1)),
        // A string with a 6-bit length.
        0x80..0xc0 => string_element(bytes, 1, usize::from(encoding & 0x3f)),
        // A 13-bit integer in two's complement.
        0xc0..0xe0 => {
            let bits = i16::from_be_bytes([encoding & 0x1f, *bytes.get(1)?]);
            let number = if bits < 4_096 { bits } else { bits - 8_192 };
            Some((number.to_string().into_bytes(), 2))
        }
        // A string with a 12-bit length.
        0xe0..0xf0 => {
            let len = u16::from_be_bytes([encoding & 0xf, *bytes.get(1)?]);
            string_element(bytes, 2, usize::from(len))
        }
        // A string with a 32-bit length.
        0xf0 => {
            let len = u32::from_le_bytes(*bytes[1..].first_chunk()?);
            string_element(bytes, 5, len as usize)
        }
        // Integers of 16, 24, 32 and 64 bits.
        0xf1 => integer_element(bytes, 2),
        0xf2 => integer_element(bytes, 3),
        0xf3 => integer_element(bytes, 4),
        0xf4 => integer_element(bytes, 8),
        _ => None,
    }
}

fn string_element(bytes: &[u8], header_len: usize, len: usize) -> Option<(Vec<u8>, usize)> {
    let end = header_len.checked_add(len)?;
    Some((bytes.get(header_len..end)?.to_vec(), end))
}

fn integer_element(bytes: &[u8], width: usize) -> Option<(Vec<u8>, usize)> {
    let number = super::decode_signed(bytes.get(1..=width)?);
    Some((number.to_string().into_bytes(), 1 + width))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_round_trips() {
        let integers = [0, 127, 128, -1, -4_096, 4_095, 4_096, 1 << 15, 1 << 23, i64::MIN];
        let mut words = integers.map(|integer| integer.to_string().into_bytes()).to_vec();
        words.extend([0, 63, 64, 4_095, 4_096].map(|len| vec![b'x'; len]));
        assert_eq!(read(&write(&words)), Some(words));
    }
}
