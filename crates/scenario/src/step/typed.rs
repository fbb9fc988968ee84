//! Steps that are typed at a terminal: `redis-cli …`, `redis-server 7000/redis.conf`, `cat …`.

use std::net::SocketAddr;
use std::num::NonZeroU32;

use crate::diagnostic::{Diagnostic, Topic};
use crate::files::DocumentFile;
use crate::roster::Roster;
use crate::shell::Filter;
use crate::source::Bytes;
use crate::step::Step;
use crate::suggest;
use crate::units;
use crate::words::{Cursor, Line, Word, bad_unit, expand, node};
use sim_engine::admin::{is_simulated, unsimulated_mode};
use sim_engine::network::NodeNo;
use sim_node::clients::command;

/// Where redis-cli goes if nothing is said.
const USUAL_PORT: u16 = 6379;

/// A program that is run at the terminal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// `redis-cli`, with what is typed into it.
    RedisCli(RedisCli),
    /// `redis-server -v`
    Version,
    /// `redis-server NODE/redis.conf`
    Server(NodeNo),
    /// `cat NODE/FILE`
    Show(Document),
    /// A command that changes nothing that is simulated.
    Nothing,
}

/// A run of redis-cli.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisCli {
    /// The command as it is typed.
    pub line: String,
    /// Its words, the program's name left out.
    pub words: Vec<String>,
    /// What is typed into it, line by line.
    pub typed: Vec<TypedLine>,
    /// How it is run.
    pub manner: Manner,
    /// The programs that its output goes through; at a terminal there are none.
    pub filters: Vec<Filter>,
}

/// How redis-cli is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Manner {
    /// To its end.
    Whole,
    /// It is killed as soon as it has sent its request of this number.
    Aborted(NonZeroU32),
    /// Once everything is typed that is to be typed, the script goes on while it works.
    Background,
    /// To its end, beside this node: what cuts the node off cuts redis-cli off, too.
    Beside(NodeNo),
    /// To its end, for a Redis command that is written as a step. It is [connected](RedisCli::connected_to) to this
    /// node, or to the first running node, when the step executes.
    Direct(Option<NodeNo>),
}

impl RedisCli {
    /// The command as a shell would be given it.
    #[must_use]
    pub fn shown(&self) -> String {
        match self.manner {
            Manner::Background => format!("{} &", self.line),
            _ => self.line.clone(),
        }
    }

    /// Whether it is a session: no command and no `--cluster`.
    #[must_use]
    pub fn is_session(&self) -> bool {
        !self.is_cluster_manager() && client_options(&self.words).command.is_none()
    }

    /// Whether the last argument of its command is what is typed into it (`-x`).
    #[must_use]
    pub fn reads_argument(&self) -> bool {
        let command = client_options(&self.words).command;
        !self.is_cluster_manager()
            && command.is_some_and(|at| self.words[..at].iter().any(|word| word == "-x"))
    }

    /// Whether redis-cli can be connected to this port, which its prompt shows: it may have been redirected.
    #[must_use]
    pub fn can_be_at(&self, port: u16) -> bool {
        let may_move = self.words.iter().any(|word| word == "-c");
        self.is_session() && (may_move || self.port() == port)
    }

    /// The port that it connects to.
    pub(crate) fn port(&self) -> u16 {
        let said = client_options(&self.words).port.and_then(|at| self.words[at].parse().ok());
        said.unwrap_or(USUAL_PORT)
    }

    /// The words of the command that it sends; none for a session, and for the cluster manager.
    pub fn command(&self) -> &[String] {
        match client_options(&self.words).command {
            Some(at) if !self.is_cluster_manager() => &self.words[at..],
            _ => &[],
        }
    }

    /// The word behind `--cluster`.
    #[must_use]
    pub fn cluster_command(&self) -> Option<&str> {
        let cluster = self.words.iter().position(|word| word == "--cluster")?;
        Some(self.words.get(cluster + 1).map_or("", String::as_str))
    }

    /// Whether it is a command of the cluster manager.
    #[must_use]
    pub fn is_cluster_manager(&self) -> bool {
        self.words.iter().any(|word| word == "--cluster")
    }
}

/// A line that is typed into a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TypedLine {
    /// The text.
    pub text: String,
    /// Where it stands in the file.
    pub span: Bytes,
}

/// A file of a node that is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    /// Whose it is.
    pub node: NodeNo,
    /// Which one.
    pub file: DocumentFile,
    /// What it was called.
    pub path: String,
    /// The programs that its text goes through.
    pub filters: Vec<Filter>,
}

