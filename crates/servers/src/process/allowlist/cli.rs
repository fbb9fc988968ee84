//! Checks the arguments and input of a real `redis-cli`.
//!
//! The parser accepts only command lines that every version of redis-cli interprets the same way.

use crate::process::allowlist::{Allowlist, NotAllowed, check_printable, is_listed};
use sim_core::text::split_args;

/// The allowed options that take no value. `--quoted-input` is excluded because it would change the
/// command after it has been checked.
const FLAGS: &str = "
    -2 -3 -c -e -v -x --csv --help --json --no-auth-warning --no-raw --quoted-json --raw --verbose --version
    --cluster-copy --cluster-fix-with-unreachable-masters --cluster-fix-with-unreachable-primaries
    --cluster-only-masters --cluster-only-primaries --cluster-only-replicas --cluster-replace --cluster-replica
    --cluster-search-multiple-owners --cluster-simulate --cluster-slave --cluster-use-atomic-slot-migration
    --cluster-use-empty-masters --cluster-use-empty-primaries --cluster-yes
";
/// The allowed options whose value is neither an address nor a path.
const OPTIONS: &str = "
    -a -d -D -i -n -r --pass --show-pushes --user
    --cluster-from-pass --cluster-from-user --cluster-master-id --cluster-pipeline --cluster-primary-id
    --cluster-replicas --cluster-slots --cluster-threshold --cluster-timeout --cluster-to
";
/// Subcommands of `--cluster` whose operands are all addresses.
const ALL_ADDRESS_SUBCOMMANDS: &str = "add-node check create fix import info rebalance reshard";
/// Subcommands of `--cluster` whose first operand is an address.
const FIRST_ADDRESS_SUBCOMMANDS: &str = "call del-node set-timeout";
/// Commands that an interactive redis-cli executes itself.
const LOCAL_COMMANDS: &str = "? clear exit help quit";
/// The maximum length of an input line. A terminal truncates lines at 4095 bytes, which could turn
/// one command into another.
const LINE_BYTES_MAX: usize = 4_000;

/// How redis-cli interprets the lines on its standard input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CliInput {
    /// Commands typed in an interactive session.
    Commands,
    /// Answers to prompts, or the argument of `-x`.
    Data,
}

/// The parts of a command line that determine where redis-cli connects and what it sends.
#[derive(Debug, Default)]
struct CliCommandLine<'a> {
    host: Option<&'a str>,
    port: Option<&'a str>,
    reads_last_argument_from_stdin: bool,
    /// Whether redis-cli only prints its usage or version and exits.
    prints_help_or_version: bool,
    subcommand: Option<&'a str>,
    cluster_from: Option<&'a str>,
    /// The command, or the operands of `--cluster`.
    operands: &'a [String],
}

impl Allowlist {
    /// Checks the arguments of redis-cli, and returns how it will interpret its input.
    ///
    /// # Errors
    /// Returns an error if an option or command is not allowed, or if redis-cli would connect to an
    /// address that is not part of the run.
    pub(crate) fn check_cli_arguments(&self, arguments: &[String]) -> Result<CliInput, NotAllowed> {
        let line = CliCommandLine::parse(arguments)?;

        // `--cluster` takes its addresses from its operands instead of `-h` and `-p`.
        let uses_host_options = line.subcommand.is_none() && !line.prints_help_or_version;
        if uses_host_options || line.host.is_some() || line.port.is_some() {
            self.check_host_and_port(
                line.host.unwrap_or("127.0.0.1"),
                line.port.unwrap_or("6379"),
            )?;
        }

        match line.subcommand {
            Some(subcommand) => self.check_cluster_operands(subcommand, &line)?,
            // Without a command, redis-cli starts an interactive session.
            None if line.operands.is_empty() => return Ok(CliInput::Commands),
            None => self.check_command(line.operands)?,
        }

        if line.reads_last_argument_from_stdin && !line.has_unrestricted_command() {
            let reason = "its last argument cannot be checked; write it on the command line";
            return Err(NotAllowed::new("`-x` with this command", reason));
        }
        Ok(CliInput::Data)
    }

    /// Checks the operands of `--cluster SUBCOMMAND`.
    fn check_cluster_operands(
        &self,
        subcommand: &str,
        line: &CliCommandLine<'_>,
    ) -> Result<(), NotAllowed> {
        if subcommand == "help" {
            return Ok(());
        }

        let address_count = if is_listed(ALL_ADDRESS_SUBCOMMANDS, subcommand) {
            line.operands.len()
        } else if is_listed(FIRST_ADDRESS_SUBCOMMANDS, subcommand) {
            line.operands.len().min(1)
        } else {
            return Err(option_not_allowed(&format!("--cluster {subcommand}")));
        };
        let (addresses, other_operands) = line.operands.split_at(address_count);
        for address in addresses {
            self.check_address_operand(address)?;
        }

        if subcommand == "import"
            && let Some(source) = line.cluster_from
        {
            self.check_address_operand(source)?;
        }
        if subcommand == "call" {
            self.check_command(other_operands)?;
        }
        Ok(())
    }

