//! The `nodes.conf` file format and its parser (§12).
//!
//! Parsing is independent of any node. The `persist` module applies the resulting [`NodesConf`].

use std::fmt::Write as _;
use std::str::FromStr;
use std::sync::Arc;

use crate::effect::end::CrashCause;
use crate::wire::flags::Flags;
use crate::wire::packet::Epoch;
pub(crate) use sim_core::text::FileText;
use sim_core::text::format_with;
use sim_core::{Endpoint, Millis, NodeId, SLOTS, Slot, SlotSet};

/// A parsed `nodes.conf`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct NodesConf {
    /// One entry per node line, in file order.
    pub(crate) entries: Vec<NodesConfEntry>,
    pub(crate) current_epoch: Epoch,
    pub(crate) last_vote_epoch: Epoch,
    /// The names of unrecognised `vars` entries.
    pub(crate) unknown_vars: Vec<String>,
}

/// One node's line in `nodes.conf`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodesConfEntry {
    pub id: NodeId,
    pub(crate) endpoint: Endpoint,
    pub flags: Flags,
    pub master: Option<NodeId>,
    /// The `shard-id` auxiliary field, which Redis 7.2 added.
    pub(crate) shard_id: Option<NodeId>,
    /// True if a ping was pending when the file was saved.
    pub(crate) ping_pending: bool,
    /// True if a PONG had been received from the node when the file was saved.
    pub(crate) has_pong: bool,
    pub(crate) config_epoch: Epoch,
    pub(crate) slots: Arc<SlotSet>,
    /// Migrating slots and their target nodes.
    pub(crate) migrating: Vec<(Slot, NodeId)>,
    /// Importing slots and their source nodes.
    pub(crate) importing: Vec<(Slot, NodeId)>,
}

/// An error that occurs while loading `nodes.conf` (§12.3).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NodesConfError {
    /// The file is malformed.
    #[error("Unrecoverable error: corrupted cluster config file.")]
    Corrupted,
    /// The real server crashes while loading this file.
    #[error("{0}")]
    Crash(CrashCause),
}

impl NodesConfEntry {
    /// Creates an entry for a member of a pre-formed cluster. For a replica, `config_epoch` is its
    /// master's epoch.
    #[must_use]
    pub fn for_member(
        id: NodeId,
        endpoint: Endpoint,
        master: Option<NodeId>,
        config_epoch: Epoch,
        slots: Arc<SlotSet>,
    ) -> NodesConfEntry {
        NodesConfEntry {
            id,
            endpoint,
            flags: if master.is_some() { Flags::REPLICA } else { Flags::MASTER },
            master,
            shard_id: None,
            ping_pending: false,
            has_pong: true,
            config_epoch,
            slots,
            migrating: Vec::new(),
            importing: Vec::new(),
        }
    }

    /// Formats the entry as a line of `nodes.conf` (§12.1). The node is shown as connected, with
    /// `written` as the time of its last pong. Migrating and importing slots are omitted.
    #[must_use]
    pub(crate) fn line(&self, is_myself: bool, written: Millis) -> String {
        let flags = if is_myself { self.flags | Flags::MYSELF } else { self.flags };
        format_with(|out| {
            write!(out, "{} ", self.id)?;
            if let Some(ip) = self.endpoint.ip {
                write!(out, "{ip}")?;
            }
            write!(out, ":{}@{}", self.endpoint.port, self.endpoint.cport)?;
            if let Some(shard_id) = self.shard_id {
                write!(out, ",,tls-port=0,shard-id={shard_id}")?;
            }

            out.push(' ');
            flags.write_to(out)?;
            match self.master {
                Some(master) => write!(out, " {master}")?,
                None => out.push_str(" -"),
            }
            write!(out, " 0 {} {} connected", written.0, self.config_epoch)?;

            for (first, last) in self.slots.runs() {
                write!(out, " {}", first.number())?;
                if last != first {
                    write!(out, "-{}", last.number())?;
                }
            }
            out.push('\n');
            Ok(())
        })
    }

    /// Parses one node line. `seen_myself` is true if an earlier line had the `myself` flag.
    fn parse(line: &str, seen_myself: bool) -> Result<NodesConfEntry, NodesConfError> {
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        let [id, address, flags, master, ping, pong, epoch, _link_state, slot_words @ ..] =
            &words[..]
        else {
            return Err(NodesConfError::Corrupted);
        };

        // The endpoint may be followed by a hostname and auxiliary fields.
        let mut address_fields = address.split(',');
        let endpoint = parse_endpoint(address_fields.next().unwrap_or_default())?;
        let shard_id = address_fields.find_map(|field| field.strip_prefix("shard-id="));

        let mut entry = NodesConfEntry {
            id: parse_word(id)?,
            endpoint,
            shard_id: shard_id.map(parse_word).transpose()?,
            flags: parse_flags(flags, seen_myself)?,
            master: if master.starts_with('-') { None } else { Some(parse_word(master)?) },
            ping_pending: leading_number(ping) != 0,
            has_pong: leading_number(pong) != 0,
            config_epoch: Epoch(leading_number(epoch)),
            slots: Arc::default(),
            migrating: Vec::new(),
            importing: Vec::new(),
        };

        let mut slots = SlotSet::default();
        for word in slot_words {
            if let Some(open_slot) = word.strip_prefix('[') {
                entry.parse_open_slot(open_slot)?;
            } else {
                let (first, last) = word.split_once('-').unwrap_or((word, word));
                slots.insert_run(parse_slot(first)?, parse_slot(last)?);
            }
        }
        entry.slots = Arc::new(slots);
        Ok(entry)
    }

