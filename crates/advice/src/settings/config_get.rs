//! Parses the output of CONFIG GET in the formats of redis-cli: raw, numbered, RESP3 and JSON.

use serde_json::Value;

use crate::settings::{Converted, PER_NODE, SettingsAccount, SettingsError};
use sim_engine::codec::split_args;
use sim_node::config::{self, Support};
use sim_scenario::listing::Origin;
use sim_scenario::units::plural;

type Pairs = Vec<(String, String)>;
/// A line with its 1-based number.
type Line<'t> = (usize, &'t str);

/// Messages from redis-cli and kubectl that may precede the reply.
const MESSAGES: [&str; 3] = ["Warning: ", "Defaulted container", "(empty "];
/// The beginnings of the errors that redis-cli and kubectl print instead of a reply.
const ERRORS: [&str; 7] = [
    "(error) ",
    "ERR ",
    "NOAUTH ",
    "NOPERM ",
    "AUTH failed",
    "Could not connect ",
    "Error from server",
];

pub(super) fn convert(text: &str) -> Result<Option<Converted>, SettingsError> {
    let is_command = |line: &str| {
        !line.starts_with("# ") && line.to_ascii_lowercase().contains("config get ")
            || line.starts_with("# ") && line.contains("-cli ")
    };
    let lines = (1..).zip(text.lines().map(str::trim));
    let lines: Vec<Line<'_>> = lines
        .filter(|(_, line)| !is_command(line) && !MESSAGES.iter().any(|it| line.starts_with(it)))
        .collect();
    if let Some((number, _)) =
        lines.iter().find(|(_, line)| ERRORS.iter().any(|it| line.starts_with(it)))
    {
        return Err(SettingsError::ErrorReply(*number));
    }

    let mut content = lines.iter().map(|(_, line)| *line).filter(|line| !is_blank(line));
    let first =
        content.find(|line| !matches!(*line, "{}" | "[]" | "null")).ok_or(SettingsError::Empty)?;
    let has = |name: &str| lines.iter().any(|(_, line)| line.split(' ').next() == Some(name));
    let pairs = if first.starts_with("{\"") || first.starts_with("[\"") {
        json(&lines)?
    } else if unnumbered(first).is_some() {
        numbered(&lines)?
    } else if is_known(first) && content.next().is_none_or(|line| !is_directive_line(line)) {
        raw(&lines)?
    } else if has("slave-read-only") && has("replica-read-only") {
        // With RESP3, each line is `name value` as in redis.conf, but only CONFIG GET lists aliases.
        let lines = lines.iter().filter(|(_, line)| !is_blank(line));
        let pairs = lines.map(|(_, line)| line.split_once(' ').unwrap_or((line, "")));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    } else {
        return Ok(None);
    };
    Ok(Some(to_conf(&pairs)))
}

fn is_blank(line: &str) -> bool {
    line.is_empty() || line.starts_with('#')
}

/// Matches a directive of any version. A redis.conf never has a name on a line of its own.
fn is_known(line: &str) -> bool {
    config::find(line).is_some() || config::later(line).is_some()
}

fn is_directive_line(line: &str) -> bool {
    line.split_once(' ').is_some_and(|(name, _)| is_known(name))
}

fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

/// Parses names and values on alternate lines. An empty value is a blank line.
fn raw(lines: &[Line<'_>]) -> Result<Pairs, SettingsError> {
    let (mut pairs, mut lines) = (Vec::new(), lines.iter());
    while let Some(&(number, name)) = lines.find(|(_, line)| !is_blank(line)) {
        if !is_name(name) {
            return Err(SettingsError::NoName(number));
        }
        // A final empty value is easily lost when the output is copied.
        let value = lines.next().map_or("", |(_, value)| value);
        // If blank lines were removed, the next name is in the place of an empty value.
        if value.contains('-') && is_known(value) {
            return Err(SettingsError::Truncated(number));
        }
        pairs.push((name.to_owned(), value.to_owned()));
    }
    Ok(pairs)
}

/// Returns the text after `12) ` or `12# `.
fn unnumbered(line: &str) -> Option<&str> {
    let (number, text) = line.split_once(' ')?;
    number.strip_suffix([')', '#'])?.parse::<u32>().ok().map(|_| text)
}

/// Parses `1) "name"` and `2) "value"`, or `1# "name" => "value"`.
fn numbered(lines: &[Line<'_>]) -> Result<Pairs, SettingsError> {
    let mut words = Vec::new();
    for &(number, line) in lines.iter().filter(|(_, line)| !is_blank(line) && !line.ends_with('>'))
    {
        let text = unnumbered(line).ok_or(SettingsError::NoName(number))?;
        let parts = split_args(text.as_bytes()).ok_or(SettingsError::Truncated(number))?;
        let parts = parts.iter().map(|word| String::from_utf8_lossy(word).into_owned());
        words.extend(parts.filter(|word| word != "=>").map(|word| (number, word)));
    }
    pair_up(&words)
}

fn json(lines: &[Line<'_>]) -> Result<Pairs, SettingsError> {
    let text: String = lines.iter().map(|(_, line)| *line).filter(|it| !is_blank(it)).collect();
    let text_of = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let words: Vec<String> = match serde_json::from_str(&text) {
        Ok(Value::Object(map)) => map.into_iter().flat_map(|(k, v)| [k, text_of(v)]).collect(),
        Ok(Value::Array(values)) => values.into_iter().map(text_of).collect(),
        Ok(_) => Vec::new(),
        Err(error) => return Err(SettingsError::Json(error.to_string())),
    };
    pair_up(&words.into_iter().map(|word| (1, word)).collect::<Vec<_>>())
}

fn pair_up(words: &[(usize, String)]) -> Result<Pairs, SettingsError> {
    let pair = |pair: &[(usize, String)]| match pair {
        [(_, name), (_, value)] if is_name(name) => Ok((name.clone(), value.clone())),
        [(number, _), _] => Err(SettingsError::NoName(*number)),
        _ => Err(SettingsError::Truncated(pair[0].0)),
    };
    words.chunks(2).map(pair).collect()
}

/// Writes the directives that can affect a cluster. The server has already validated all names, so
/// an unknown one is not a typo.
fn to_conf(pairs: &Pairs) -> Converted {
    let (mut conf, mut used) = (String::new(), 0);
    let mut account = SettingsAccount::default();
    for (name, value) in pairs.iter().filter(|(name, _)| !PER_NODE.contains(&name.as_str())) {
        let support =
            config::find(name).map(|it| it.support).or(config::later(name).map(|it| it.support));
        if support.is_none() && !name.starts_with("tls-") {
            account.not_understood.insert(name.clone());
        }
        let is_set = !value.is_empty() && matches!(support, Some(Support::Ignored(_)));
        if is_set || support == Some(Support::Modelled) {
            used += usize::from(support == Some(Support::Modelled));
            let is_plain = !value.is_empty() && !value.contains(['"', '\'', '\\', '\n']);
            let value = if is_plain { value.clone() } else { format!("{value:?}") };
            conf.push_str(&format!("{name} {value}\n"));
        }
    }
    let names: Vec<&str> = pairs.iter().map(|(name, _)| name.as_str()).collect();
    let mut note = format!("read {} from CONFIG GET output", plural(pairs.len(), "setting"));
    if used < pairs.len() {
        let ignored = pairs.len() - used;
        note.push_str(&format!(", and ignored {ignored} as not modelled or specific to one node"));
    }
    Converted {
        conf,
        origin: Origin::of_conf(&names.join("\n")),
        notes: vec![note],
        account,
        ..Converted::default()
    }
}
