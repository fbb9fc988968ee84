//! Finds the options, the `--cluster` operands and the command among the arguments of `redis-cli`
//! (cli §2.1, cli §2.3).
//!
//! The layout is the same for every release. An option that a release lacks is rejected when its
//! value is interpreted.

use std::ops::Range;

/// A group of adjacent arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Argument {
    /// The index of an option, and those of its values. The value of `--cluster` is its subcommand.
    Option { index: usize, values: Range<usize> },
    /// The operands of the `--cluster` subcommand. Only the first run of them is used.
    Operands(Range<usize>),
    /// The index of the Redis command, which takes all remaining arguments.
    Command(usize),
}

/// Returns the groups of arguments in `words`, from left to right.
pub fn arguments<W: AsRef<str>>(words: &[W]) -> impl Iterator<Item = Argument> {
    Scanner { words, next: 0, has_subcommand: false, has_operands: false }
}

struct Scanner<'a, W> {
    words: &'a [W],
    next: usize,
    has_subcommand: bool,
    has_operands: bool,
}

impl<W: AsRef<str>> Iterator for Scanner<'_, W> {
    type Item = Argument;

    fn next(&mut self) -> Option<Argument> {
        loop {
            let index = self.next;
            let word = self.words.get(index)?.as_ref();
            if word.starts_with('-') {
                self.has_subcommand |= word == "--cluster";
                self.next = index + 1 + self.count_values(word, index + 1);
                return Some(Argument::Option { index, values: index + 1..self.next });
            }
            if !self.has_subcommand {
                self.next = self.words.len();
                return Some(Argument::Command(index));
            }

            self.next += self.count_while(index, |word| !word.starts_with('-'));
            if !self.has_operands {
                self.has_operands = true;
                return Some(Argument::Operands(index..self.next));
            }
        }
    }
}

impl<W: AsRef<str>> Scanner<'_, W> {
    fn count_values(&self, option: &str, first: usize) -> usize {
        if option == "--cluster-weight" {
            return self.count_while(first, |word| !word.starts_with("--") && word.contains('='));
        }
        usize::from(takes_value(option) && first < self.words.len())
    }

    fn count_while(&self, first: usize, test: fn(&str) -> bool) -> usize {
        self.words[first..].iter().take_while(|word| test(word.as_ref())).count()
    }
}

/// Returns true if the argument after `option` is its value.
#[must_use]
pub fn takes_value(option: &str) -> bool {
    matches!(
        option,
        "-h" | "-p"
            | "-s"
            | "-t"
            | "-r"
            | "-i"
            | "-n"
            | "-a"
            | "-u"
            | "-d"
            | "-D"
            | "--pass"
            | "--user"
            | "--show-pushes"
            | "--pattern"
            | "--quoted-pattern"
            | "--pipe-timeout"
            | "--lru-test"
            | "--intrinsic-latency"
            | "--rdb"
            | "--eval"
            | "--cluster"
            | "--cluster-replicas"
            | "--cluster-master-id"
            | "--cluster-primary-id"
            | "--cluster-from"
            | "--cluster-to"
            | "--cluster-from-user"
            | "--cluster-from-pass"
            | "--cluster-slots"
            | "--cluster-timeout"
            | "--cluster-pipeline"
            | "--cluster-threshold"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(line: &str) -> Vec<Argument> {
        arguments(&line.split(' ').collect::<Vec<_>>()).collect()
    }

    fn option(index: usize, count: usize) -> Argument {
        Argument::Option { index, values: index + 1..index + 1 + count }
    }

    #[test]
    fn the_command_takes_the_remaining_arguments() {
        assert_eq!(
            layout("-c --show-pushes no -a -p set --cluster -c"),
            [option(0, 0), option(1, 1), option(3, 1), Argument::Command(5)]
        );
    }

    #[test]
    fn only_the_first_run_of_operands_counts() {
        assert_eq!(
            layout("--cluster rebalance --cluster-weight a=1 b=2 h 1 --verbose stray -a"),
            [option(0, 1), option(2, 2), Argument::Operands(5..7), option(7, 0), option(9, 0)]
        );
    }
}