    /// Parses `<slot>->-<target>]` or `<slot>-<-<source>]`, which follows an opening bracket.
    fn parse_open_slot(&mut self, word: &str) -> Result<(), NodesConfError> {
        let Some((number, arrow_and_id)) = word.split_once('-') else {
            return Err(NodesConfError::Crash(CrashCause::Assertion("p != NULL", "cluster.c:258")));
        };
        let slot = parse_slot(number)?;

        // The 40 digits of the ID follow the two remaining characters of the arrow.
        let node = parse_word(arrow_and_id.get(2..42).ok_or(NodesConfError::Corrupted)?)?;
        if arrow_and_id.starts_with('>') {
            self.migrating.push((slot, node));
        } else {
            self.importing.push((slot, node));
        }
        Ok(())
    }
}

impl NodesConf {
    /// Parses a `nodes.conf` (§12.3).
    ///
    /// # Errors
    /// Returns an error for the first line that Redis would reject or crash on.
    pub(crate) fn parse(text: &str) -> Result<NodesConf, NodesConfError> {
        let mut conf = NodesConf::default();
        for line in text.lines().filter(|line| !line.is_empty()) {
            match line.split_ascii_whitespace().next() {
                None => return Err(NodesConfError::Corrupted),
                Some(word) if word.eq_ignore_ascii_case("vars") => conf.parse_vars(line)?,
                Some(_) => {
                    let seen_myself =
                        conf.entries.iter().any(|entry| entry.flags.any(Flags::MYSELF));
                    conf.entries.push(NodesConfEntry::parse(line, seen_myself)?);
                }
            }
        }
        Ok(conf)
    }

    fn parse_vars(&mut self, line: &str) -> Result<(), NodesConfError> {
        let words: Vec<&str> = line.split_ascii_whitespace().skip(1).collect();
        for pair in words.chunks(2) {
            let [name, value] = pair else { return Err(NodesConfError::Corrupted) };
            if name.eq_ignore_ascii_case("currentEpoch") {
                self.current_epoch = Epoch(leading_number(value));
            } else if name.eq_ignore_ascii_case("lastVoteEpoch") {
                self.last_vote_epoch = Epoch(leading_number(value));
            } else {
                self.unknown_vars.push((*name).to_owned());
            }
        }
        Ok(())
    }
}

fn parse_word<T: FromStr>(word: &str) -> Result<T, NodesConfError> {
    word.parse().map_err(|_| NodesConfError::Corrupted)
}

/// Parses `<ip>:<port>[@<cport>]`. The IP may be empty or contain colons.
fn parse_endpoint(word: &str) -> Result<Endpoint, NodesConfError> {
    let (ip, ports) = word.rsplit_once(':').ok_or(NodesConfError::Corrupted)?;
    let ip = if ip.is_empty() { None } else { Some(parse_word(ip)?) };
    let (port, cport) = match ports.split_once('@') {
        Some((port, cport)) => (leading_number(port), leading_number(cport)),
        None => {
            let port = leading_number(ports);
            (port, port.saturating_add(u64::from(Endpoint::BUS_PORT_OFFSET)))
        }
    };
    Ok(Endpoint { ip, port: port as u16, cport: cport as u16, pport: 0 })
}

fn parse_flags(word: &str, seen_myself: bool) -> Result<Flags, NodesConfError> {
    let mut flags = Flags::NONE;
    for name in word.split(',') {
        let known = Flags::NAMES.iter().find(|(_, known)| known.eq_ignore_ascii_case(name));
        match known {
            Some((Flags::MYSELF, _)) if seen_myself || flags.any(Flags::MYSELF) => {
                let condition = "server.cluster->myself == NULL";
                return Err(NodesConfError::Crash(CrashCause::Assertion(
                    condition,
                    "cluster.c:202",
                )));
            }
            Some((flag, _)) => flags.set(*flag),
            None if name.eq_ignore_ascii_case("noflags") => {}
            None => {
                let message = "Unknown flag in redis cluster config file";
                return Err(NodesConfError::Crash(CrashCause::Panic(
                    message.into(),
                    "cluster.c:223",
                )));
            }
        }
    }
    Ok(flags)
}

fn parse_slot(word: &str) -> Result<Slot, NodesConfError> {
    let number = leading_number(word);
    let slot = u16::try_from(number).ok().filter(|number| *number < SLOTS).and_then(Slot::new);
    slot.ok_or(NodesConfError::Corrupted)
}

