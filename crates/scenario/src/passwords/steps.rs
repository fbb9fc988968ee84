//! Finds the passwords in the steps of a script.

use crate::node_directory::NodeDirectory;
use crate::passwords::arguments::{self, CliArguments};
use crate::passwords::tokens::{Syntax, Token, credentials_at};
use crate::passwords::{Credential, CredentialForm};
use crate::pasted::pipeline::{CommentSyntax, Pipeline};
use crate::pasted::programs::{is_redis_cli, is_redis_command, is_shell};
use crate::pasted::typography::plain_option;
use crate::quoting::is_password_option;
use crate::step::{self, Sequence};
use crate::words::{Escapes, Line, offset_in, words_from_verb};
use sim_engine::redis_cli::layout::{self, Argument};

/// Reads the lines of one script in order.
pub(super) struct StepScanner<'a> {
    directory: &'a NodeDirectory,
    /// Whether the output that `expect output` checks can have passwords.
    output_has_passwords: bool,
    /// Whether the next line of input is a password, as after `--askpass`.
    awaits_password: bool,
    /// The same for the interactive redis-cli, whose input can follow other steps.
    terminal_awaits_password: bool,
    found: Vec<Credential>,
}

impl<'a> StepScanner<'a> {
    pub(super) fn new(directory: &'a NodeDirectory) -> StepScanner<'a> {
        StepScanner {
            directory,
            output_has_passwords: false,
            awaits_password: false,
            terminal_awaits_password: false,
            found: Vec::new(),
        }
    }

    /// Returns the credentials of the next line, with their ranges in `text`.
    pub(super) fn scan(&mut self, text: &str) -> Vec<Credential> {
        let line = Line::detached(text).without_source();
        let sequence = Sequence::split_with_names(line.clone(), self.directory);

        let mut credentials = Vec::new();
        for written in sequence.map_or_else(|_| vec![line], |sequence| sequence.steps) {
            let cleaned = step::clean_line(written.clone()).unwrap_or(written);
            let canonical = step::with_canonical_phrases(cleaned, self.directory);
            self.scan_step(&canonical);
            credentials
                .extend(self.found.drain(..).map(|found| as_written(found, &canonical, text)));
        }
        credentials
    }

    /// Reads a step in its canonical wording.
    fn scan_step(&mut self, line: &Line) {
        let whole = Token::verbatim(&line.text);
        let awaits_password = std::mem::take(&mut self.awaits_password);
        let input_start = match step::input_text(&line.text) {
            Some(input) => Some(line.text.len() - input.len()),
            None => step::redis_prompt(&line.text).map(|prompt| prompt.input_start),
        };
        if let Some(start) = input_start {
            let input = whole.part(start..line.text.len());
            return self.scan_input(&input, awaits_password);
        }

        if let Some((_, input)) = step::delayed_input(&line.text) {
            let input = whole.part(line.text.len() - input.len()..line.text.len());
            let awaits_password = std::mem::take(&mut self.terminal_awaits_password);
            return self.scan_input(&input, awaits_password);
        }

        let Some(verb) = words_from_verb(&line.text).next() else { return };
        let from_verb = whole.part(offset_in(&line.text, verb)..line.text.len());
        match verb {
            "send" | "expect" | "wait" => {
                self.scan_assertion(&from_verb.split(Syntax::Step(Escapes::RedisCli)));
            }
            // Root's prompt makes a comment of a pasted command.
            _ if step::is_comment(line) => {
                self.scan_programs(&from_verb.split(Syntax::Step(Escapes::CommandLine)));
            }
            "configure" => self.scan_edit(&from_verb.split(Syntax::Step(Escapes::RedisCli))),
            "export" => self.scan_variables(&from_verb.split(Syntax::Step(Escapes::RedisCli))),
            "interactive:" => {
                self.scan_command_line(&from_verb, false);
                self.terminal_awaits_password = self.awaits_password;
            }
            _ => self.scan_command_line(&from_verb, verb == "on" || step::is_direct(verb)),
        }
    }

    /// Reads a `configure` step. Its directive can be at any position, because the nodes precede it.
    fn scan_edit(&mut self, words: &[Token]) {
        for start in 1..words.len() {
            let line = &words[start..];
            let places = arguments::in_directive(line);
            if !places.is_empty() {
                self.found.extend(credentials_at(line, places));
                return;
            }
        }
    }

    fn scan_input(&mut self, input: &Token, is_password: bool) {
        if is_password {
            self.found.extend(input.credential(0..input.text.len(), CredentialForm::Password));
            return;
        }
        // The output of a session has the replies to all of its commands.
        let had_passwords = self.output_has_passwords;
        let words = input.split(Syntax::Arguments);

        // A number before the command repeats it.
        let count_words = words.first().is_some_and(|word| word.text.parse::<u32>().is_ok());
        self.scan_command(&words[usize::from(count_words)..]);
        self.output_has_passwords |= had_passwords;
    }

    /// Reads a command and its pipes. `is_direct` is true for a Redis command without redis-cli.
    fn scan_command_line(&mut self, line: &Token, is_direct: bool) {
        let pipeline = Pipeline::split(&Line::detached(&line.text), CommentSyntax::LoneHash);
        let end = pipeline.map_or(line.text.len(), |pipeline| pipeline.command.text.len());
        let command = line.part(0..end);

        if is_direct {
            self.scan_command(from_redis_command(&command.split(Syntax::Step(Escapes::RedisCli))));
        } else {
            self.scan_programs(&command.split(Syntax::Step(Escapes::CommandLine)));
        }
        if self.output_has_passwords {
            for word in line.part(end..line.text.len()).split(Syntax::Step(Escapes::Shell)) {
                self.add_expected_text(&word);
            }
        }
    }

    /// Reads a program, which can launch another one, as `docker exec` does.
    fn scan_programs(&mut self, words: &[Token]) {
        let client = words.iter().position(|word| is_redis_cli(&word.text));
        let (launcher, client) = words.split_at(client.unwrap_or(words.len()));
        self.scan_variables(launcher);

        if let Some((_, arguments)) = client.split_first() {
            return self.scan_redis_cli(arguments);
        }
        if let [.., shell, option, script] = launcher
            && is_shell(&shell.text)
            && plain_option(&option.text) == "-c"
        {
            return self.scan_command_line(script, false);
        }
        if launcher.iter().any(|word| word.text == "cat" || word.text == "vi") {
            self.output_has_passwords = true;
        }
    }

    /// Finds passwords in assignments such as `REDISCLI_AUTH=secret` or `--env=REDISCLI_AUTH=secret`.
    fn scan_variables(&mut self, words: &[Token]) {
        for word in words {
            let Some(name) =
                ["CLI_AUTH=", "PASSWORD="].iter().find(|name| word.text.contains(**name))
            else {
                continue;
            };
            let start = word.text.find(name).unwrap_or_default() + name.len();
            self.found.extend(word.credential(start..word.text.len(), CredentialForm::Password));
        }
    }

    fn scan_redis_cli(&mut self, typed: &[Token]) {
        let words = &with_plain_options(typed);
        let CliArguments { places, command, asks_for_password, reads_argument } =
            CliArguments::read(words);
        self.found.extend(credentials_at(words, places));
        self.awaits_password = asks_for_password;
        self.scan_misplaced_options(typed, command.start);

        let mut command = words[command].to_vec();
        if reads_argument {
            let input_index = command.len();
            command.push(Token::default());
            let places = arguments::in_command(&command);
            self.awaits_password |= places.iter().any(|place| place.index == input_index);
        }
        self.scan_command(&command);
    }

    /// Reads the options that redis-cli does not understand: those that it lacks, and those after the
    /// start of its command. The error quotes them.
    fn scan_misplaced_options(&mut self, words: &[Token], command_start: usize) {
        for (index, word) in words.iter().enumerate() {
            let is_value = index > 0 && layout::takes_value(&plain_option(&words[index - 1].text));
            let typed_name = word.text.split('=').next().unwrap_or_default();
            let name = plain_option(typed_name);
            if is_value || !name.starts_with('-') || name.ends_with("askpass") {
                continue;
            }

            let length = word.text.len();
            let value = match words.get(index + 1) {
                Some(next) if typed_name.len() == length => next.clone(),
                _ => word.part(length.min(typed_name.len() + 1)..length),
            };
            let after_dash = word.text.chars().next().map_or(0, char::len_utf8);
            if name == "-a" || is_password_option(&name) {
                self.found.extend(value.credential(0..value.text.len(), CredentialForm::Password));
            } else if word.text[after_dash..].starts_with('a') {
                // After the command, this can be an argument such as the ACL rule `-append`.
                let is_option = index < command_start || command_start == 0;
                let form =
                    if is_option { CredentialForm::Password } else { CredentialForm::Candidate };
                self.found.extend(word.credential(after_dash + 1..length, form));
            } else if typed_name.len() < length {
                self.add_candidates(&[value]);
            }
        }
    }

    /// Adds words that are replaced only if they are passwords elsewhere in the input.
    fn add_candidates(&mut self, words: &[Token]) {
        for word in words {
            self.found.extend(word.credential(0..word.text.len(), CredentialForm::Candidate));
        }
    }

    fn scan_command(&mut self, words: &[Token]) {
        self.add_candidates(&words[arguments::not_understood_from(words)..]);
        self.found.extend(credentials_at(words, arguments::in_command(words)));
        self.output_has_passwords = arguments::shows_passwords(words);
    }

    /// Reads a `send`, `expect` or `wait` step.
    fn scan_assertion(&mut self, words: &[Token]) {
        let is_keyword = |word: &Token, keyword| !word.is_quoted && word.text == keyword;

        // At most `wait until not 100 times` precedes the nodes.
        let mut opening = words.iter().take(6);
        let Some(target) =
            opening.position(|word| is_keyword(word, "on") || is_keyword(word, "via"))
        else {
            for (index, word) in words.iter().enumerate().skip(2) {
                if self.output_has_passwords && is_keyword(&words[index - 2], "output") {
                    self.add_expected_text(word);
                }
            }
            return;
        };

        let query = from_redis_command(&words[target..]);
        let (command, test) =
            if words[0].text == "send" { (query, &[][..]) } else { split_test(query) };
        self.found.extend(credentials_at(command, arguments::in_command(command)));
        if let [_, expected, ..] = test
            && arguments::shows_passwords(command)
        {
            self.add_expected_text(expected);
        }
    }

    /// Adds a text as a candidate for a password, and also each of its words.
    fn add_expected_text(&mut self, expected: &Token) {
        let text = expected.text.as_str();
        let words = text.split(|c: char| c.is_whitespace() || "\"*#".contains(c));
        for part in std::iter::once(text).chain(words) {
            let start = offset_in(text, part);
            self.found
                .extend(expected.credential(start..start + part.len(), CredentialForm::Candidate));
        }
    }
}

/// Restores the hyphens that a word processor has replaced in the options of redis-cli.
fn with_plain_options(words: &[Token]) -> Vec<Token> {
    let plain = Vec::from_iter(words.iter().map(|word| plain_option(&word.text)));
    let mut words = words.to_vec();
    for argument in layout::arguments(&plain) {
        if let Argument::Option { index, .. } = argument {
            words[index] = Token::verbatim(&plain[index]);
        }
    }
    words
}

/// Skips the nodes before a command. No node has the name of a command.
fn from_redis_command(words: &[Token]) -> &[Token] {
    let start = words.iter().position(|word| is_redis_command(&word.text));
    &words[start.unwrap_or(words.len())..]
}

/// Splits a query into its command and the test for the reply, without `within` and `for`.
fn split_test(mut words: &[Token]) -> (&[Token], &[Token]) {
    let is_one_of =
        |word: &Token, keywords: &[&str]| !word.is_quoted && keywords.contains(&&*word.text);
    if let [before @ .., keyword, _] = words
        && is_one_of(keyword, &["within", "for"])
    {
        words = before;
    }

    let length = match words {
        [.., last] if is_one_of(last, &["same", "different"]) => 1,
        [.., contains, _, _, _, times] if contains.text == "contains" && times.text == "times" => 5,
        _ => 2,
    };
    words.split_at(words.len().saturating_sub(length))
}

/// Moves a credential from the canonical wording of a step to the text as it was written. It has no
/// ranges if the wording has changed its first or its last character.
fn as_written(credential: Credential, canonical: &Line, written: &str) -> Credential {
    let mut ranges: Vec<std::ops::Range<usize>> = Vec::new();
    let mut follows_change = false;
    for index in credential.ranges.iter().cloned().flatten() {
        let offset = canonical.source_offset(index);
        let is_unchanged =
            written.as_bytes().get(offset) == Some(&canonical.text.as_bytes()[index]);
        match ranges.last_mut() {
            None if !is_unchanged => break,
            Some(_) if !is_unchanged => {}
            Some(last) if last.end == offset || follows_change => last.end = offset + 1,
            _ => ranges.push(offset..offset + 1),
        }
        follows_change = !is_unchanged;
    }

    if follows_change {
        ranges.clear();
    }
    Credential { ranges, ..credential }
}
