//! Targeted fault steps for messages, crash points and disks, such as `drop 2 FAIL 7001 -> 7003`,
//! `crash 7001 before fsync` and `tear nodes.conf 7002`.

use std::net::SocketAddr;

use crate::diagnostic::Diagnostic;
use crate::step::network::{
    Separation, endpoints, fault_per_node, fault_per_path, groups, number_at_end, path_list,
    value_after_nodes,
};
use crate::step::{Pattern, Step};
use crate::suggest;
use crate::units::{self, InvalidValue};
use crate::words::{Cursor, Word, unknown_version};
use sim_core::{Span, Version};
use sim_engine::{Armed, DeathKind, Fault, Interception, MessageMatch, NodeNo, Point};
use sim_node::{MessageType, Milestone};

/// The maximum count in `drop COUNT TYPE`. A larger one is probably a typo.
const MESSAGES_MAX: u64 = 1_000_000;

/// The last argument of `slow disk`, as errors describe it.
const FSYNC_TIME: &str = "an fsync time such as `200ms`";

/// The bus message types, named as in the CLUSTER INFO counters.
pub(super) const MESSAGES: [(&str, MessageType); 9] = [
    ("PING", MessageType::Ping),
    ("PONG", MessageType::Pong),
    ("MEET", MessageType::Meet),
    ("FAIL", MessageType::Fail),
    ("PUBLISH", MessageType::Publish),
    ("AUTH-REQ", MessageType::AuthRequest),
    ("AUTH-ACK", MessageType::AuthAck),
    ("UPDATE", MessageType::Update),
    ("MFSTART", MessageType::MfStart),
];

/// Returns true for the `drop COUNT TYPE` form, as opposed to `drop 10%`.
pub(super) fn is_about_messages(cursor: &Cursor<'_>) -> bool {
    let [first, second, ..] = cursor.remaining() else { return false };
    let is_number = first.text.bytes().all(|byte| byte.is_ascii_digit());
    let is_name = second.text.starts_with(char::is_alphabetic);
    is_number && is_name && !["zone", "host"].contains(&second.text.as_str())
}

/// The keyword that matches all replication traffic between a master and its replica.
pub(super) const REPLICATION: &str = "REPLICATION";

fn message(cursor: &mut Cursor<'_>) -> Result<MessageType, Diagnostic> {
    let word = cursor.take("a message type, such as `FAIL`")?;
    let found = MESSAGES.iter().find(|(name, _)| *name == word.text);
    found.map(|(_, kind)| *kind).ok_or_else(|| {
        let message = format!("unknown message type `{}`", word.text);
        let hint = suggest::hint(&word.text, MESSAGES.map(|(name, _)| name));
        Diagnostic::new(message, word.span.clone(), "expected a cluster bus message type")
            .maybe_hint(hint)
    })
}

/// Parses `drop COUNT TYPE NODE… -> NODE…`.
pub(super) fn parse_drop_next(cursor: &mut Cursor<'_>) -> Result<Step, Diagnostic> {
    let count =
        cursor.value("a number of messages", |text| units::count(text, 1, MESSAGES_MAX))? as u32;
    let kind = message(cursor)?;
    let (from, to) = endpoints(cursor, |_| false)?;
    Ok(fault_per_path(&from, &to, |from, to| {
        Fault::Trap((from, to, kind.into()), Interception::Lose(count))
    }))
}

/// Parses `hold TYPE NODE… -> NODE…`.
pub(super) fn parse_hold(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let messages = match cursor.take_if(REPLICATION) {
        Some(_) => MessageMatch::Replication,
        None => message(cursor)?.into(),
    };
    let (from, to) = endpoints(cursor, |_| false)?;
    Ok(fault_per_path(&from, &to, |from, to| Fault::Trap((from, to, messages), Interception::Hold)))
}

/// Parses `release NODE… -> NODE…`.
pub(super) fn parse_release(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let (from, to) = endpoints(cursor, |_| false)?;
    Ok(fault_per_path(&from, &to, Fault::Release))
}

/// Parses an interval such as `every 2s`.
fn parse_interval(cursor: &mut Cursor<'_>) -> Result<Span, Diagnostic> {
    cursor.keyword("every")?;
    cursor.value("a duration", units::positive_duration)
}

/// Parses `flap NODE… | NODE… every 2s for 30s`.
pub(super) fn parse_flap(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let has_arrow = cursor.remaining().iter().any(|word| word.text.ends_with("->"));
    let separation = if has_arrow {
        Separation::Paths(path_list(cursor, &|word| word == "every")?)
    } else {
        groups(cursor, "flap", |word| word == "every")?
    };

    let interval = parse_interval(cursor)?;
    cursor.keyword("for")?;
    let duration = cursor.value("a duration", units::positive_duration)?;
    if duration < interval {
        let message = "the flapping ends before its first change";
        let label = format!("expected at least {interval}");
        return Err(Diagnostic::new(message, cursor.last_span(), label));
    }

    Ok(Step::Pattern(match separation {
        Separation::Groups(groups) => Pattern::Flap { groups, interval, duration },
        Separation::Paths(paths) => Pattern::FlapPaths { paths, interval, duration },
    }))
}

/// Parses `swizzle NODE… every 1s`.
pub(super) fn parse_swizzle(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let nodes = cursor.nodes(&["every"])?;
    Ok(Step::Pattern(Pattern::Swizzle { nodes, interval: parse_interval(cursor)? }))
}

