//! Describes the keys of a scenario, from the same schema that the loader checks.

use serde_json::Value;

use crate::cli::markdown::PageBlock;

/// The page of each table that `docs/scenario.md` does not describe.
const PAGES: [(&[&str], &str); 6] = [
    (&["data"], "data"),
    (&["script"], "steps"),
    (&["test"], "snapshots"),
    (&["lesson"], "lesson-format"),
    (&["workload"], "workloads"),
    (&["network", "disk", "host", "session"], "environment"),
];

/// Returns a table of the keys with this name or path, such as `formed` or `cluster.formed`.
pub(super) fn describe(query: &str) -> Vec<PageBlock> {
    let schema = sim_scenario::schema();
    let mut keys = Vec::new();
    collect(&schema, &schema, "", &mut keys);

    let mut rows = Vec::new();
    for (path, description) in keys {
        if path == query || path.ends_with(&format!(".{query}")) {
            let meaning = format!("{description} See `sim man {}`.", page_of(&path));
            rows.push(vec![format!("`{path}`"), meaning]);
        }
    }
    if rows.is_empty() {
        return Vec::new();
    }

    let header = vec!["key".to_owned(), "meaning".to_owned()];
    vec![PageBlock::Heading(2, "Scenario keys".to_owned()), PageBlock::Table(header, rows)]
}

/// Adds the path and the description of each key that `schema` allows below `prefix`.
fn collect(root: &Value, schema: &Value, prefix: &str, keys: &mut Vec<(String, String)>) {
    if let Some(target) = schema["$ref"].as_str().and_then(|path| root.pointer(&path[1..])) {
        collect(root, target, prefix, keys);
    }
    for choice in schema["anyOf"].as_array().into_iter().flatten().chain(schema.get("items")) {
        collect(root, choice, prefix, keys);
    }

    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        // A `repeat` table has `steps` again, so the schema is recursive.
        if prefix.ends_with(&format!(".{name}.")) {
            continue;
        }
        let description = property["description"].as_str().unwrap_or_default();
        keys.push((format!("{prefix}{name}"), description.replace('\n', " ")));
        collect(root, property, &format!("{prefix}{name}."), keys);
    }
}

fn page_of(path: &str) -> &'static str {
    let table = path.split('.').next().unwrap_or(path);
    PAGES.iter().find(|(tables, _)| tables.contains(&table)).map_or("scenario", |(_, page)| page)
}
