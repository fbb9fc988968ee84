//! Names the kinds of work of a program, in a way that is the same in all of its runs.

use std::borrow::Cow;
use std::collections::BTreeMap;

use sim_store::keys::digest::of_script;

/// Assigns consecutive numbers to names.
#[derive(Debug, Default)]
pub(super) struct NameTable(BTreeMap<Vec<u8>, u32>);

impl NameTable {
    pub(super) fn number(&mut self, name: &[u8]) -> u32 {
        if let Some(&number) = self.0.get(name) {
            return number;
        }
        let number = self.0.len() as u32;
        self.0.insert(name.to_vec(), number);
        number
    }

    /// Returns the names, by number.
    pub(super) fn names(&self) -> Vec<Cow<'_, str>> {
        let mut names = vec![Cow::Borrowed(""); self.0.len()];
        for (name, &number) in &self.0 {
            names[number as usize] = String::from_utf8_lossy(name);
        }
        names
    }
}

/// Returns the name of a command's operation, and its operands. A script is the same operation
/// whether it is sent as text or as a digest, because clients fall back from one to the other.
pub(super) fn operation<'a>(name: &str, args: &'a [Vec<u8>]) -> (String, &'a [Vec<u8>]) {
    match (name, args) {
        ("eval" | "eval_ro", [_, text, operands @ ..]) => {
            (format!("script {:.8}", of_script(text)), operands)
        }
        ("evalsha" | "evalsha_ro", [_, digest, operands @ ..]) => {
            (format!("script {:.8}", String::from_utf8_lossy(digest).to_lowercase()), operands)
        }
        ("fcall" | "fcall_ro", [_, function, operands @ ..]) => {
            (format!("function {}", String::from_utf8_lossy(function)), operands)
        }
        _ => (name.to_uppercase(), args.get(1..).unwrap_or_default()),
    }
}

/// Replaces each part of a key that has a digit with `*`, since it is probably an ID.
pub(super) fn key_pattern(key: &str) -> String {
    const SEPARATORS: [char; 6] = [':', '{', '}', '/', '.', '|'];
    let mut pattern = String::new();
    for part in key.split_inclusive(SEPARATORS) {
        let word = part.trim_end_matches(SEPARATORS);
        let is_id = word.contains(|letter: char| letter.is_ascii_digit());
        pattern += if is_id { "*" } else { word };
        pattern += &part[word.len()..];
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

    #[test]
    fn patterns_mask_parts_with_digits() {
        assert_eq!(key_pattern("user:{a17}:cart/3"), "user:{*}:cart/*");
        assert_eq!(key_pattern("jobs::done"), "jobs::done");
    }

    #[test]
    fn a_script_and_its_digest_are_one_operation() {
        let text = args(["EVAL", "return 1", "0"]);
        let digest = args(["EVALSHA", &of_script(b"return 1").to_uppercase(), "0"]);
        assert_eq!(operation("eval", &text), operation("evalsha", &digest));
    }
}
