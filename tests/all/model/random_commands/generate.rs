//! Expands tables of command templates into random commands.
//!
//! | syntax | expands to |
//! |---|---|
//! | `(a\|b c)` | one of the alternatives |
//! | `[a\|b c]` | one of the alternatives, or nothing |
//! | `<a b>` | one to three repetitions |
//! | `$name` | one of the alternatives of the word `name`, from any table |
//! | `@name` | the key `{t}name`, so that all keys share a slot |
//! | `#` | six random digits, as part of an argument |
//! | `%5b` | the byte 0x5b, as part of an argument; `%` alone is the empty argument |

use sim_core::{Args, RngPurpose, Seed, SmallRngStream, args};

use super::undefined::Undefined;

/// The commands for some data types, and the words that their templates use.
pub struct CommandTable {
    pub words: &'static [(&'static str, &'static str)],
    pub templates: &'static [CommandTemplate],
}

#[derive(Debug, Clone, Copy)]
pub struct CommandTemplate {
    weight: u32,
    text: &'static str,
    pub undefined: Undefined,
    may_block: bool,
    may_be_corrupted: bool,
}

pub const fn command(weight: u32, text: &'static str) -> CommandTemplate {
    let undefined = Undefined::Nothing;
    CommandTemplate { weight, text, undefined, may_block: false, may_be_corrupted: true }
}

impl CommandTemplate {
    pub const fn ignoring(self, undefined: Undefined) -> CommandTemplate {
        CommandTemplate { undefined, ..self }
    }

    /// Marks a command that is only sent inside a transaction, where it cannot block.
    pub const fn blocking(self) -> CommandTemplate {
        CommandTemplate { may_block: true, ..self }
    }

    /// Marks a command whose result could be undefined if its arguments were corrupted.
    pub const fn intact(self) -> CommandTemplate {
        CommandTemplate { may_be_corrupted: false, ..self }
    }

    pub fn name(&self) -> &'static str {
        self.text.split(' ').next().unwrap()
    }
}

/// A generated command, and the part of its result that is undefined.
pub type RandomCommand = (Args, Undefined);

/// Invalid and extreme arguments. There are no small positive numbers: as TTLs, they would expire
/// at a different point on each server.
const JUNK: &str = "(%|junk|-1|0|1.5|-0|+1|01|1e3|%201|1%20|0x1f|inf|-inf|nan|1e400|9999999999|\
                    9223372036854775807|-9223372036854775808|9223372036854775808)";

const SCRIPTS: [&str; 3] = [
    "return redis.pcall(unpack(ARGV))",
    "return redis.call(unpack(ARGV))",
    "redis.setresp(3) return redis.pcall(unpack(ARGV))",
];

/// The commands that the last script does not call, because Lua would reorder their RESP3 maps.
const MAP_COMMANDS: [&str; 4] = ["LCS", "XINFO", "XREAD", "XREADGROUP"];

pub struct CommandGenerator {
    rng: SmallRngStream,
    words: Vec<(&'static str, &'static str)>,
    /// Each template, repeated according to its weight.
    templates: Vec<CommandTemplate>,
}

impl CommandGenerator {
    /// Creates a generator for the commands whose name `is_known`.
    pub fn new(
        seed: u64,
        tables: &[CommandTable],
        mut is_known: impl FnMut(&str) -> bool,
    ) -> CommandGenerator {
        let templates = tables.iter().flat_map(|table| table.templates);
        let known = templates.filter(|template| is_known(template.name()));
        CommandGenerator {
            rng: Seed(seed).small_stream(RngPurpose::Schedule, 0, 0),
            words: tables.iter().flat_map(|table| table.words).copied().collect(),
            templates: known.flat_map(|it| std::iter::repeat_n(*it, it.weight as usize)).collect(),
        }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.rng.below(bound as u32) as usize
    }

    /// Returns the next commands to send together: one command, a script or a transaction.
    pub fn batch(&mut self) -> Vec<RandomCommand> {
        let (template, roll) = (self.template(), self.below(100));
        match roll {
            _ if template.undefined == Undefined::Removal => vec![self.command(template)],
            _ if template.may_block || roll < 4 => self.transaction(template),
            4..9 => {
                let (words, undefined) = self.command(template);
                let returns_map = MAP_COMMANDS.contains(&template.name());
                let script = SCRIPTS[self.below(SCRIPTS.len() - usize::from(returns_map))];
                vec![([args(["EVAL", script, "1", "{t}"]), words].concat(), undefined)]
            }
            // Active expiry is off, so the next command that accesses the key has to expire it.
            // Before Redis 7.2, a TTL of 1 ms can pass within PEXPIRE, which then deletes the key.
            9 => vec![self.fixed("PEXPIRE $any 5"), self.fixed("DEBUG SLEEP 0.007")],
            _ => vec![self.command(template)],
        }
    }

