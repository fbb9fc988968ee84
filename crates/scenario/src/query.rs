//! Client commands in steps, and assertions on their replies: `on 7000 get key = "Hello"`,
//! `100 times via 7000 get key:{n} = "value:{n}"` or `7000 info connected_slaves >= 1`.
//!
//! A [`condition`](crate::condition) inspects node state directly and takes no virtual time. These
//! commands are sent by a simulated client, so the node must be reachable and has to reply.

use crate::condition::{COMPARISONS, Comparison, Condition, PeerStatus};
use crate::diagnostic::Diagnostic;
use crate::source::ByteSpan;
use crate::suggest;
use crate::units;
use crate::words::{ArgTemplate, Cursor, Word, expand, unknown_word_error};
use sim_core::{Span, args};
use sim_engine::NodeNo;
use sim_node::clients::command;

/// The maximum repeat count. A larger one is probably a typo.
const TIMES_MAX: u64 = 1_000_000;

const EXPECTED_TARGET: &str = "`on NODE` or `via NODE`";
const TARGET_KEYWORDS: [(&str, ()); 2] = [("on", ()), ("via", ())];

/// A client command and an assertion on its reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientQuery {
    pub negated: bool,
    /// The number of times to send the command.
    pub times: u64,
    /// Whether the step has an explicit `N times`. If so, `{n}` in the command and in the assertion
    /// expands to the repetition number, starting at 0.
    pub has_explicit_count: bool,
    pub target: QueryTarget,
    pub command: Vec<ArgTemplate>,
    /// The INFO field to check, for the form `NODE info FIELD`.
    pub field: Option<String>,
    pub check: ReplyCheck,
}

impl ClientQuery {
    /// Creates a query that is sent once and accepts any reply except an error.
    #[must_use]
    pub fn new(target: QueryTarget, command: Vec<String>) -> ClientQuery {
        ClientQuery {
            negated: false,
            times: 1,
            has_explicit_count: false,
            target,
            command: command.into_iter().map(ArgTemplate::plain).collect(),
            field: None,
            check: ReplyCheck::NoError,
        }
    }

    /// Returns the command's arguments for repetition `n`, counted from 0.
    pub fn command_at(&self, n: u64) -> impl Iterator<Item = String> + '_ {
        self.command.iter().map(move |word| word.at(n))
    }

    /// Returns true if the command has no side effects.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        command::is_query(&args(self.command_at(0)))
    }

    /// Returns the first key of the command, if it has one at a fixed position.
    #[must_use]
    pub fn key(&self) -> Option<String> {
        let position = command::spec_of(&args(self.command_at(0)))?.keys.first;
        if position == 0 {
            return None;
        }
        self.command_at(0).nth(usize::from(position))
    }

    /// Rewrites an `info role` query, without its `not`, as a condition on the node's own view. A
    /// condition can be tracked exactly, whereas a query has to be polled.
    #[must_use]
    pub fn role_condition(&self) -> Option<Condition> {
        let ReplyCheck::Equal(value) = &self.check else { return None };
        let QueryTarget::Nodes(nodes) = &self.target else { return None };
        let [node] = nodes.as_slice() else { return None };
        let status = match (self.field.as_deref()?, value.at(0).as_str()) {
            ("role", "master") => PeerStatus::Master,
            ("role", "slave") => PeerStatus::Replica,
            _ => return None,
        };
        Some(Condition::PeerStatus(*node, *node, status))
    }

    fn template(&self, word: &Word) -> ArgTemplate {
        if self.has_explicit_count {
            ArgTemplate::new(word)
        } else {
            ArgTemplate::plain(word.text.clone())
        }
    }
}

/// The nodes that a command is sent to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueryTarget {
    Nodes(Vec<NodeNo>),
    /// All running nodes.
    Running,
    /// Sends the command to this node and follows redirections, like `redis-cli -c`.
    Cluster(NodeNo),
    /// Like `Cluster`, starting at the first running node.
    AnyNode,
}

/// An assertion on a reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplyCheck {
    /// Any reply except an error.
    NoError,
    Equal(ArgTemplate),
    /// The reply is an integer that satisfies this comparison.
    Number(Comparison, i64),
    Contains(ArgTemplate),
    /// Compares the number of times that the text occurs in the reply.
    ContainsTimes(ArgTemplate, Comparison, u64),
    /// The reply matches this glob pattern.
    Matches(ArgTemplate),
    /// All nodes return the same reply.
    AllEqual,
    /// Every node returns a different reply.
    AllDistinct,
    /// Every reply differs from this text, whereas a negated `Equal` needs only one that does.
    NotEqual(ArgTemplate),
}