    /// Checks an operand of the form `HOST:PORT`.
    fn check_address_operand(&self, address: &str) -> Result<(), NotAllowed> {
        let Some((host, port)) = address.rsplit_once(':') else {
            let reason = "expected HOST:PORT of a node, as one word";
            return Err(NotAllowed::new(format!("the address `{address}`"), reason));
        };
        self.check_host_and_port(host, port)?;
        Ok(())
    }

    /// Checks a line of input to redis-cli. Fails if the command is not allowed, or if the terminal
    /// would alter the line.
    pub(crate) fn check_cli_input(&self, input: CliInput, line: &str) -> Result<(), NotAllowed> {
        check_printable(line, "a typed line")?;
        if line.len() > LINE_BYTES_MAX {
            let subject = format!("a typed line of more than {LINE_BYTES_MAX} bytes");
            return Err(NotAllowed::new(subject, "the terminal would truncate it; use `send`"));
        }
        if input == CliInput::Data {
            return Ok(());
        }

        let Some(words) = split_args(line.as_bytes()) else {
            return Err(NotAllowed::new("an unbalanced quote in a typed line", "close the quote"));
        };
        match without_repeat_count(&words) {
            [name, ..] if is_local_command(name) => Ok(()),
            [name, host, port] if name.eq_ignore_ascii_case(b"connect") => {
                self.check_host_and_port(
                    &String::from_utf8_lossy(host),
                    &String::from_utf8_lossy(port),
                )?;
                Ok(())
            }
            command => self.check_command(command),
        }
    }
}

impl<'a> CliCommandLine<'a> {
    /// Splits the arguments of redis-cli into options and operands. Fails on an unlisted option.
    fn parse(mut unparsed: &'a [String]) -> Result<CliCommandLine<'a>, NotAllowed> {
        let mut line = CliCommandLine::default();
        while let Some((word, following)) = unparsed.split_first() {
            let word_count;
            if word.starts_with('-') {
                let value_count = line.parse_option(word, following)?;
                word_count = 1 + value_count;
            } else if line.subcommand.is_none() {
                // A Redis command takes all remaining words, even those that look like options.
                word_count = unparsed.len();
                line.operands = unparsed;
            } else if line.operands.is_empty() {
                // The operands of `--cluster` end at the next option.
                word_count = unparsed.iter().take_while(|word| !word.starts_with('-')).count();
                line.operands = &unparsed[..word_count];
            } else {
                let reason = "the operands of `--cluster` must not be separated by options";
                return Err(NotAllowed::new(format!("the argument `{word}`"), reason));
            }

            // The last option may lack its value.
            unparsed = unparsed.get(word_count..).unwrap_or_default();
        }
        Ok(line)
    }

    /// Records an option, and returns the number of `following` words that it takes as values.
    fn parse_option(&mut self, option: &str, following: &'a [String]) -> Result<usize, NotAllowed> {
        let value = following.first().map(String::as_str);
        match option {
            // As the last word, `-h` means `--help`.
            "-h" if value.is_none() => self.prints_help_or_version = true,
            "-h" => self.host = value,
            "-p" => self.port = value,
            "--cluster" if self.subcommand.is_none() => {
                self.subcommand = Some(value.unwrap_or("help"))
            }
            "--cluster-from" => self.cluster_from = value,
            "--cluster-weight" => {
                let weights = following
                    .iter()
                    .take_while(|word| word.contains('=') && !word.starts_with('-'));
                return Ok(weights.count());
            }
            _ if is_listed(OPTIONS, option) => {}
            flag if is_listed(FLAGS, flag) => {
                self.reads_last_argument_from_stdin |= flag == "-x";
                self.prints_help_or_version |= matches!(flag, "-v" | "--version" | "--help");
                return Ok(0);
            }
            _ => return Err(option_not_allowed(option)),
        }
        Ok(1)
    }

    /// Returns true if the line runs a Redis command that is safe with any arguments.
    fn has_unrestricted_command(&self) -> bool {
        self.subcommand.is_none()
            && self.operands.first().is_some_and(|name| Allowlist::is_unrestricted(name.as_bytes()))
    }
}

/// Strips the count from a typed line such as `3 PING`.
fn without_repeat_count(words: &[Vec<u8>]) -> &[Vec<u8>] {
    let has_count = words.len() > 1 && String::from_utf8_lossy(&words[0]).parse::<i32>().is_ok();
    if has_count { &words[1..] } else { words }
}

fn is_local_command(name: &[u8]) -> bool {
    is_listed(LOCAL_COMMANDS, &String::from_utf8_lossy(name).to_ascii_lowercase())
}

fn option_not_allowed(option: &str) -> NotAllowed {
    NotAllowed::new(format!("`redis-cli {option}`"), "not on the list of allowed options")
}
