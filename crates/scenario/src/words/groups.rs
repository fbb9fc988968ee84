//! Words that name several nodes: one after another, or all that are in a zone or on a host.

use crate::diagnostic::{Diagnostic, Topic};
use crate::roster::{GroupKind, Roster};
use crate::source::Bytes;
use crate::suggest;
use crate::words::{Cursor, Word, node};
use sim_engine::network::NodeNo;

impl Cursor<'_> {
    /// Takes words that name nodes up to the end of the line or to one of `stops`.
    ///
    /// # Errors
    /// If there is none, one names no node, or one is named twice.
    pub fn nodes(&mut self, stops: &[&str]) -> Result<Vec<NodeNo>, Diagnostic> {
        let mut nodes = self.node_or_group()?;
        while self.peek().is_some_and(|word| !stops.contains(&word.text.as_str())) {
            self.take_if("and");
            let more = self.node_or_group()?;
            self.refuse_twice(&nodes, &more)?;
            nodes.extend(more);
        }
        Ok(nodes.into_iter().map(|(node, _)| node).collect())
    }

    /// Takes a word that names nodes (`7000`, `7000,7001`), or `zone NAME` or `host NAME`, which stand for all nodes that are
    /// there. Each node comes with the place of the word.
    ///
    /// # Errors
    /// If they name nothing.
    pub fn node_or_group(&mut self) -> Result<Vec<(NodeNo, Bytes)>, Diagnostic> {
        let kind = GroupKind::ALL.iter().find(|(word, _)| self.take_if(word).is_some());
        let Some(&(_, kind)) = kind else {
            return self.comma_separated();
        };
        let word = self.take(&format!("the name of a {}", kind.word()))?;
        let mut nodes = Vec::new();
        for name in split_at_commas(word) {
            let group = self.roster.group(kind, &name.text);
            if group.is_empty() {
                return Err(no_group(kind, &name, self.roster));
            }
            let group: Vec<_> = group.iter().map(|&node| (node, name.span.clone())).collect();
            self.refuse_twice(&nodes, &group)?;
            nodes.extend(group);
        }
        self.take_if(",");
        Ok(nodes)
    }

    fn comma_separated(&mut self) -> Result<Vec<(NodeNo, Bytes)>, Diagnostic> {
        let word = self.take("a node, called by its port")?;
        let mut nodes = Vec::new();
        for name in split_at_commas(word) {
            let named = (node(&name, self.roster)?, name.span);
            self.refuse_twice(&nodes, std::slice::from_ref(&named))?;
            nodes.push(named);
        }
        self.take_if(",");
        Ok(nodes)
    }

    /// Takes one or more nodes, up to the first word that names none.
    ///
    /// # Errors
    /// If the first word names no node, or a list with commas has an unknown node.
    pub fn node_list(&mut self) -> Result<Vec<NodeNo>, Diagnostic> {
        let mut nodes = self.node_or_group()?;
        loop {
            let mut next = self.clone();
            next.take_if("and");
            // In `7000 7001 = x`, the second word is a key.
            let is_key = next.ahead().get(1).is_some_and(|word| word.text == "=");
            if is_key || !next.peek().is_some_and(|word| self.begins_with_node(word)) {
                return Ok(nodes.into_iter().map(|(node, _)| node).collect());
            }
            nodes.extend(next.comma_separated()?);
            *self = next;
        }
    }

    /// Returns true if a word names a node, or is a list that begins with one.
    #[must_use]
    pub fn begins_with_node(&self, word: &Word) -> bool {
        let first = word.text.split(',').find(|name| !name.is_empty());
        first.is_some_and(|name| self.roster.find(name).is_ok())
    }

    /// Complains if nodes are named that were named before. Whether examples are the same says nothing.
    ///
    /// # Errors
    /// With the first of them.
    pub fn refuse_twice(
        &self,
        before: &[(NodeNo, Bytes)],
        now: &[(NodeNo, Bytes)],
    ) -> Result<(), Diagnostic> {
        for (node, again) in now.iter().filter(|_| !self.is_example()) {
            if let Some((_, first)) = before.iter().find(|(other, _)| other == node) {
                let message = format!("node {} is named twice", self.roster.name(*node));
                return Err(Diagnostic::new(message, again.clone(), "again here")
                    .see(first.clone(), "first here"));
            }
        }
        Ok(())
    }
}

/// Splits `7000,7001,` into its names. A word without any name is returned whole, for the error message.
fn split_at_commas(word: &Word) -> Vec<Word> {
    let is_verbatim = word.span.len() == word.text.len();
    let mut names = Vec::new();
    let mut start = word.span.start;
    for name in word.text.split(',') {
        let span = if is_verbatim { start..start + name.len() } else { word.span.clone() };
        start += name.len() + 1;
        if !name.is_empty() {
            names.push(Word { text: name.to_owned(), span, meant: Vec::new(), ..*word });
        }
    }
    if names.is_empty() { vec![word.clone()] } else { names }
}

fn no_group(kind: GroupKind, word: &Word, roster: &Roster) -> Diagnostic {
    let what = kind.word();
    let message = format!("unknown {what} `{}`", word.text);
    let hint = suggest::hint(&word.text, roster.group_names(kind))
        .unwrap_or_else(|| format!("say where nodes are: `{what} = \"…\"` in their `[[node]]`"));
    Diagnostic::new(message, word.span.clone(), format!("no node is in a {what} of this name"))
        .hint(hint)
        .about(Topic::UnknownNode)
}