/// Gives the output of a command to the programs behind it. `line` is all of it, and the pipes begin at `pipes`.
pub(super) fn put_through(
    step: &mut Step,
    line: &Line,
    pipes: usize,
    filters: Vec<Filter>,
) -> Result<(), Diagnostic> {
    let refuse = |why: &str| {
        let pipe = line.text.find('|').unwrap_or(0);
        Err(Diagnostic::new("nothing can be behind a pipe here", line.place(pipe..pipe + 1), why))
    };
    match step {
        _ if filters.is_empty() => Ok(()),
        Step::Command(Command::RedisCli(cli)) => {
            if let Manner::Aborted(_) = cli.manner {
                return refuse("what redis-cli has in hand when it is killed is not printed");
            }
            let gap = line.text[..pipes].trim_end().len();
            cli.line.push_str(line.text[gap..].trim_end());
            cli.filters = filters;
            Ok(())
        }
        Step::Command(Command::Show(document)) => {
            document.filters = filters;
            Ok(())
        }
        _ => refuse("only redis-cli and `cat` can stand before it"),
    }
}

/// `redis-cli …`
pub(super) fn redis_cli(cursor: &mut Cursor<'_>, program: &Word) -> Result<Step, Diagnostic> {
    run(cursor, program, Manner::Whole)
}

/// `abort after REQUESTS: redis-cli --cluster …`
pub(super) fn abort(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    const EXAMPLE: &str = "for example `abort after 12: redis-cli --cluster fix 127.0.0.1:7000`";
    const REQUESTS: &str = "how many requests it sends before, and a colon";
    cursor.keyword("after")?;
    let word = cursor.take(REQUESTS).map_err(|mistake| mistake.hint(EXAMPLE))?;
    let number = word.text.strip_suffix(':').unwrap_or(&word.text);
    let count = units::count(number, 1, u64::from(u32::MAX));
    let digits = word.span.start..word.span.start + number.len();
    let count = count.map_err(|error| bad_unit("a number of requests", digits, error))?;
    let Some(count) = u32::try_from(count).ok().and_then(NonZeroU32::new) else {
        return Err(cursor.missing(REQUESTS));
    };
    if number.len() == word.text.len() {
        let end = word.span.end;
        let mistake = Diagnostic::new("a colon is missing", end..end, "expected `:`");
        return Err(mistake.hint(EXAMPLE));
    }
    cluster_manager(cursor, Manner::Aborted(count))
}

/// `in background: redis-cli …`
pub(super) fn background(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    const EXAMPLE: &str = "for example `in background: redis-cli --cluster fix 127.0.0.1:7000` \
        or `in background: redis-cli -p 7000 blpop queue 0`";
    cursor.keyword("background:").map_err(|mistake| mistake.hint(EXAMPLE))?;
    let program = cursor.keyword("redis-cli")?;
    run(cursor, program, Manner::Background)
}

/// `beside 7000: redis-cli …`
pub(super) fn beside(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    const EXAMPLE: &str = "for example `beside 7000: redis-cli -p 7003 get key`";
    let word = cursor.take("a node and a colon").map_err(|mistake| mistake.hint(EXAMPLE))?;
    let Some(name) = word.text.strip_suffix(':') else {
        let end = word.span.end;
        return Err(Diagnostic::new("a colon is missing", end..end, "expected `:`").hint(EXAMPLE));
    };
    let span = word.span.start..word.span.end - 1;
    let beside = node(&Word { text: name.to_owned(), span, ..word.clone() }, cursor.roster())?;
    let program = cursor.keyword("redis-cli")?;
    run(cursor, program, Manner::Beside(beside))
}

/// `redis-cli --cluster …`, and nothing else.
fn cluster_manager(cursor: &mut Cursor<'_>, manner: Manner) -> Result<Step, Diagnostic> {
    let program = cursor.keyword("redis-cli")?;
    let span = program.span.clone();
    let step = run(cursor, program, manner)?;
    match &step {
        Step::Command(Command::RedisCli(cli)) if !cli.is_cluster_manager() => {
            let message = "only the cluster manager can be aborted";
            Err(Diagnostic::new(message, span, "expected `redis-cli --cluster …`"))
        }
        _ => Ok(step),
    }
}

