//! Command-line parsing for `redis-cli` (cli §2.1-cli §2.5, cli §18.0).
//!
//! The parser is hand-written to reproduce redis-cli's quirks. Arguments are processed from left to
//! right, so an invalid argument is only reported once the parser reaches it. The
//! [layout](super::layout) decides which arguments belong together.

use super::ShellEnvironment;
use super::host::Address;
use super::layout::{Argument, arguments};
use super::numbers::{atof, atoi, strtod, strtol};
use super::release::{CliRelease, MOVES_SLOT_RANGES, USES_PRIMARY};
use sim_core::{Args, Since, Span, args};

const HELP_SUCCEEDS: Since = Since::redis(7, 0);
const HAS_JSON: Since = Since::redis(7, 0);
const HAS_RESP2_FLAG: Since = Since::redis(7, 0);
const HAS_CONNECT_TIMEOUT: Since = Since::redis(7, 4).and_valkey(8, 0);

#[derive(Debug, Clone)]
pub(super) struct CliOptions {
    pub(super) address: Address,
    pub(super) socket: Option<String>,
    /// The limit that `-t` puts on each connection attempt. It does not apply to replies.
    pub(super) connect_timeout: Option<Span>,
    pub(super) credentials: CliCredentials,
    pub(super) ask_password: bool,
    pub(super) no_auth_warning: bool,
    pub(super) database: i32,
    pub(super) follow_redirections: bool,
    pub(super) errors_set_exit_code: bool,
    /// The number of times to send the command. If this is negative, the command is repeated
    /// forever.
    pub(super) repeat: i64,
    pub(super) interval: Span,
    pub(super) format: ReplyFormat,
    /// The separator between array elements in raw mode.
    pub(super) element_delimiter: String,
    /// The terminator after each reply in raw mode.
    pub(super) reply_delimiter: String,
    pub(super) resp3: Resp3Mode,
    /// Set by `-2`, which overrides any option that would enable RESP3.
    pub(super) resp2: bool,
    pub(super) quoted_input: bool,
    pub(super) last_argument_from_stdin: bool,
    pub(super) verbose: bool,
    pub(super) cluster: Option<ClusterCommand>,
    /// The command to send. If it is empty, the client starts a REPL.
    pub(super) command: Vec<String>,
}

/// The credentials sent with `AUTH` on each new connection.
#[derive(Debug, Clone, Default)]
pub(super) struct CliCredentials {
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
}

impl CliCredentials {
    /// Returns the `AUTH` command, or `None` if no password is set.
    pub(super) fn auth_command(&self) -> Option<Args> {
        let password = self.password.as_deref()?;
        Some(match &self.user {
            Some(user) => args(["AUTH", user, password]),
            None => args(["AUTH", password]),
        })
    }

    /// Returns the `AUTH` or `AUTH2` arguments for `MIGRATE`.
    pub(super) fn migrate_args(&self) -> Args {
        match (&self.user, &self.password) {
            (_, None) => Args::new(),
            (None, Some(password)) => args(["AUTH", password]),
            (Some(user), Some(password)) => args(["AUTH2", user, password]),
        }
    }
}

/// The output mode for replies (cli §18.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplyFormat {
    /// Human-readable output with quotes, type annotations and numbered arrays.
    Formatted,
    /// Unmodified bytes.
    Raw,
    Csv,
    Json,
    QuotedJson,
}

/// Whether to switch new connections to RESP3.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resp3Mode {
    Disabled,
    /// Use RESP3 if the server supports it, as the JSON modes do.
    IfPossible,
    /// Require RESP3 (`-3`).
    Required,
}

/// A `--cluster` subcommand with its arguments and options (cli §2.3).
#[derive(Debug, Clone)]
pub(super) struct ClusterCommand {
    pub(super) name: String,
    pub(super) arguments: Vec<String>,
    pub(super) options: ClusterOptions,
}