/// Returns true if the cursor is at the start of a query, optionally preceded by `not`.
#[must_use]
pub fn is_at_query(cursor: &Cursor<'_>) -> bool {
    let words = match cursor.remaining() {
        [first, rest @ ..] if first.text == "not" => rest,
        words => words,
    };

    let has_target = words.first().is_some_and(|word| word.text == "on" || word.text == "via");
    let has_count = words.get(1).is_some_and(|word| word.is_keyword("times"));
    if has_target || has_count {
        return true;
    }

    // The remaining form is `NODE… info FIELD`.
    let node_words = words
        .iter()
        .take_while(|word| {
            matches!(word.text.as_str(), "all" | "and" | ",") || cursor.begins_with_node(word)
        })
        .count();
    node_words > 0 && words.get(node_words).is_some_and(|word| word.is_keyword("info"))
}

/// Parses a query that extends to the end of the line.
///
/// # Errors
/// Fails if the query is missing or invalid.
pub fn parse(cursor: &mut Cursor<'_>) -> Result<ClientQuery, Diagnostic> {
    let negated = cursor.take_if("not").is_some();
    let query = parse_target(cursor)?;
    let (command, check) = split_assertion(cursor, cursor.remaining(), &query)?;
    cursor.rest_words();
    finish(cursor, ClientQuery { negated, check, ..query }, command)
}

/// Parses a query with an optional timeout, such as `within 5s`.
///
/// # Errors
/// Fails if the query or the timeout is invalid.
pub(crate) fn parse_with_limit(
    cursor: &mut Cursor<'_>,
) -> Result<(ClientQuery, Option<Span>), Diagnostic> {
    let negated = cursor.take_if("not").is_some();
    let query = parse_target(cursor)?;

    // The command can have any length, so parse the rest of the line from its end.
    let (words, limit) = match cursor.rest_words() {
        [before @ .., keyword, duration] if keyword.is_keyword("within") => {
            (before, Some(duration.parse_with("a duration", units::positive_duration)?))
        }
        words => (words, None),
    };
    let (command, check) = split_assertion(cursor, words, &query)?;

    let query = finish(cursor, ClientQuery { negated, check, ..query }, command)?;
    Ok((query, limit))
}

/// Parses a command without an assertion, up to the end of the line.
///
/// # Errors
/// Fails if the command is missing or invalid.
pub(crate) fn parse_command(cursor: &mut Cursor<'_>) -> Result<ClientQuery, Diagnostic> {
    let words = cursor.remaining();
    let repeated = words.get(1).is_some_and(|word| word.text == "times");
    if let Some(word) = words.get(if repeated { 2 } else { 0 })
        && !matches!(word.text.as_str(), "on" | "via")
    {
        return Err(unknown_word_error(word, EXPECTED_TARGET, &TARGET_KEYWORDS));
    }
    let query = parse_target(cursor)?;
    let command = cursor.rest_words();
    reject_subscription(command)?;
    finish(cursor, query, command)
}

/// The commands that `listen` accepts.
const SUBSCRIBE_COMMANDS: [&str; 2] = ["subscribe", "psubscribe"];

/// Parses a SUBSCRIBE or PSUBSCRIBE command, up to the end of the line.
///
/// # Errors
/// Fails if the command is missing or is not a subscription.
pub(crate) fn parse_subscription(cursor: &mut Cursor<'_>) -> Result<ClientQuery, Diagnostic> {
    let query = parse_target(cursor)?;
    let words = cursor.rest_words();
    match words.first().filter(|word| !is_subscribe_command(word)) {
        None => finish(cursor, query, words),
        Some(word) => {
            let message = format!("`{}` is not a subscription command", word.text);
            let label = "expected `subscribe` or `psubscribe`";
            Err(Diagnostic::new(message, word.span.clone(), label))
        }
    }
}

fn is_subscribe_command(word: &Word) -> bool {
    SUBSCRIBE_COMMANDS.iter().any(|name| word.text.eq_ignore_ascii_case(name))
}

