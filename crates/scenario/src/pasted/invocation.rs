//! Reads the arguments of redis-cli, and translates those of its predecessor, redis-trib.

use crate::pasted::launcher::Launcher;
use crate::pasted::pipeline::Pipes;
use crate::pasted::typography::plain_option;
use crate::source::ByteSpan;
use crate::words::{Line, Word, raw_words};
use sim_engine::redis_cli::layout::{self, Argument};

/// The options of redis-trib that `redis-cli --cluster` has with the prefix `--cluster-`.
const TRIB_OPTIONS: &str = "slave replicas from to slots yes master-id use-empty-masters weight \
    threshold simulate timeout pipeline copy replace";

/// A call of redis-cli.
#[derive(Debug, Clone)]
pub(crate) struct PastedInvocation {
    pub(crate) launcher: Option<Launcher>,
    pub(crate) arguments: Vec<RawWord>,
    pub(crate) pipes: Pipes,
    /// Whether `echo yes |` precedes the command.
    pub(crate) has_piped_yes: bool,
    /// Whether the command was written for redis-trib.
    pub(crate) is_translated: bool,
    pub(crate) span: ByteSpan,
    /// The name of the program, as the transcript shows it.
    pub(super) program: String,
}

/// An argument and its spelling.
#[derive(Debug, Clone)]
pub(crate) struct RawWord {
    pub(crate) word: Word,
    /// The text with its quotes, and with the space before it.
    raw: String,
}

impl RawWord {
    fn new(text: &str, span: &ByteSpan) -> RawWord {
        let word = Word { text: text.to_owned(), span: span.clone(), ..Word::starting_at(0) };
        RawWord { word, raw: format!(" {text}") }
    }

    pub(crate) fn spelling(&self) -> &str {
        self.raw.trim_start()
    }

    /// Corrects the text of a word that has neither quotes nor escapes.
    fn correct(&mut self, text: String) {
        if let Some(space) = self.raw.strip_suffix(&self.word.text) {
            self.raw = format!("{space}{text}");
            self.word.text = text;
        }
    }
}

impl AsRef<str> for RawWord {
    fn as_ref(&self) -> &str {
        &self.word.text
    }
}

impl PastedInvocation {
    /// Returns `redis-cli` without arguments.
    pub(crate) fn plain(launcher: Option<Launcher>, span: ByteSpan) -> PastedInvocation {
        PastedInvocation {
            launcher,
            arguments: Vec::new(),
            pipes: Pipes::default(),
            has_piped_yes: false,
            is_translated: false,
            span,
            program: "redis-cli".to_owned(),
        }
    }

    /// Reads the program and the arguments in `words`, which end `line`.
    pub(super) fn read(
        words: &[Word],
        line: &Line,
        launcher: Option<Launcher>,
    ) -> PastedInvocation {
        let mut invocation = PastedInvocation::plain(launcher, line.full_span());
        let spellings = raw_words(line, words);
        for (word, written) in words.iter().zip(spellings).skip(1) {
            invocation.arguments.push(RawWord { word: word.clone(), raw: written.into() });
        }
        if !line.text.is_ascii() {
            invocation.normalise_options();
        }
        invocation
    }

    /// Restores the hyphens that a word processor has replaced in the options.
    fn normalise_options(&mut self) {
        let plain: Vec<String> =
            self.arguments.iter().map(|argument| plain_option(argument.as_ref())).collect();
        let is_call = plain.windows(2).any(|pair| pair == ["--cluster", "call"]);
        for argument in layout::arguments(&plain) {
            match argument {
                Argument::Option { index, .. } if plain[index] != "-" => {
                    self.arguments[index].correct(plain[index].clone());
                }
                // A dash in the Redis command is data.
                Argument::Operands(operands) if is_call && operands.len() > 1 => return,
                _ => {}
            }
        }
    }