/// The `--cluster-*` options. Every subcommand accepts all of them.
#[derive(Debug, Clone, Default)]
pub(super) struct ClusterOptions {
    pub(super) replicas: i32,
    pub(super) master_id: Option<String>,
    pub(super) slave: bool,
    pub(super) from: Option<String>,
    pub(super) to: Option<String>,
    pub(super) slots: i32,
    pub(super) yes: bool,
    /// The default depends on whether slots are moved with MIGRATE or atomically.
    pub(super) timeout_ms: Option<i32>,
    pub(super) pipeline: i32,
    pub(super) replace: bool,
    pub(super) copy: bool,
    pub(super) weights: Vec<String>,
    pub(super) use_empty_masters: bool,
    pub(super) threshold: f32,
    pub(super) simulate: bool,
    pub(super) search_multiple_owners: bool,
    pub(super) fix_with_unreachable_masters: bool,
    pub(super) only_masters: bool,
    pub(super) only_replicas: bool,
    pub(super) use_atomic_slot_migration: bool,
    pub(super) from_credentials: CliCredentials,
    pub(super) from_ask_password: bool,
}

impl ClusterOptions {
    /// Returns the timeout argument of MIGRATE, in milliseconds.
    pub(super) fn migrate_timeout_ms(&self) -> i32 {
        self.timeout_ms.unwrap_or(60_000)
    }
}

/// Why argument parsing stopped early.
#[derive(Debug)]
pub(super) enum OptionError {
    /// An error to print to stderr before exiting with status 1.
    Error(String),
    /// The `--help` text to print to stdout before exiting with status 0.
    Help(String),
    /// The version was requested with `-v`.
    Version,
    Unsupported(String),
}

impl CliOptions {
    fn new(shell: &ShellEnvironment) -> CliOptions {
        CliOptions {
            address: Address::new("127.0.0.1", 6379),
            socket: None,
            connect_timeout: None,
            credentials: CliCredentials::default(),
            ask_password: false,
            no_auth_warning: false,
            database: 0,
            follow_redirections: false,
            errors_set_exit_code: false,
            repeat: 1,
            interval: Span::ZERO,
            format: if shell.stdout_is_terminal {
                ReplyFormat::Formatted
            } else {
                ReplyFormat::Raw
            },
            element_delimiter: "\n".to_owned(),
            reply_delimiter: "\n".to_owned(),
            resp3: Resp3Mode::Disabled,
            resp2: false,
            quoted_input: false,
            last_argument_from_stdin: false,
            verbose: false,
            cluster: None,
            command: Vec::new(),
        }
    }

    /// Parses the arguments, excluding the program name.
    pub(super) fn parse(
        words: &[String],
        shell: &ShellEnvironment,
        release: CliRelease,
    ) -> Result<CliOptions, OptionError> {
        let mut parser = Parser {
            release,
            options: CliOptions::new(shell),
            cluster: ClusterOptions { pipeline: 10, threshold: 2.0, ..ClusterOptions::default() },
            name: None,
            arguments: Vec::new(),
            weights_given: false,
        };
        parser.read_all(words)?;
        Ok(parser.finish(shell))
    }

    /// Returns true if the warning about passwords on the command line should be printed (cli
    /// §2.4).
    pub(super) fn should_warn_about_password(&self) -> bool {
        !self.no_auth_warning && self.credentials.password.is_some()
    }
}

struct Parser {
    release: CliRelease,
    options: CliOptions,
    cluster: ClusterOptions,
    /// The subcommand name, once `--cluster` has been parsed.
    name: Option<String>,
    arguments: Vec<String>,
    weights_given: bool,
}

impl Parser {
    fn usage(&self) -> OptionError {
        OptionError::Error(self.release.usage())
    }

    fn read_all(&mut self, words: &[String]) -> Result<(), OptionError> {
        for argument in arguments(words) {
            match argument {
                Argument::Option { index, values } => {
                    let is_last = index + 1 == words.len();
                    self.read_option(&words[index], &words[values], is_last)?;
                }
                Argument::Operands(operands) => self.arguments = words[operands].to_vec(),
                Argument::Command(index) => self.options.command = words[index..].to_vec(),
            }
        }
        Ok(())
    }

    fn read_option(
        &mut self,
        option: &str,
        values: &[String],
        is_last: bool,
    ) -> Result<(), OptionError> {
        let is_known = match (option, values) {
            ("--cluster-weight", _) if !is_last => return self.read_weights(values),
            ("--cluster", [name]) => return self.read_cluster_command(name),
            ("-h", []) if self.release.has(HELP_SUCCEEDS) => {
                return Err(OptionError::Help(self.release.usage()));
            }
            ("-h" | "--cluster", []) => return Err(self.usage()),
            (_, []) => self.read_flag(option)? || self.read_cluster_flag(option),
            (_, [value, ..]) => {
                self.read_client_value(option, value)? || self.read_cluster_value(option, value)
            }
        };
        if is_known { Ok(()) } else { Err(unrecognized(option)) }
    }

