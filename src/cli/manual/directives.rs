//! Describes a redis.conf directive, from the same tables that the nodes use.

use crate::cli::manual::passages::words;
use crate::cli::markdown::PageBlock;
use sim_node::config::{self, Support};

/// Returns a paragraph on the directive whose name has these words, if there is one.
pub(super) fn describe(query: &str) -> Vec<PageBlock> {
    let Some((name, support)) = find(query) else { return Vec::new() };
    let effect = match support {
        Support::Modelled => "takes effect in the model".to_owned(),
        Support::Irrelevant => "is accepted, but has no effect in the model".to_owned(),
        Support::Ignored(behaviour) => format!("is not modelled: {behaviour}"),
    };
    let text = format!(
        "The redis.conf directive `{name}` {effect}. Set it in `[config]` (`sim man scenario`), or \
         with `--set config.{name}=VALUE`."
    );
    vec![PageBlock::Paragraph(text)]
}

fn find(query: &str) -> Option<(&'static str, Support)> {
    let wanted = words(query);
    let original = config::directives().find(|directive| {
        [Some(directive.name), directive.alias]
            .into_iter()
            .flatten()
            .any(|name| words(name) == wanted)
    });
    if let Some(directive) = original {
        return Some((directive.name, directive.support));
    }
    let later = config::all_newer_directives().find(|directive| words(directive.name) == wanted)?;
    Some((later.name, later.support))
}