/// Rejects SUBSCRIBE, PSUBSCRIBE and MONITOR, which need a connection that stays open.
fn reject_subscription(words: &[Word]) -> Result<(), Diagnostic> {
    let Some(word) = words.first() else { return Ok(()) };
    if !is_subscribe_command(word) && !word.text.eq_ignore_ascii_case("monitor") {
        return Ok(());
    }

    let message = format!("`{}` needs a connection that stays open", word.text);
    let error =
        Diagnostic::new(message, word.span.clone(), "this step disconnects after the first reply");
    Err(error.hint("use a `listen` step, such as `listen on 7000 subscribe news`"))
}

/// Parses the start of a query: `[N times] on NODE…`, `[N times] via NODE` or `NODE… info FIELD`.
fn parse_target(cursor: &mut Cursor<'_>) -> Result<ClientQuery, Diagnostic> {
    let mut times = 1;
    let has_count = cursor.remaining().get(1).is_some_and(|word| word.text == "times");
    if has_count {
        times = cursor.value("a repeat count", |text| units::count(text, 1, TIMES_MAX))?;
        cursor.keyword("times")?;
    }

    let mut field = None;
    let target = if cursor.take_if("via").is_some() {
        match cursor.take_if("any") {
            Some(_) => QueryTarget::AnyNode,
            None => QueryTarget::Cluster(cursor.node()?),
        }
    } else if cursor.take_if("on").is_some() {
        nodes(cursor)?
    } else if cursor.peek().is_some_and(|word| word.text == "all" || cursor.begins_with_node(word))
    {
        let target = nodes(cursor)?;
        cursor.keyword("info")?;
        field = Some(cursor.take("an INFO field, such as `role`")?.text.clone());
        target
    } else {
        let word = cursor.take(EXPECTED_TARGET)?;
        return Err(unknown_word_error(word, EXPECTED_TARGET, &TARGET_KEYWORDS));
    };

    Ok(ClientQuery {
        times,
        has_explicit_count: has_count,
        field,
        ..ClientQuery::new(target, Vec::new())
    })
}

/// Parses `all` or a list of nodes.
fn nodes(cursor: &mut Cursor<'_>) -> Result<QueryTarget, Diagnostic> {
    if cursor.take_if("all").is_some() {
        return Ok(QueryTarget::Running);
    }
    cursor.node_list().map(QueryTarget::Nodes)
}

/// Splits `words` into the command and the assertion that follows it.
fn split_assertion<'a>(
    cursor: &Cursor<'_>,
    words: &'a [Word],
    query: &ClientQuery,
) -> Result<(&'a [Word], ReplyCheck), Diagnostic> {
    match words {
        [command @ .., last] if last.is_keyword("same") => {
            require_several_nodes(&query.target, last)?;
            Ok((command, ReplyCheck::AllEqual))
        }
        [command @ .., last] if last.is_keyword("different") => {
            require_several_nodes(&query.target, last)?;
            Ok((command, ReplyCheck::AllDistinct))
        }
        // `contains TEXT >= 2 times`
        [command @ .., contains, text, comparison, number, times]
            if contains.is_keyword("contains") && times.text == "times" =>
        {
            Ok((command, occurrence_check(query.template(text), comparison, number)?))
        }
        // `= VALUE`, `contains TEXT` and the like
        [command @ .., operator, value] if !operator.quoted => {
            match binary_check(operator, value, query)? {
                Some(check) => Ok((command, check)),
                None => Err(missing_assertion(cursor)),
            }
        }
        _ => Err(missing_assertion(cursor)),
    }
}

/// Rejects `same` or `different` if the command is sent to a single node.
fn require_several_nodes(target: &QueryTarget, keyword: &Word) -> Result<(), Diagnostic> {
    let has_several = match target {
        QueryTarget::Nodes(nodes) => nodes.len() > 1,
        QueryTarget::Running => true,
        QueryTarget::Cluster(_) | QueryTarget::AnyNode => false,
    };
    if has_several {
        return Ok(());
    }

    let message = "there is only one reply to compare";
    let error = Diagnostic::new(message, keyword.span.clone(), "expected at least two nodes");
    Err(error.hint("list several nodes, as in `on 7000 7005 debug digest same`"))
}