    /// Parses an option that takes no value. Returns false if `word` is not such an option.
    fn read_flag(&mut self, word: &str) -> Result<bool, OptionError> {
        let options = &mut self.options;
        match word {
            "--help" if self.release.has(HELP_SUCCEEDS) => {
                return Err(OptionError::Help(self.release.usage()));
            }
            "--help" => return Err(self.usage()),
            "-v" | "--version" => return Err(OptionError::Version),
            "-x" => options.last_argument_from_stdin = true,
            "-c" => options.follow_redirections = true,
            "-e" => options.errors_set_exit_code = true,
            "--no-auth-warning" => options.no_auth_warning = true,
            "--askpass" => options.ask_password = true,
            "--raw" => options.format = ReplyFormat::Raw,
            "--no-raw" => options.format = ReplyFormat::Formatted,
            "--csv" => options.format = ReplyFormat::Csv,
            "--json" | "--quoted-json" if self.release.has(HAS_JSON) => {
                let is_quoted = word == "--quoted-json";
                options.format =
                    if is_quoted { ReplyFormat::QuotedJson } else { ReplyFormat::Json };
                if options.resp3 == Resp3Mode::Disabled {
                    options.resp3 = Resp3Mode::IfPossible;
                }
            }
            "-3" => options.resp3 = Resp3Mode::Required,
            "-2" if self.release.has(HAS_RESP2_FLAG) => options.resp2 = true,
            "--quoted-input" => options.quoted_input = true,
            "--verbose" => options.verbose = true,
            "--latency" | "--latency-dist" | "--mono" | "--latency-history" | "--slave"
            | "--replica" | "--stat" | "--scan" | "--pipe" | "--bigkeys" | "--memkeys"
            | "--memkeys-samples" | "--hotkeys" | "--ldb" | "--ldb-sync-mode" => {
                return Err(OptionError::Unsupported(word.to_owned()));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Parses a `--cluster-*` option that takes no value. Returns false if `word` is not such an
    /// option.
    fn read_cluster_flag(&mut self, word: &str) -> bool {
        let options = &mut self.cluster;
        let release = self.release;

        // valkey-cli accepts both the old and the new spellings.
        let word = match word {
            "--cluster-only-primaries" if release.has(USES_PRIMARY) => "--cluster-only-masters",
            "--cluster-replica" if release.has(USES_PRIMARY) => "--cluster-slave",
            "--cluster-use-empty-primaries" if release.has(USES_PRIMARY) => {
                "--cluster-use-empty-masters"
            }
            "--cluster-fix-with-unreachable-primaries" if release.has(USES_PRIMARY) => {
                "--cluster-fix-with-unreachable-masters"
            }
            word => word,
        };

        let flag = match word {
            "--cluster-use-atomic-slot-migration" if release.has(MOVES_SLOT_RANGES) => {
                &mut options.use_atomic_slot_migration
            }
            "--cluster-only-masters" => &mut options.only_masters,
            "--cluster-only-replicas" => &mut options.only_replicas,
            "--cluster-from-askpass" => &mut options.from_ask_password,
            "--cluster-yes" => &mut options.yes,
            "--cluster-simulate" => &mut options.simulate,
            "--cluster-replace" => &mut options.replace,
            "--cluster-copy" => &mut options.copy,
            "--cluster-slave" => &mut options.slave,
            "--cluster-use-empty-masters" => &mut options.use_empty_masters,
            "--cluster-search-multiple-owners" => &mut options.search_multiple_owners,
            "--cluster-fix-with-unreachable-masters" => &mut options.fix_with_unreachable_masters,
            _ => return false,
        };
        *flag = true;
        true
    }

    /// Parses a general option that takes one value. Returns false if `word` is not such an option.
    fn read_client_value(&mut self, word: &str, value: &str) -> Result<bool, OptionError> {
        let options = &mut self.options;
        match word {
            "-h" => options.address.host = value.to_owned(),
            "-p" => options.address.port = atoi(value),
            "-s" => options.socket = Some(value.to_owned()),
            "-t" if self.release.has(HAS_CONNECT_TIMEOUT) => {
                options.connect_timeout = connect_timeout(value)?;
            }
            "-r" => options.repeat = strtol(value).0,
            "-i" => options.interval = Span::micros((atof(value) * 1_000_000.0) as u64),
            "-n" => options.database = atoi(value),
            "-a" | "--pass" => options.credentials.password = Some(value.to_owned()),
            "--user" => options.credentials.user = Some(value.to_owned()),
            "-u" => super::uri::apply(options, value).map_err(OptionError::Error)?,
            "-d" => options.element_delimiter = value.to_owned(),
            "-D" => options.reply_delimiter = value.to_owned(),
            // Push messages are not simulated, so this option has no effect.
            "--show-pushes" => {}
            "--pattern" | "--quoted-pattern" | "--pipe-timeout" => {}
            "--lru-test" | "--intrinsic-latency" | "--rdb" | "--eval" => {
                return Err(OptionError::Unsupported(word.to_owned()));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Parses a `--cluster-*` option that takes one value. Returns false if `word` is not such an
    /// option.
    fn read_cluster_value(&mut self, word: &str, value: &str) -> bool {
        let options = &mut self.cluster;
        match word {
            "--cluster-replicas" => options.replicas = atoi(value),
            "--cluster-master-id" => options.master_id = Some(value.to_owned()),
            "--cluster-primary-id" if self.release.has(USES_PRIMARY) => {
                options.master_id = Some(value.to_owned());
            }
            "--cluster-from" => options.from = Some(value.to_owned()),
            "--cluster-to" => options.to = Some(value.to_owned()),
            "--cluster-from-user" => options.from_credentials.user = Some(value.to_owned()),
            "--cluster-from-pass" => options.from_credentials.password = Some(value.to_owned()),
            "--cluster-slots" => options.slots = atoi(value),
            "--cluster-timeout" => options.timeout_ms = Some(atoi(value)),
            "--cluster-pipeline" => options.pipeline = atoi(value),
            "--cluster-threshold" => options.threshold = atof(value) as f32,
            _ => return false,
        }
        true
    }

    fn read_cluster_command(&mut self, name: &str) -> Result<(), OptionError> {
        if self.name.is_some() {
            return Err(self.usage());
        }
        self.name = Some(name.to_owned());
        Ok(())
    }

    /// Stores the `name=weight` arguments. An empty list is not an error (cli §2.3).
    fn read_weights(&mut self, weights: &[String]) -> Result<(), OptionError> {
        if self.weights_given {
            return Err(OptionError::Error(
                "WARNING: you cannot use --cluster-weight more than once.\n\
                 You can set more weights by adding them as a space-separated list, ie:\n\
                 --cluster-weight n1=w n2=w\n"
                    .to_owned(),
            ));
        }
        self.weights_given = !weights.is_empty();
        self.cluster.weights = weights.to_vec();
        Ok(())
    }

    fn finish(self, shell: &ShellEnvironment) -> CliOptions {
        let mut options = self.options;
        let mut cluster = self.cluster;
        cluster.yes |= shell.cluster_yes;
        options.cluster = self.name.map(|name| ClusterCommand {
            name,
            arguments: self.arguments,
            options: cluster,
        });
        options
    }
}

/// Parses the seconds of `-t`. Zero means no limit.
fn connect_timeout(value: &str) -> Result<Option<Span>, OptionError> {
    let Some(seconds) = strtod(value).filter(|seconds| *seconds >= 0.0) else {
        return Err(OptionError::Error("Invalid connection timeout for -t.\n".to_owned()));
    };
    // redis-cli truncates to microseconds, and hiredis rounds those up for `poll`.
    let millis = ((seconds * 1_000_000.0) as u64).div_ceil(1_000).min(i32::MAX as u64);
    Ok((millis > 0).then(|| Span::millis(millis)))
}

fn unrecognized(word: &str) -> OptionError {
    OptionError::Error(format!("Unrecognized option or bad number of args for: '{word}'\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::Release;

    const FIRST: CliRelease = CliRelease(Release::Redis(6, 2, 3));

    fn parse(line: &str) -> CliOptions {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        CliOptions::parse(&words, &ShellEnvironment::default(), FIRST).unwrap()
    }

    fn cluster(line: &str) -> ClusterCommand {
        parse(line).cluster.unwrap()
    }

    fn parse_error(line: &str) -> String {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        match CliOptions::parse(&words, &ShellEnvironment::default(), FIRST) {
            Err(OptionError::Error(text)) => text,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn options_end_at_the_command_18_0() {
        let options = parse("-p 7000 -c set -p 1");
        assert_eq!(options.address.port, 7000);
        assert_eq!(options.command, ["set", "-p", "1"]);
    }

    #[test]
    fn subcommand_arguments_end_at_first_dash_2_1() {
        let command = cluster("--cluster call a:1 get key --cluster-only-masters stray");
        assert_eq!(command.arguments, ["a:1", "get", "key"]);
        assert!(command.options.only_masters);
    }

    #[test]
    fn only_first_run_of_arguments_is_used_2_1() {
        let command = cluster("--cluster create --cluster-replicas 1 a:1 b:2 --cluster-yes c:3");
        assert_eq!(command.arguments, ["a:1", "b:2"]);
        assert_eq!(command.options.replicas, 1);
        assert!(command.options.yes);
    }

    #[test]
    fn weights_consume_arguments_with_equals_sign_2_3() {
        let command = cluster("--cluster rebalance a:1 --cluster-weight x=1 -y=2 foo --verbose");
        assert_eq!(command.options.weights, ["x=1", "-y=2"]);
        let command = cluster("--cluster rebalance a:1 --cluster-weight foo --cluster-weight x=1");
        assert_eq!(command.options.weights, ["x=1"]);
    }

    #[test]
    fn last_occurrence_of_option_wins_2_1() {
        assert_eq!(
            cluster("--cluster fix a:1 --cluster-timeout 1 --cluster-timeout 2x")
                .options
                .timeout_ms,
            Some(2)
        );
        assert_eq!(parse("-h a -p 1 -h b ping").address.to_string(), "b:1");
    }

    #[test]
    fn option_without_value_is_unrecognized_2_5() {
        assert_eq!(parse_error("-n"), "Unrecognized option or bad number of args for: '-n'\n");
        assert!(parse_error("-h").starts_with("redis-cli 6.2.3\n\nUsage: "));
        assert!(parse_error("--cluster").starts_with("redis-cli 6.2.3\n\nUsage: "));
    }

    fn timeout(value: &str, release: Release) -> Result<Option<Span>, String> {
        let words = ["-t", value, "ping"].map(str::to_owned);
        match CliOptions::parse(&words, &ShellEnvironment::default(), CliRelease(release)) {
            Ok(options) => Ok(options.connect_timeout),
            Err(OptionError::Error(text)) => Err(text),
            Err(other) => panic!("{value}: {other:?}"),
        }
    }

    #[test]
    fn only_newer_releases_have_a_connect_timeout() {
        for release in [Release::Redis(7, 4, 7), Release::Valkey(8, 0, 1)] {
            assert_eq!(timeout("5", release), Ok(Some(Span::secs(5))));
        }
        for release in [FIRST.0, Release::Redis(7, 2, 11), Release::Valkey(7, 2, 7)] {
            assert!(timeout("5", release).unwrap_err().starts_with("Unrecognized option"));
        }
    }

    #[test]
    fn the_connect_timeout_is_a_number_that_is_not_negative() {
        let timeout = |value| timeout(value, Release::Redis(8, 10, 2));
        assert_eq!(timeout(" 0.25"), Ok(Some(Span::millis(250))));
        for unlimited in ["0", "", "0.0000001"] {
            assert_eq!(timeout(unlimited), Ok(None), "{unlimited}");
        }
        for invalid in ["abc", "5s", "-1", "nan"] {
            assert_eq!(timeout(invalid), Err("Invalid connection timeout for -t.\n".to_owned()));
        }
    }

    #[test]
    fn unsupported_modes_are_rejected() {
        let words = ["--scan".to_owned()];
        std::assert_matches!(
            CliOptions::parse(&words, &ShellEnvironment::default(), FIRST),
            Err(OptionError::Unsupported(word)) if word == "--scan"
        );
    }
}