fn run(cursor: &mut Cursor<'_>, program: &Word, manner: Manner) -> Result<Step, Diagnostic> {
    let words = cursor.rest_words();
    check_mode(words)?;
    check_addresses(words, cursor.roster())?;
    check_command(words)?;
    Ok(Step::Command(Command::RedisCli(RedisCli {
        line: cursor.text_from(program).to_owned(),
        words: expand(words)?.into_iter().map(|word| word.text).collect(),
        typed: Vec::new(),
        manner,
        filters: Vec::new(),
    })))
}

/// Modes such as `--scan` are refused before the run, not in its middle.
fn check_mode(words: &[Word]) -> Result<(), Diagnostic> {
    let texts: Vec<String> = words.iter().map(|word| word.text.clone()).collect();
    let Some(option) = unsimulated_mode(&texts) else { return Ok(()) };
    let place = words.iter().find(|word| word.text == option).map(|word| word.span.clone());
    let label = "only commands and `--cluster` are";
    Err(Diagnostic::new(format!("`{option}` is not simulated"), place.unwrap_or_default(), label))
}

/// An address that no node has is most likely a slip: no answer would ever come from there.
fn check_addresses(words: &[Word], roster: &Roster) -> Result<(), Diagnostic> {
    let texts: Vec<&str> = words.iter().map(|word| word.text.as_str()).collect();
    let options = client_options(&texts);
    if let Some(word) = options.port.map(|at| &words[at]) {
        let port = word.text.parse::<u16>();
        if port.is_ok_and(|port| !roster.addresses().any(|address| address.port() == port)) {
            return Err(no_such_address(word, roster));
        }
    }
    let is_strange = |word: &&Word| {
        let address = word.text.parse::<SocketAddr>();
        address.is_ok_and(|address| !roster.addresses().any(|known| known == address))
    };
    match words.iter().find(is_strange).filter(|_| texts.contains(&"--cluster")) {
        Some(word) => Err(no_such_address(word, roster)),
        None => Ok(()),
    }
}

fn check_command(words: &[Word]) -> Result<(), Diagnostic> {
    let texts: Vec<&str> = words.iter().map(|word| word.text.as_str()).collect();
    let command = match texts.iter().position(|&text| text == "--cluster") {
        // `--cluster call ADDRESS COMMAND …`
        Some(at) if texts.get(at + 1) == Some(&"call") => {
            words.get(at + 3).filter(|word| !word.text.starts_with('-'))
        }
        Some(_) => None,
        None => client_options(&texts).command.map(|at| &words[at]),
    };
    match command {
        None => Ok(()),
        Some(word) => check_name(&word.text, word.span.clone()),
    }
}

/// Complains about a command that redis-cli could send to a real server, and not to a virtual node.
///
/// # Errors
/// If it is one.
pub(crate) fn check_name(name: &str, span: Bytes) -> Result<(), Diagnostic> {
    if !is_simulated(name) {
        let message = format!("`{name}` is not simulated");
        return Err(Diagnostic::new(message, span, "redis-cli would listen from here on")
            .hint("`listen on 7000 subscribe news` is a step of its own"));
    }
    let is_known = command::names().any(|known| known.eq_ignore_ascii_case(name));
    if is_known && !command::is_modelled(name) {
        return Err(not_modelled(name, span));
    }
    Ok(())
}

/// The complaint about a command that Redis has, and a virtual node does not.
pub(crate) fn not_modelled(name: &str, span: Bytes) -> Diagnostic {
    let label = "a virtual node would answer with an error";
    Diagnostic::new(format!("`{name}` is not modelled"), span, label)
}

/// Where the interesting words of redis-cli's command line are.
pub(super) struct ClientOptions {
    /// The value of `-p`.
    pub(super) port: Option<usize>,
    /// The first word of a command, behind all options.
    pub(super) command: Option<usize>,
}

/// Options that take the next word.
const WITH_VALUE: [&str; 12] =
    ["-h", "-p", "-s", "-a", "--pass", "--user", "-u", "-r", "-i", "-n", "-d", "-D"];

/// Which words are options of redis-cli, and neither values nor the words of a command.
pub(super) fn option_places(words: &[&str]) -> Vec<usize> {
    let (mut places, mut at, mut operands) = (Vec::new(), 0, 0);
    while let Some(word) = words.get(at) {
        if word.starts_with('-') && word.len() > 1 {
            places.push(at);
            at += if WITH_VALUE.contains(word) { 2 } else { 1 };
            continue;
        }
        // Behind `--cluster call ADDRESS` stands a command, too.
        let is_call = words[..at].contains(&"call") && operands == 2;
        if !words[..at].contains(&"--cluster") || is_call {
            break;
        }
        operands += 1;
        at += 1;
    }
    places
}

