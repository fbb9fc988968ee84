//! Embeds the files that a base scenario refers to, so that its test cases run anywhere.

use crate::trial;
use sim_scenario::{Directive, Directives, FileSource, Located, ScenarioFile, embed_nodes};

/// Replaces the names of a capture and a redis.conf in `file` with their contents. Only the nodes,
/// their state and the modelled directives are embedded. The passwords of the redis.conf become
/// stand-ins, so `file` must come from [`sim_scenario::hide_passwords`].
///
/// Returns `None` if a file is missing or invalid.
#[must_use]
pub fn embed_files(file: ScenarioFile, files: &dyn FileSource) -> Option<ScenarioFile> {
    let file = embed_nodes(file, files)?;
    if file.redis_conf.is_none() {
        return Some(file);
    }
    embed_redis_conf(file, files)
}

/// Replaces the name of a redis.conf with the directives that the simulator models.
fn embed_redis_conf(mut file: ScenarioFile, files: &dyn FileSource) -> Option<ScenarioFile> {
    // Leave out `[config]`, so that the shared directives all come from the redis.conf.
    let conf_only = ScenarioFile {
        redis_conf: file.redis_conf.clone(),
        config: Directives::default(),
        cluster: file.cluster.clone(),
        script: Located::new(["wait 1s".to_owned()].into_iter().collect()),
        node: file.node.clone(),
        ..ScenarioFile::default()
    };
    let loads_without_files = trial::load_nodes(&conf_only).is_some();
    if loads_without_files {
        return Some(file);
    }
    let plan = sim_scenario::load_from("", trial::text(&conf_only).as_bytes(), &[], files).ok()?;

    // The directives of the `[[node]]` tables come last.
    let per_node: usize = file.node.iter().map(|node| node.value.config.0.len()).sum();
    let shared = Directives(plan.directives[..plan.directives.len() - per_node].to_vec());
    if shared.0.is_empty() {
        file.redis_conf = None;
        return Some(file);
    }

    // Start with a comment, because a single line would be taken for a file name.
    let mut text = "# The modelled directives of the original file.\n".to_owned();
    text.extend(shared.0.iter().map(conf_line));
    file.redis_conf = Some(Located::new(text));
    Some(file)
}

fn conf_line(Directive { name, value }: &Directive) -> String {
    let value = &value.value;
    let is_plain = |c: char| c == ' ' || c.is_ascii_graphic() && !"\"'\\".contains(c);
    if !value.is_empty() && value.chars().all(is_plain) {
        return format!("{} {value}\n", name.value);
    }
    format!("{} \"{}\"\n", name.value, value.as_bytes().escape_ascii())
}
