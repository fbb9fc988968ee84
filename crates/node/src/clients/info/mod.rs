//! The INFO command.
//!
//! Values that are not simulated, such as memory and CPU usage, are reported as plausible constants
//! so that monitoring tools can parse them.

mod fields;
mod memory;
mod sections;

pub(crate) use sections::{BUILTIN_MODULE, BuiltinModule};

use std::fmt;

use crate::Node;
use crate::effect::Ctx;
use crate::wire::info::InfoText;
use sim_core::Since;

type InfoWriter = fn(&mut InfoText, &Node, &Ctx<'_>) -> fmt::Result;

struct Section {
    since: Since,
    title: &'static str,
    write_fields: InfoWriter,
    /// True if INFO without arguments shows the section.
    is_default: bool,
}

impl Section {
    const fn default_section(
        since: Since,
        title: &'static str,
        write_fields: InfoWriter,
    ) -> Section {
        Section { since, title, write_fields, is_default: true }
    }

    const fn optional_section(
        since: Since,
        title: &'static str,
        write_fields: InfoWriter,
    ) -> Section {
        Section { since, title, write_fields, is_default: false }
    }

    fn write(&self, out: &mut InfoText, node: &Node, ctx: &Ctx<'_>) -> fmt::Result {
        let separator = if out.text.is_empty() { "" } else { "\r\n" };
        out.text.extend([separator, "# ", self.title, "\r\n"]);
        (self.write_fields)(out, node, ctx)
    }
}

/// Enough for all sections of a server with few clients.
const USUAL_BYTES: usize = 8 << 10;

const REDIS_6_2: Since = Since::redis(6, 2);

/// The INFO sections, in output order.
const SECTIONS: [Section; 19] = [
    Section::default_section(REDIS_6_2, "Server", fields::server),
    Section::optional_section(Since::valkey(9, 1), "TLS", sections::tls),
    Section::default_section(REDIS_6_2, "Clients", fields::clients),
    Section::default_section(REDIS_6_2, "Memory", memory::memory),
    Section::default_section(REDIS_6_2, "Persistence", fields::persistence),
    Section::default_section(Since::redis(8, 0), "Threads", sections::threads),
    Section::default_section(REDIS_6_2, "Stats", fields::stats),
    Section::default_section(REDIS_6_2, "Replication", fields::replication),
    Section::default_section(REDIS_6_2, "CPU", fields::cpu),
    Section::default_section(Since::redis(8, 6), "Hotkeys", empty_section),
    Section::default_section(REDIS_6_2, "Modules", sections::modules),
    Section::optional_section(REDIS_6_2, "Commandstats", fields::commands),
    Section::default_section(REDIS_6_2, "Errorstats", fields::errors),
    Section::optional_section(Since::redis(7, 0), "Latencystats", sections::latency),
    Section::default_section(REDIS_6_2, "Cluster", fields::cluster),
    Section::optional_section(Since::valkey(9, 1), "Cluster Info", sections::cluster_info),
    Section::optional_section(Since::valkey(9, 1), "Scripting Engines", sections::engines),
    Section::default_section(REDIS_6_2, "Keyspace", fields::keyspace),
    Section::default_section(Since::redis(8, 0), "Keysizes", sections::key_sizes),
];

/// Returns the INFO output for one section, or for `default`, `all` or `everything`.
#[must_use]
pub(crate) fn text(node: &Node, ctx: &Ctx<'_>, section: &str) -> String {
    format_sections(node, ctx, &[section])
}

/// Returns the INFO output for several sections. Since Redis 7.0, INFO accepts more than one
/// section name.
pub(crate) fn format_sections(node: &Node, ctx: &Ctx<'_>, sections: &[&str]) -> String {
    let is_named = |name: &str| sections.iter().any(|section| section.eq_ignore_ascii_case(name));
    let wants_all = is_named("all") || is_named("everything");
    let wants_default = is_named("default");
    let release = node.config.version.release();

    let mut out = InfoText { text: String::with_capacity(USUAL_BYTES), release };
    for section in &SECTIONS {
        let is_wanted = wants_all
            || (wants_default && section.is_default)
            || is_named(section_argument(section.title));
        if is_wanted && section.since.is_in(release) {
            section.write(&mut out, node, ctx).expect("writing to a String cannot fail");
        }
    }
    out.text
}

/// Returns the INFO argument that selects the section with this title.
fn section_argument(title: &'static str) -> &'static str {
    match title {
        "Cluster Info" => "cluster_info",
        "Scripting Engines" => "scriptingengines",
        title => title,
    }
}

fn empty_section(_: &mut InfoText, _: &Node, _: &Ctx<'_>) -> fmt::Result {
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::lab::{Lab, endpoint};
    use sim_core::Reply;

    /// Returns the value of an INFO field.
    fn info(lab: &mut Lab, node: usize, name: &str) -> String {
        let Reply::Bulk(text) = lab.ask(node, "INFO everything") else {
            panic!("expected a bulk string")
        };
        let text = String::from_utf8(text).unwrap();
        let mut values = text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        values.next().unwrap_or_default().to_owned()
    }

    fn calls(executed: u32, rejected: u32, failed: u32) -> String {
        format!(
            "calls={executed},usec=0,usec_per_call=0.00,rejected_calls={rejected},failed_calls={failed}"
        )
    }

    #[test]
    fn commandstats_separate_rejected_from_failed() {
        let mut lab = Lab::formed(3, 0, 2_000);
        lab.run(3_000);
        for words in ["SET {b} v", "GET {b}", "GET {a}", "GET", "LPUSH {b} v", "MULTI", "INCR {b}"]
        {
            lab.ask(0, words);
        }
        lab.ask(0, "EXEC");
        for (name, expected) in [
            ("get", calls(1, 2, 0)),
            ("lpush", calls(1, 0, 1)),
            ("incr", calls(1, 0, 1)),
            ("exec", calls(1, 0, 0)),
            ("multi", calls(1, 0, 0)),
            ("del", String::new()),
        ] {
            assert_eq!(info(&mut lab, 0, &format!("cmdstat_{name}")), expected, "{name}");
        }
        lab.ask(0, "CONFIG RESETSTAT");
        assert_eq!(info(&mut lab, 0, "cmdstat_get"), "");
        assert_eq!(info(&mut lab, 0, "total_connections_received"), "0");
    }

    #[test]
    fn replication_commands_are_counted_0_3_2() {
        let mut lab = Lab::formed(3, 0, 2_000);
        lab.run(3_000);
        lab.act(1, |node, ctx| node.set_master(ctx, endpoint(0)));
        lab.run(1_500);
        assert_eq!(info(&mut lab, 0, "cmdstat_ping"), calls(1, 0, 0), "the handshake");
        assert_eq!(info(&mut lab, 0, "cmdstat_psync"), calls(1, 0, 0));
        assert_eq!(info(&mut lab, 0, "total_connections_received"), "2");
        for node in [0, 1] {
            lab.ask(node, "CONFIG RESETSTAT");
        }
        lab.run(20_000);
        let stats = (info(&mut lab, 0, "cmdstat_replconf"), info(&mut lab, 1, "cmdstat_ping"));
        assert_eq!(stats, (calls(20, 0, 0), calls(2, 0, 0)));
        lab.ask(0, "SET {b} v");
        let now = lab.now.millis();
        assert_eq!(lab.node(1).process.cached_time, now, "set by the master's command");
    }

    #[test]
    fn redirect_lookups_count_as_hits_and_misses_11_3() {
        let mut lab = Lab::formed(3, 0, 2_000);
        lab.run(3_000);
        lab.ask(0, "SET {b} v");
        lab.ask(0, &format!("CLUSTER SETSLOT 3300 MIGRATING {}", crate::lab::id(1)));
        lab.ask(0, "GET {b}x");
        lab.ask(0, "MGET {b}x {b}y");
        assert_eq!(info(&mut lab, 0, "keyspace_misses"), "3");
        lab.ask(0, "GET {b}");
        assert_eq!(info(&mut lab, 0, "keyspace_hits"), "2", "the key is looked up twice");
    }
}