/// Parses the crash point after `crash` or `power-off`: `NODE before fsync`, `NODE after vote` or
/// `NODE before send FAIL`.
pub(super) fn parse_crash_at(
    cursor: &mut Cursor<'_>,
    death: DeathKind,
) -> Result<Step, Diagnostic> {
    let node = cursor.node()?;
    Ok(Fault::Arm(node, Armed { point: parse_crash_point(cursor)?, blow: death }).into())
}

/// Parses a crash point, such as `at handoff`, `after vote` or `before fsync`.
fn parse_crash_point(cursor: &mut Cursor<'_>) -> Result<Point, Diagnostic> {
    let prepositions = [("before", "before"), ("after", "after"), ("at", "at")];
    match cursor.one_of("`before`, `after` or `at`", &prepositions)? {
        "at" => {
            let states: Vec<_> = Milestone::all()
                .into_iter()
                .map(|state| (state.name(), Point::At(state)))
                .collect();
            cursor.one_of("a slot migration state, such as `handoff`", &states)
        }
        "after" => {
            let points = [("vote", Point::AfterVote), ("save", Point::AfterSave)];
            cursor.one_of("`vote` or `save`", &points)
        }
        _ => parse_crash_point_before(cursor),
    }
}

/// Parses the rest of `before save`, `before fsync` or `before send [TYPE]`.
fn parse_crash_point_before(cursor: &mut Cursor<'_>) -> Result<Point, Diagnostic> {
    let points = [
        ("save", Point::BeforeSave),
        ("fsync", Point::BeforeFsync),
        ("send", Point::BeforeSend(None)),
    ];
    let point = cursor.one_of("`save`, `fsync` or `send`", &points)?;
    if matches!(point, Point::BeforeSend(_)) && cursor.peek().is_some() {
        return Ok(Point::BeforeSend(Some(message(cursor)?)));
    }
    Ok(point)
}

/// Parses `slow disk NODE… 200ms`.
pub(super) fn parse_slow_disk(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    cursor.keyword("disk")?;
    let nodes = match cursor.take_all_nodes() {
        Some(all) => all,
        None => nodes_before_duration(cursor)?,
    };

    let latency = value_after_nodes(cursor, FSYNC_TIME, |text| {
        units::duration(text).map_err(|error| error.for_latency(text))
    })?;
    Ok(fault_per_node(&nodes, |node| Fault::SlowDisk(node, latency)))
}

fn nodes_before_duration(cursor: &mut Cursor<'_>) -> Result<Vec<NodeNo>, Diagnostic> {
    let mut nodes = Vec::new();
    while nodes.is_empty() || !is_at_duration(cursor) {
        nodes.extend(cursor.node_or_group()?.into_iter().map(|(node, _)| node));
        if cursor.peek().is_none() {
            return Err(cursor.missing_word_error(FSYNC_TIME));
        }
    }
    Ok(nodes)
}

/// Returns true if the next word is a duration, or a trailing number with no unit.
fn is_at_duration(cursor: &Cursor<'_>) -> bool {
    let Some(Word { text, .. }) = cursor.peek() else { return false };
    let has_unit = text.starts_with(|c: char| c.is_ascii_digit()) && text.ends_with('s');
    has_unit || number_at_end(cursor) == Some(text)
}

/// Parses `lose nodes.conf NODE…` or `lose disk NODE…`.
pub(super) fn parse_lose(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let whole =
        cursor.one_of("`nodes.conf` or `disk`", &[("nodes.conf", false), ("disk", true)])?;
    let nodes = cursor.nodes(&[])?;
    Ok(fault_per_node(&nodes, if whole { Fault::LoseDisk } else { Fault::LoseConfig }))
}

/// Parses `tear nodes.conf NODE…`.
pub(super) fn parse_tear(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    cursor.keyword("nodes.conf")?;
    Ok(fault_per_node(&cursor.nodes(&[])?, Fault::TearConfig))
}

/// Parses `move NODE to 10.0.0.9` or `move NODE to 10.0.0.9:7005`.
pub(super) fn parse_move(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let node = cursor.node()?;
    cursor.keyword("to")?;
    let to = address_of(cursor, node)?;
    Ok(Step::Faults(vec![Fault::Move(node, to)]))
}

/// Parses `upgrade NODE… to valkey-9.1`.
pub(super) fn parse_upgrade(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let nodes = cursor.nodes(&["to"])?;
    cursor.keyword("to")?;
    let word = cursor.take("a version")?;
    let resolved =
        Version::resolve(&word.text).map_err(|error| unknown_version(&error, word.span.clone()))?;
    cursor.add_note(resolved.note);
    Ok(Step::Upgrade(nodes, resolved.version))
}

/// Parses a node's new address. If the port is omitted, the node keeps its current port.
pub(super) fn address_of(cursor: &mut Cursor<'_>, node: NodeNo) -> Result<SocketAddr, Diagnostic> {
    let own_port = cursor.roster().address(node).port();
    cursor.value("an address such as `10.0.0.9`", |text| address(text, own_port))
}

fn address(text: &str, port: u16) -> Result<SocketAddr, InvalidValue> {
    /// The highest port that leaves room for the bus port, which is 10000 higher (§1.1).
    const PORT_MAX: u16 = u16::MAX - 10_000;
    let (ip, port) = match text.parse::<SocketAddr>() {
        Ok(address) => (units::address(&address.ip().to_string())?, address.port()),
        Err(_) => (units::address(text)?, port),
    };
    if (1..=PORT_MAX).contains(&port) {
        return Ok(SocketAddr::new(ip, port));
    }
    Err(InvalidValue { problem: format!("the port must be between 1 and {PORT_MAX}"), hint: None })
}