pub(super) fn client_options(words: &[impl AsRef<str>]) -> ClientOptions {
    let mut options = ClientOptions { port: None, command: None };
    let mut at = 0;
    while let Some(word) = words.get(at).map(AsRef::<str>::as_ref) {
        if !word.starts_with('-') {
            options.command = Some(at);
            break;
        }
        if word == "-p" && at + 1 < words.len() {
            options.port = Some(at + 1);
        }
        at += if WITH_VALUE.contains(&word) { 2 } else { 1 };
    }
    options
}

fn no_such_address(word: &Word, roster: &Roster) -> Diagnostic {
    let port = word.text.rsplit(':').next().unwrap_or_default();
    let same_port = roster.addresses().find(|address| address.port().to_string() == port);
    let hint = match same_port {
        Some(address) => format!("did you mean `{address}`?"),
        None => suggest::node_hint(port, &roster.names()),
    };
    let message = format!("no node has the address `{}`", word.text);
    Diagnostic::new(message, word.span.clone(), "no node listens here")
        .hint(hint)
        .about(Topic::UnknownNode)
}

/// `redis-server -v`, `redis-server NODE/redis.conf`
pub(super) fn redis_server(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let word = cursor.take("`-v` or a config file such as `7000/redis.conf`")?;
    if word.text == "-v" || word.text == "--version" {
        return Ok(Step::Command(Command::Version));
    }
    match path(word, cursor.roster())? {
        (node, DocumentFile::Config) => Ok(Step::Command(Command::Server(node))),
        _ => {
            let message = format!("`{}` is not a config file", word.text);
            Err(Diagnostic::new(message, word.span.clone(), "expected NODE/redis.conf"))
        }
    }
}

/// `cat NODE/FILE`
pub(super) fn show_file(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let word = cursor.take("a file such as `7000/nodes.conf`")?;
    if word.text.starts_with('-') {
        let message = format!("the option `{}` is not simulated", word.text);
        return Err(Diagnostic::new(message, word.span.clone(), "`cat` has no options here"));
    }
    let (node, file) = path(word, cursor.roster())?;
    let document = Document { node, file, path: word.text.clone(), filters: Vec::new() };
    Ok(Step::Command(Command::Show(document)))
}

/// `mkdir …`, `cd …`
pub(super) fn nothing(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let words = cursor.rest_words();
    let begins = |pair: &&[Word]| pair[0].text == "&&" || pair[0].text.ends_with(';');
    let next = words.windows(2).filter(begins).map(|pair| &pair[1]);
    match next.into_iter().find(|word| !matches!(word.text.as_str(), "mkdir" | "cd")) {
        None => Ok(Step::Command(Command::Nothing)),
        Some(word) => {
            let message = format!("`{}` is a command of its own", word.text);
            Err(Diagnostic::new(message, word.span.clone(), "nothing would be done here")
                .hint("write each command as a step of its own"))
        }
    }
}

/// The node and the file that a path leads to.
fn path(word: &Word, roster: &Roster) -> Result<(NodeNo, DocumentFile), Diagnostic> {
    if !word.quoted && word.text.contains(['*', '?', '[']) {
        let message = format!("`{}` is not simulated: there is no shell", word.text);
        let label = "a shell would put the names of files here";
        return Err(Diagnostic::new(message, word.span.clone(), label)
            .hint("write a step for each file, for example `cat 7000/nodes.conf`"));
    }
    if let Some(found) = roster.files().at(&word.text) {
        return Ok(found);
    }
    let Some((directory, name)) = word.text.rsplit_once('/') else {
        let message = format!("`{}` is no file of a node", word.text);
        return Err(Diagnostic::new(message, word.span.clone(), "expected NODE/FILE")
            .hint("for example `7000/redis.conf`"));
    };
    let directory = directory.rsplit('/').next().unwrap_or(directory);
    let of = Word { text: directory.to_owned(), ..word.clone() };
    let node = node(&of, roster)?;
    roster.files().of(node, name).map(|file| (node, file)).ok_or_else(|| {
        let message = format!("a node has no file `{name}`");
        Diagnostic::new(message, word.span.clone(), "no such file")
            .maybe_hint(suggest::hint(name, roster.files().names(node)))
    })
}