/// Parses the comparison and the count in `contains TEXT >= 2 times`.
fn occurrence_check(
    text: ArgTemplate,
    operator: &Word,
    count: &Word,
) -> Result<ReplyCheck, Diagnostic> {
    let Some((_, comparison)) = COMPARISONS.iter().find(|(sign, _)| *sign == operator.text) else {
        return Err(unknown_word_error(operator, "a comparison", &COMPARISONS));
    };
    let count =
        count.parse_with("a number of occurrences", |number| units::count(number, 0, u64::MAX))?;
    Ok(ReplyCheck::ContainsTimes(text, *comparison, count))
}

/// Parses an assertion of the form `OPERATOR VALUE`. Returns `None` if the operator is unknown.
fn binary_check(
    operator: &Word,
    value: &Word,
    query: &ClientQuery,
) -> Result<Option<ReplyCheck>, Diagnostic> {
    let check = match operator.text.as_str() {
        "=" => ReplyCheck::Equal(expected_value(value, query)),
        "!=" => ReplyCheck::NotEqual(expected_value(value, query)),
        "contains" => ReplyCheck::Contains(query.template(value)),
        "matches" => ReplyCheck::Matches(query.template(value)),
        other => {
            let Some((_, comparison)) = COMPARISONS.iter().find(|(sign, _)| *sign == other) else {
                return Ok(None);
            };
            let Ok(number) = value.text.parse() else {
                let message = format!("expected a number, found `{}`", value.text);
                return Err(Diagnostic::new(message, value.span.clone(), "not an integer"));
            };
            ReplyCheck::Number(*comparison, number)
        }
    };
    Ok(Some(check))
}

fn expected_value(value: &Word, query: &ClientQuery) -> ArgTemplate {
    // INFO reports the roles as `master` and `slave`, even in Valkey.
    match (query.field.as_deref(), value.text.as_str()) {
        (Some("role"), "replica") => ArgTemplate::plain("slave".to_owned()),
        (Some("role"), "primary") => ArgTemplate::plain("master".to_owned()),
        _ => query.template(value),
    }
}

fn missing_assertion(cursor: &Cursor<'_>) -> Diagnostic {
    cursor.missing_word_error("an assertion on the reply").hint(
        "add one of `= VALUE`, `< NUMBER` (or `<=`, `>`, `>=`), `contains TEXT`, `contains \
            TEXT >= NUMBER times`, `matches PATTERN`, `same` or `different`",
    )
}

/// Validates the command in `words` and stores it in the query.
fn finish(
    cursor: &Cursor<'_>,
    query: ClientQuery,
    words: &[Word],
) -> Result<ClientQuery, Diagnostic> {
    // In the form `NODE info FIELD`, the command is implied.
    if query.field.is_some() {
        if let Some(word) = words.first() {
            let message = format!("unexpected `{}`", word.text);
            let label = "expected an assertion on the field";
            return Err(Diagnostic::new(message, word.span.clone(), label));
        }
        let command = ["info", "everything"].map(|word| ArgTemplate::plain(word.to_owned()));
        return Ok(ClientQuery { command: command.into(), ..query });
    }

    check_command(cursor, words)?;
    let command = expand(words)?.iter().map(|word| query.template(word)).collect();
    Ok(ClientQuery { command, ..query })
}

/// Rejects a command that is missing, unknown or not modelled.
fn check_command(cursor: &Cursor<'_>, words: &[Word]) -> Result<(), Diagnostic> {
    let Some(name) = words.first() else { return Err(cursor.missing_word_error("a command")) };

    // Commands added after 6.2 are checked at run time, against the node's version.
    let texts: Vec<&str> = words.iter().map(|word| word.text.as_str()).collect();
    if command::find_newer(&texts).is_some() {
        return Ok(());
    }

    if !command::names().any(|known| known.eq_ignore_ascii_case(&name.text)) {
        let near = suggest::nearest(&name.text, command::names());
        let message = format!("unknown command `{}`", name.text);
        return Err(Diagnostic::new(message, name.span.clone(), "not a Redis 6.2 command")
            .maybe_hint(near.map(|near| format!("did you mean `{near}`?"))));
    }
    if !command::is_modelled(&name.text) {
        return Err(not_modelled_error(&name.text, name.span.clone()));
    }
    Ok(())
}

/// Returns the error for a Redis command that the simulator does not model.
pub(crate) fn not_modelled_error(name: &str, span: ByteSpan) -> Diagnostic {
    let label = "a simulated node would reply with an error";
    Diagnostic::new(format!("`{name}` is not modelled"), span, label)
}