    fn transaction(&mut self, first: CommandTemplate) -> Vec<RandomCommand> {
        let mut batch = Vec::new();
        if self.below(2) == 0 {
            // Watch the keys of a command, to see whether the command counts as a modification.
            let template = self.template_with(|template| !template.may_block);
            let command = self.command(template);
            let keys = command.0.iter().filter(|word| word.starts_with(b"{t}")).cloned();
            let watch = args(["WATCH", "{t}"]).into_iter().chain(keys).collect();
            batch.extend([(watch, Undefined::Nothing), command]);
        }
        batch.extend([self.fixed("MULTI"), self.command(first)]);
        for _ in 0..self.below(3) {
            let template = self.template_with(|_| true);
            batch.push(self.command(template));
        }
        batch.push(self.fixed("(EXEC|EXEC|EXEC|EXEC|EXEC|EXEC|EXEC|DISCARD)"));
        batch
    }

    fn template(&mut self) -> CommandTemplate {
        let at = self.below(self.templates.len());
        self.templates[at]
    }

    /// Picks a template that has a deterministic effect and satisfies `is_wanted`.
    fn template_with(&mut self, is_wanted: fn(&CommandTemplate) -> bool) -> CommandTemplate {
        let mut templates = std::iter::repeat_with(|| self.template());
        templates.find(|it| it.undefined != Undefined::Removal && is_wanted(it)).unwrap()
    }

    fn fixed(&mut self, text: &str) -> RandomCommand {
        let mut words = Vec::new();
        self.expand(text, &mut words);
        (words, Undefined::Nothing)
    }

    fn command(&mut self, template: CommandTemplate) -> RandomCommand {
        let (mut words, _) = self.fixed(template.text);
        while template.may_be_corrupted && words.len() > 1 && self.below(6) == 0 {
            self.corrupt(&mut words);
        }
        if self.below(10) == 0 {
            let keywords = words.iter_mut().filter(|word| word.iter().all(u8::is_ascii_uppercase));
            for word in keywords {
                word.make_ascii_lowercase();
            }
        }
        (words, template.undefined)
    }

    /// Replaces, adds, repeats or removes an argument after the first one.
    fn corrupt(&mut self, words: &mut Args) {
        let (at, junk) = (2 + self.below(words.len() - 1), self.fixed(JUNK).0.remove(0));
        match self.below(8) {
            _ if at == words.len() => words.push(junk),
            0 => words.truncate(at),
            1 => words.extend_from_within(at..),
            2 => words.truncate(1),
            _ if words[at].starts_with(b"{t}") => words[at] = b"other-slot".to_vec(),
            _ => words[at] = junk,
        }
    }

    fn expand(&mut self, mut text: &str, out: &mut Args) {
        while let Some(first) = text.chars().next() {
            let end = match first {
                ' ' => 1,
                '(' | '[' | '<' => outermost(text, &[')', ']', '>']).next().expect(text) + 1,
                _ => text.find(' ').unwrap_or(text.len()),
            };
            match first {
                ' ' => {}
                '[' if self.below(2) == 0 => {}
                '(' | '[' => self.choose(&text[1..end - 1], out),
                '<' => {
                    for _ in 0..=self.below(3) {
                        self.choose(&text[1..end - 1], out);
                    }
                }
                '$' => {
                    let word = self.words.iter().find(|(name, _)| *name == &text[1..end]);
                    self.choose(word.expect(text).1, out);
                }
                _ => out.push(self.literal(&text[..end])),
            }
            text = &text[end..];
        }
    }

    fn choose(&mut self, alternatives: &str, out: &mut Args) {
        let ends: Vec<usize> =
            outermost(alternatives, &['|']).chain([alternatives.len()]).collect();
        let at = self.below(ends.len());
        let start = at.checked_sub(1).map_or(0, |before| ends[before] + 1);
        self.expand(&alternatives[start..ends[at]], out);
    }

    fn literal(&mut self, text: &str) -> Vec<u8> {
        let (mut word, mut bytes) = (Vec::new(), text.bytes());
        while let Some(byte) = bytes.next() {
            match byte {
                b'@' => word.extend(b"{t}"),
                b'#' => word.extend(format!("{:06}", self.below(1_000_000)).bytes()),
                b'%' => {
                    let digits: String = bytes.by_ref().take(2).map(char::from).collect();
                    word.extend(u8::from_str_radix(&digits, 16).ok());
                }
                _ => word.push(byte),
            }
        }
        word
    }
}

/// Returns the positions of the `wanted` characters that leave no bracket open.
fn outermost(text: &str, wanted: &[char]) -> impl Iterator<Item = usize> {
    let mut depth = 0;
    text.char_indices().filter_map(move |(at, character)| {
        depth += i32::from("([<".contains(character)) - i32::from(")]>".contains(character));
        (depth == 0 && wanted.contains(&character)).then_some(at)
    })
}
