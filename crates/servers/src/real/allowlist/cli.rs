//! Checks the arguments and input of a real `redis-cli`.
//!
//! The parser accepts only command lines that every version of redis-cli interprets the same way.

use crate::real::allowlist::{Allowlist, NotAllowed, check_printable, is_listed};
use sim_engine::codec::split_args;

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
const ONLY_ADDRESSES: &str = "add-node check create fix import info rebalance reshard";
/// Subcommands of `--cluster` whose first operand is an address.
const ADDRESS_FIRST: &str = "call del-node set-timeout";
/// Commands that an interactive redis-cli executes itself.
const LOCAL_COMMANDS: &str = "? clear exit help quit";
/// The maximum length of an input line. A terminal truncates lines at 4095 bytes, which could turn
/// one command into another.
const LINE_BYTES_MAX: usize = 4_000;

/// How redis-cli interprets the lines on its standard input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CliInput {
    /// Commands typed in an interactive session.
    Commands,
    /// Answers to prompts, or the argument of `-x`.
    Data,
}

/// The parts of a command line that determine where redis-cli connects and what it sends.
#[derive(Debug, Default)]
struct CliLine<'a> {
    host: Option<&'a str>,
    port: Option<&'a str>,
    reads_argument: bool,
    /// Whether redis-cli only prints its usage or version and exits.
    only_prints: bool,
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
    pub fn cli_arguments(&self, arguments: &[String]) -> Result<CliInput, NotAllowed> {
        let line = CliLine::parse(arguments)?;
        let connects = line.subcommand.is_none() && !line.only_prints;
        if connects || line.host.is_some() || line.port.is_some() {
            self.host_and_port(line.host.unwrap_or("127.0.0.1"), line.port.unwrap_or("6379"))?;
        }
        match line.subcommand {
            Some(subcommand) => self.cluster_manager(subcommand, &line)?,
            None if line.operands.is_empty() => return Ok(CliInput::Commands),
            None => self.command(line.operands)?,
        }
        let is_unrestricted = |name: &String| Allowlist::is_unrestricted(name.as_bytes());
        let takes_any =
            line.subcommand.is_none() && line.operands.first().is_some_and(is_unrestricted);
        if line.reads_argument && !takes_any {
            let reason = "its last argument cannot be checked; write it on the command line";
            return Err(NotAllowed::new("`-x` with this command", reason));
        }
        Ok(CliInput::Data)
    }

    fn cluster_manager(&self, subcommand: &str, line: &CliLine<'_>) -> Result<(), NotAllowed> {
        let (addresses, rest) = match subcommand {
            "help" => return Ok(()),
            _ if is_listed(ONLY_ADDRESSES, subcommand) => (line.operands, &[][..]),
            _ if is_listed(ADDRESS_FIRST, subcommand) => {
                line.operands.split_at(line.operands.len().min(1))
            }
            _ => return Err(unlisted(&format!("--cluster {subcommand}"))),
        };
        let source = line.cluster_from.filter(|_| subcommand == "import");
        for address in addresses.iter().map(String::as_str).chain(source) {
            let Some((host, port)) = address.rsplit_once(':') else {
                let reason = "expected HOST:PORT of a node, as one word";
                return Err(NotAllowed::new(format!("the address `{address}`"), reason));
            };
            self.host_and_port(host, port)?;
        }
        if subcommand == "call" { self.command(rest) } else { Ok(()) }
    }

    /// Checks a line of input to redis-cli. Fails if the command is not allowed, or if the terminal
    /// would alter the line.
    pub fn cli_input(&self, input: CliInput, line: &str) -> Result<(), NotAllowed> {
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
        let text = |word: &[u8]| String::from_utf8_lossy(word).into_owned();
        let command = match &words[..] {
            [count, command @ ..] if !command.is_empty() && text(count).parse::<i32>().is_ok() => {
                command
            }
            command => command,
        };
        match command {
            [name, ..] if is_listed(LOCAL_COMMANDS, &text(name).to_ascii_lowercase()) => Ok(()),
            [name, host, port] if name.eq_ignore_ascii_case(b"connect") => {
                self.host_and_port(&text(host), &text(port)).map(drop)
            }
            _ => self.command(command),
        }
    }
}

impl<'a> CliLine<'a> {
    fn parse(mut rest: &'a [String]) -> Result<CliLine<'a>, NotAllowed> {
        let mut line = CliLine::default();
        while let Some((word, after)) = rest.split_first() {
            let value = after.first().map(String::as_str);
            let mut values = 1;
            match word.as_str() {
                "-h" if value.is_none() => line.only_prints = true,
                "-h" => line.host = value,
                "-p" => line.port = value,
                "--cluster" if line.subcommand.is_none() => {
                    line.subcommand = value.or(Some("help"));
                }
                "--cluster-from" => line.cluster_from = value,
                "--cluster-weight" => {
                    let is_weight = |word: &&String| word.contains('=') && !word.starts_with('-');
                    values = after.iter().take_while(is_weight).count();
                }
                option if is_listed(OPTIONS, option) => {}
                flag if is_listed(FLAGS, flag) => {
                    line.reads_argument |= flag == "-x";
                    line.only_prints |= matches!(flag, "-v" | "--version" | "--help");
                    values = 0;
                }
                option if option.starts_with('-') => return Err(unlisted(option)),
                _ if line.subcommand.is_none() => return Ok(CliLine { operands: rest, ..line }),
                _ if line.operands.is_empty() => {
                    values = after.iter().take_while(|word| !word.starts_with('-')).count();
                    line.operands = &rest[..=values];
                }
                stray => {
                    let reason = "the operands of `--cluster` must not be separated by options";
                    return Err(NotAllowed::new(format!("the argument `{stray}`"), reason));
                }
            }
            rest = after.get(values..).unwrap_or_default();
        }
        Ok(line)
    }
}

fn unlisted(option: &str) -> NotAllowed {
    NotAllowed::new(format!("`redis-cli {option}`"), "not on the list of allowed options")
}