/// Parses the leading digits of `word`, or returns 0 if there are none, like `atoi`.
fn leading_number(word: &str) -> u64 {
    let digits = word.bytes().take_while(u8::is_ascii_digit);
    digits.fold(0, |number: u64, digit| {
        number.saturating_mul(10).saturating_add(u64::from(digit - b'0'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const ID: &str = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba";
    const OTHER: &str = "ef04033f13d83f3fa3c20c32ac959ba8f098c85c";

    fn entry(rest: &str) -> Result<NodesConfEntry, NodesConfError> {
        NodesConf::parse(&format!("{ID} {rest}\n")).map(|conf| conf.entries[0].clone())
    }

    #[test]
    fn a_real_file_is_read_12_1() {
        let text = include_str!("nodes_conf/recorded.conf");
        let conf = NodesConf::parse(text).unwrap();
        assert_eq!((conf.current_epoch, conf.last_vote_epoch), (Epoch(5), Epoch(0)));
        let slots: u32 = conf.entries.iter().map(|entry| u32::from(entry.slots.len())).sum();
        assert_eq!((conf.entries.len(), slots), (3, 16_384));
        let me = &conf.entries[1];
        assert_eq!(me.flags, Flags::MYSELF | Flags::MASTER);
        assert_eq!((me.endpoint.port, me.endpoint.cport), (22_000, 32_000));
        assert_eq!((me.config_epoch, me.ping_pending, me.has_pong), (Epoch(5), false, true));
    }

    #[test]
    fn line_round_trips_12_1() {
        let line = format!("127.0.0.1:7000@17000 myself,slave {OTHER} 0 9 3 connected 5 7-9");
        let member = entry(&line).unwrap();
        assert_eq!(member.line(true, Millis(9)), format!("{ID} {line}\n"));
    }

    #[test]
    fn bus_port_defaults_to_port_plus_10000_12_3_3() {
        let read = entry("127.0.0.1:7000 master - 0 0 1 connected").unwrap();
        assert_eq!((read.endpoint.port, read.endpoint.cport), (7_000, 17_000));
        let read = entry("::1:7000@1 master - 0 0 1 connected").unwrap();
        assert_eq!(read.endpoint.ip, "::1".parse().ok(), "the port should follow the last colon");
    }

    #[test]
    fn slots_are_single_runs_or_open_12_3_8() {
        let line =
            format!(":0@0 myself,master - 0 0 1 connected 5 7-9 [93->-{OTHER}] [77-<-{OTHER}]");
        let read = entry(&line).unwrap();
        let numbers: Vec<u16> = read.slots.iter().map(Slot::number).collect();
        assert_eq!(numbers, [5, 7, 8, 9]);
        let other = OTHER.parse().unwrap();
        assert_eq!(read.migrating, [(Slot::new(93).unwrap(), other)]);
        assert_eq!(read.importing, [(Slot::new(77).unwrap(), other)]);
    }

    #[test]
    fn blank_lines_are_skipped_12_3_2() {
        let text = format!("\n\n{ID} :0@0 myself,master - 0 0 0 connected\n\n");
        assert_eq!(NodesConf::parse(&text).unwrap().entries.len(), 1);
    }

    #[test]
    fn malformed_lines_are_rejected_12_3_9() {
        for line in [
            "",
            ":0@0 master - 0 0 0",
            "7000 master - 0 0 0 connected",
            ":0@0 master 9f87 0 0 0 connected",
            ":0@0 master - 0 0 0 connected 16384",
            ":0@0 master - 0 0 0 connected [1->-short]",
        ] {
            assert_eq!(entry(line).err(), Some(NodesConfError::Corrupted), "{line}");
        }
        assert!(entry(":0@0 NoFlags - 0 0 0 connected").is_ok());
        assert!(entry(":99999999999999999999 master - 0 0 0 connected").is_ok());
    }

    #[test]
    fn invalid_flags_and_slots_crash_the_server_12_3_4() {
        for (line, location) in [
            (":0@0 boss - 0 0 0 connected", "cluster.c:223"),
            (":0@0 myself,myself - 0 0 0 connected", "cluster.c:202"),
            (":0@0 master - 0 0 0 connected [5]", "cluster.c:258"),
        ] {
            let Some(NodesConfError::Crash(fault)) = entry(line).err() else { panic!("{line}") };
            assert!(fault.to_string().contains(location), "{line}: {fault}");
        }
        let own_line = format!("{ID} :0@0 myself,master - 0 0 0 connected\n");
        let twice = NodesConf::parse(&own_line.repeat(2)).err();
        assert!(
            matches!(twice, Some(NodesConfError::Crash(CrashCause::Assertion(..)))),
            "{twice:?}"
        );
    }

    proptest! {
        #[test]
        fn parser_never_panics(text in "(\\PC{0,40}\n|[0-9a-f]{40} :0@0 master - 0 0 0 x [\\[\\]<>0-9a-f -]{0,60}\n){0,4}") {
            let _ = NodesConf::parse(&text);
        }
    }
}
