//! Declares a node when the user starts or configures a server that the scenario does not have.

use toml_edit::{ArrayOfTables, DocumentMut, Item, Table, Value};

use sim_scenario::plan::Plan;

/// Returns the port in a step such as `redis-server 7003/redis.conf`, unless a node has it.
pub(super) fn undeclared_port(step: &str, plan: &Plan) -> Option<u16> {
    let words = Vec::from_iter(step.split_whitespace().skip_while(|&word| word == "$"));
    let port = match words[..] {
        ["start", port] => port,
        ["redis-server" | "vi", path] => path.strip_suffix("/redis.conf")?.rsplit('/').next()?,
        _ => return None,
    };
    let port = port.parse().ok()?;
    plan.roster.addresses().all(|address| address.port() != port).then_some(port)
}

/// Adds a `[[node]]`. It comes last, so that the other nodes keep their numbers and random streams.
pub(super) fn declare(document: &mut DocumentMut, port: u16) {
    let mut node = Table::new();
    node["port"] = toml_edit::value(i64::from(port));
    match document.entry("node").or_insert(Item::ArrayOfTables(ArrayOfTables::new())) {
        Item::ArrayOfTables(nodes) => nodes.push(node),
        Item::Value(Value::Array(nodes)) => nodes.push(node.into_inline_table()),
        _ => unreachable!("a valid scenario has an array of nodes"),
    }
}
