//! Parses node lists, including ranges of ports, `zone NAME` and `host NAME`.

use std::ops::RangeInclusive;

use crate::diagnostic::{Diagnostic, Topic};
use crate::node_directory::{GroupKind, NodeDirectory};
use crate::source::ByteSpan;
use crate::suggest;
use crate::words::{Cursor, Word, node};
use sim_engine::NodeNo;

impl Cursor<'_> {
    /// Consumes `all` if it is the next word, and returns every node.
    pub(crate) fn take_all_nodes(&mut self) -> Option<Vec<NodeNo>> {
        self.take_if("all")?;
        Some(self.roster.all().collect())
    }

    /// Consumes `all`, or nodes up to the end of the line or one of `stops`.
    ///
    /// # Errors
    /// Fails if the list is empty, or has an unknown or duplicate node.
    pub(crate) fn nodes(&mut self, stops: &[&str]) -> Result<Vec<NodeNo>, Diagnostic> {
        if let Some(all) = self.take_all_nodes() {
            return Ok(all);
        }

        let mut nodes = self.node_or_group()?;
        while self.peek().is_some_and(|word| !stops.contains(&word.text.as_str())) {
            self.take_if("and");
            let more = self.node_or_group()?;
            self.reject_duplicates(&nodes, &more)?;
            nodes.extend(more);
        }
        Ok(nodes.into_iter().map(|(node, _)| node).collect())
    }

    /// Consumes `7000`, `7000,7001`, `7000-7009`, `zone NAME` or `host NAME`, and returns each node
    /// with its source span.
    ///
    /// # Errors
    /// Fails if a node, zone or host is unknown.
    pub(crate) fn node_or_group(&mut self) -> Result<Vec<(NodeNo, ByteSpan)>, Diagnostic> {
        let kind = GroupKind::ALL.iter().find(|(word, _)| self.peek_is(word));
        let Some(&(_, kind)) = kind else {
            return self.comma_separated();
        };
        // Consume `zone` or `host`.
        self.next += 1;

        let word = self.take(&format!("a {} name", kind.keyword()))?;
        let mut nodes = Vec::new();
        for name in split_at_commas(word) {
            let group = self.roster.group(kind, &name.text);
            if group.is_empty() {
                return Err(unknown_group_error(kind, &name, self.roster));
            }
            self.add_failure_domain(group);
            let group: Vec<_> = group.iter().map(|&node| (node, name.span.clone())).collect();
            self.reject_duplicates(&nodes, &group)?;
            nodes.extend(group);
        }
        self.take_if(",");
        Ok(nodes)
    }

    fn comma_separated(&mut self) -> Result<Vec<(NodeNo, ByteSpan)>, Diagnostic> {
        let word = self.take("a node, such as `7000`")?;
        let mut nodes = Vec::new();
        for name in split_at_commas(word) {
            let named: Vec<_> = node_or_range(&name, self.roster)?
                .into_iter()
                .map(|node| (node, name.span.clone()))
                .collect();
            self.reject_duplicates(&nodes, &named)?;
            nodes.extend(named);
        }
        self.take_if(",");
        Ok(nodes)
    }

    /// Consumes one or more nodes, stopping at the first word that is not a node.
    ///
    /// # Errors
    /// Fails if the first word is not a node, or a comma-separated list has an unknown node.
    pub(crate) fn node_list(&mut self) -> Result<Vec<NodeNo>, Diagnostic> {
        let mut nodes = self.node_or_group()?;
        loop {
            let mut next = self.clone();
            next.take_if("and");
            // In `7000 7001 = x`, the second word is a key.
            let is_key = next.remaining().get(1).is_some_and(|word| word.text == "=");
            if is_key || !next.peek().is_some_and(|word| self.begins_with_node(word)) {
                return Ok(nodes.into_iter().map(|(node, _)| node).collect());
            }
            nodes.extend(next.comma_separated()?);
            *self = next;
        }
    }

    /// Returns true if `word` is a node or a range, or a comma-separated list that starts with one.
    #[must_use]
    pub(crate) fn begins_with_node(&self, word: &Word) -> bool {
        let first = word.text.split(',').find(|name| !name.is_empty());
        let Some(name) = first else { return false };
        match port_range(name) {
            Some(ports) => [ports.start(), ports.end()]
                .iter()
                .all(|port| self.roster.find(&port.to_string()).is_ok()),
            None => self.roster.find(name).is_ok(),
        }
    }

    /// Checks that `now` and `before` have no nodes in common. The check is skipped for lines with
    /// sample values, since two placeholders may get the same value.
    ///
    /// # Errors
    /// Fails at the first duplicate.
    pub(crate) fn reject_duplicates(
        &self,
        before: &[(NodeNo, ByteSpan)],
        now: &[(NodeNo, ByteSpan)],
    ) -> Result<(), Diagnostic> {
        if self.is_example() {
            return Ok(());
        }

        for (node, again) in now {
            if let Some((_, first)) = before.iter().find(|(other, _)| other == node) {
                let message = format!("node {} is listed twice", self.roster.name(*node));
                return Err(Diagnostic::new(message, again.clone(), "listed again here")
                    .with_secondary(first.clone(), "first listed here"));
            }
        }
        Ok(())
    }
}

/// Parses `7000-7009`.
pub(crate) fn port_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-')?;
    Some(first.parse().ok()?..=last.parse().ok()?)
}

/// Resolves a node, or a range in which every port belongs to one node.
fn node_or_range(word: &Word, directory: &NodeDirectory) -> Result<Vec<NodeNo>, Diagnostic> {
    let Some(ports) = port_range(&word.text) else { return Ok(vec![node(word, directory)?]) };
    if ports.is_empty() {
        let message = format!("empty range `{}`", word.text);
        return Err(Diagnostic::new(message, word.span.clone(), "the lower port comes first"));
    }
    ports.map(|port| node(&Word { text: port.to_string(), ..word.clone() }, directory)).collect()
}

/// Splits a comma-separated list such as `7000,7001,` into names. If the word contains no names, it
/// is returned unchanged so that the error message can quote it.
fn split_at_commas(word: &Word) -> Vec<Word> {
    let is_verbatim = word.span.len() == word.text.len();
    let mut names = Vec::new();
    let mut start = word.span.start;
    for name in word.text.split(',') {
        let span = if is_verbatim { start..start + name.len() } else { word.span.clone() };
        start += name.len() + 1;
        if !name.is_empty() {
            names.push(Word { text: name.to_owned(), span, literal_braces: Vec::new(), ..*word });
        }
    }
    if names.is_empty() { vec![word.clone()] } else { names }
}

fn unknown_group_error(kind: GroupKind, word: &Word, directory: &NodeDirectory) -> Diagnostic {
    let what = kind.keyword();
    let message = format!("unknown {what} `{}`", word.text);
    let hint = suggest::hint(&word.text, directory.group_names(kind))
        .unwrap_or_else(|| format!("set `{what} = \"…\"` in the `[[node]]` tables"));
    Diagnostic::new(message, word.span.clone(), format!("no node belongs to this {what}"))
        .hint(hint)
        .with_topic(Topic::UnknownNode)
}