    /// Turns the arguments of redis-trib into those of `redis-cli --cluster`.
    pub(super) fn translate_trib(&mut self) {
        let mut translated = vec![RawWord::new("--cluster", &self.span)];
        // redis-trib repeats `--weight`, but redis-cli takes all weights after one option.
        let mut weights_end = None;
        let mut arguments = std::mem::take(&mut self.arguments).into_iter();
        while let Some(mut argument) = arguments.next() {
            if translated.len() == 1 {
                argument.raw = format!(" {}", argument.spelling());
            }
            let is_weight = argument.word.text == "--weight";
            if is_weight && let Some(end) = &mut weights_end {
                translated.splice(*end..*end, arguments.next());
                *end += 1;
                continue;
            }

            if let Some(option) = trib_option_replacement(&argument.word.text) {
                argument.correct(option);
            }
            translated.push(argument);
            if is_weight {
                translated.extend(arguments.next());
                weights_end = Some(translated.len());
            }
        }
        self.arguments = translated;
        self.is_translated = true;
    }

    /// Returns the same invocation for the server in a prompt at `span`.
    pub(crate) fn for_server(&self, host: &str, port: u16, span: &ByteSpan) -> PastedInvocation {
        let mut arguments = Vec::new();
        for argument in layout::arguments(&self.arguments) {
            if let Argument::Option { index, values } = argument
                && !matches!(self.arguments[index].as_ref(), "-h" | "-p")
            {
                arguments.extend_from_slice(&self.arguments[index..values.end]);
            }
        }
        if !matches!(host, "127.0.0.1" | "localhost") {
            arguments.extend(["-h", host].map(|text| RawWord::new(text, span)));
        }
        arguments.extend(["-p", &port.to_string()].map(|text| RawWord::new(text, span)));
        PastedInvocation { arguments, span: span.clone(), ..self.clone() }
    }

    /// Returns true if there is neither a container nor any option but `-h` and `-p`.
    pub(crate) fn has_only_server(&self) -> bool {
        let mut options = option_indices(&self.arguments).map(|at| self.arguments[at].as_ref());
        self.launcher.is_none() && options.all(|option| matches!(option, "-h" | "-p"))
    }

    /// Returns this session as a single command, which is all of `words` and `line`.
    pub(crate) fn with_command(
        &self,
        words: &[Word],
        line: &Line,
        pipes: Pipes,
    ) -> PastedInvocation {
        let mut invocation = PastedInvocation { pipes, span: line.full_span(), ..self.clone() };
        for (word, written) in words.iter().zip(raw_words(line, words)) {
            let raw = format!(" {}", written.trim_start());
            invocation.arguments.push(RawWord { word: word.clone(), raw });
        }
        invocation
    }

    /// Returns the command line without its pipes and its comment.
    pub(crate) fn command_text(&self) -> String {
        let launcher = self.launcher.as_ref().map_or("", |launcher| &launcher.raw_text);
        let mut text = format!("{launcher}{}", self.program);
        text.extend(self.arguments.iter().map(|argument| argument.raw.as_str()));
        text
    }

    /// Returns a hint if `redis-cli --cluster` has an option of redis-trib.
    pub(crate) fn trib_option_hint(&self) -> Option<String> {
        let options = || option_indices(&self.arguments).map(|at| self.arguments[at].as_ref());
        if !options().any(|option| option == "--cluster") {
            return None;
        }
        options().find_map(trib_option_hint)
    }
}

fn option_indices(words: &[impl AsRef<str>]) -> impl Iterator<Item = usize> {
    layout::arguments(words).filter_map(|argument| match argument {
        Argument::Option { index, .. } => Some(index),
        Argument::Operands(_) | Argument::Command(_) => None,
    })
}

/// Returns a hint with the redis-cli spelling of `option`, if it is an option of redis-trib.
#[must_use]
pub fn trib_option_hint(option: &str) -> Option<String> {
    let successor = trib_option_replacement(option)?;
    Some(format!("`{option}` is an option of redis-trib; write `{successor}`"))
}

fn trib_option_replacement(option: &str) -> Option<String> {
    let name = option.strip_prefix("--")?;
    let is_known = TRIB_OPTIONS.split(' ').any(|known| known == name);
    is_known.then(|| format!("--cluster-{name}"))
}
