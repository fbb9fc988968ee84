//! Embeds the files that a base scenario refers to, so that its test cases run anywhere.

use crate::trial;
use sim_scenario::file::{Directive, Directives, ScenarioFile};
use sim_scenario::located::Located;
use sim_scenario::{FileSource, draft, listing};

/// Replaces the names of a listing and a redis.conf in `file` with their contents. Only the nodes
/// and the modelled directives are embedded, so passwords do not end up in findings.
///
/// Returns `None` if a file is missing or invalid.
#[must_use]
pub fn embed_files(mut file: ScenarioFile, files: &dyn FileSource) -> Option<ScenarioFile> {
    let nodes = file.cluster.as_mut().and_then(|cluster| cluster.value.nodes.as_mut());
    if let Some(nodes) = nodes.filter(|nodes| !listing::is_text(&nodes.value)) {
        let cluster = draft::cluster(&nodes.value, &files.read(&nodes.value).ok()?).ok()?;
        nodes.value = cluster.to_string();
    }
    let conf_only = ScenarioFile {
        redis_conf: file.redis_conf.clone(),
        config: Directives::default(),
        cluster: file.cluster.clone(),
        script: Located::new(["wait 1s".to_owned()].into_iter().collect()),
        node: file.node.clone(),
        ..ScenarioFile::default()
    };
    if file.redis_conf.is_none() || trial::load_nodes(&conf_only).is_some() {
        return Some(file);
    }
    let plan = sim_scenario::load_from("", trial::text(&conf_only).as_bytes(), &[], files).ok()?;
    // The directives of the `[[node]]` tables come last.
    let own: usize = file.node.iter().map(|node| node.value.config.0.len()).sum();
    let shared = &plan.directives[..plan.directives.len() - own];
    // A single line would be taken for a file name.
    let lines = std::iter::once("# The modelled directives of the original file.\n".to_owned());
    let text: String = lines.chain(shared.iter().map(conf_line)).collect();
    file.redis_conf = (!shared.is_empty()).then(|| Located::new(text));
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
