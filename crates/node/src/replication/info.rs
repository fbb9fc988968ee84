//! The replication section of `INFO`, and the reply to `ROLE` (A.1, A.2).

use crate::Node;
use crate::replication::upstream::MasterLinkState;
use crate::wire::info::{InfoText, VALKEY_8};
use sim_core::resp3::Reply;
use sim_core::text::number::percentage;
use sim_core::{ByRelease, Since};

const REPLICA_LINE_SUFFIX: ByRelease<&str> =
    ByRelease("", &[(Since::redis(8, 6), ",io-thread=0"), (Since::valkey(8, 0), ",type=replica")]);

impl Node {
    /// Returns the `Replication` section of `INFO`, without its heading (A.2).
    pub(crate) fn replication_info(&self) -> String {
        let mut info = InfoText { text: String::new(), release: self.config.version.release() };
        info.add("role", if self.replication.master.is_some() { "slave" } else { "master" });
        self.upstream_info(&mut info);
        self.downstream_info(&mut info);
        self.history_info(&mut info);
        info.text
    }

    /// Adds the fields that only a replica reports.
    fn upstream_info(&self, info: &mut InfoText) {
        let replication = &self.replication;
        let Some(master) = replication.master else { return };
        let is_connected = replication.upstream.is_connected();
        let is_syncing = matches!(replication.upstream, MasterLinkState::Transfer { .. });
        let silence =
            if is_connected { replication.seconds_since_contact(self.unix_now()) } else { -1 };

        info.add("master_host", master.ip_text());
        info.add("master_port", master.port);
        info.add("master_link_status", if is_connected { "up" } else { "down" });
        info.add("master_last_io_seconds_ago", silence);
        info.add("master_sync_in_progress", u8::from(is_syncing));

        // If there is no current or cached master, `INFO` reports an offset of 1, whereas the bus
        // reports 0.
        let has_offset = is_connected || replication.cached_master.is_some();
        info.add("slave_repl_offset", if has_offset { replication.processed_offset() } else { 1 });

        self.transfer_info(info);
        if !is_connected {
            let was_never_up = replication.down_since == 0;
            let down_for = if was_never_up { -1 } else { self.unix_now() - replication.down_since };
            info.add("master_link_down_since_seconds", down_for);
        }

        let is_announced = self.config.get("replica-announced").is_some_and(|value| value == "yes");
        info.add("slave_priority", self.config.replica_priority);
        info.add("slave_read_only", u8::from(self.config.replica_read_only));
        info.add("replica_announced", u8::from(is_announced));
    }

    /// Adds the progress of the RDB transfer from the master, if there is one.
    fn transfer_info(&self, info: &mut InfoText) {
        let MasterLinkState::Transfer { size, bytes_read, last_io, .. } = self.replication.upstream
        else {
            return;
        };
        let total = size.map_or(-1, |bytes| bytes as i64);
        let percent = match size {
            // Redis divides 0 bytes by the unknown size of -1, which gives negative zero.
            None => "-0.00".to_owned(),
            Some(size) => percentage(bytes_read, size),
        };

        info.add("master_sync_total_bytes", total);
        info.add("master_sync_read_bytes", bytes_read);
        info.add("master_sync_left_bytes", total - bytes_read as i64);
        info.add("master_sync_perc", percent);
        info.add("master_sync_last_io_seconds_ago", self.unix_now() - last_io);
    }

    /// Adds the number of connected replicas, and a line for each of them.
    fn downstream_info(&self, info: &mut InfoText) {
        let replication = &self.replication;
        info.add("connected_slaves", replication.replicas.len());
        if self.config.required_replicas() > 0 {
            info.add("min_slaves_good_slaves", replication.good_replicas);
        }

        let suffix = REPLICA_LINE_SUFFIX.get(self.config.version.release());
        for (number, replica) in replication.replicas.iter().enumerate() {
            let fields = format!(
                "ip={},port={},state={},offset={},lag={}{suffix}",
                replica.address(),
                replica.port,
                replica.stage.name(),
                replica.ack_offset,
                replica.lag(self.unix_now()),
            );
            info.add(&format!("slave{number}"), fields);
        }
    }

    fn history_info(&self, info: &mut InfoText) {
        let history = &self.replication.history;
        if VALKEY_8.is_in(info.release) {
            info.add("replicas_waiting_psync", 0);
        }
        info.add("master_failover_state", "no-failover");
        info.add("master_replid", format_args!("{}", history.id));
        info.add("master_replid2", history.replid2_text());
        info.add("master_repl_offset", history.offset);
        info.add("second_repl_offset", history.replid2.map_or(-1, |(_, limit)| limit as i64));

        let backlog = history.backlog.as_ref();
        let first_byte = if backlog.is_some() { history.first_byte() } else { 0 };
        info.add("repl_backlog_active", u8::from(backlog.is_some()));
        info.add("repl_backlog_size", self.config.repl_backlog_size);
        info.add("repl_backlog_first_byte_offset", first_byte);
        info.add("repl_backlog_histlen", backlog.map_or(0, |backlog| backlog.histlen()));
    }

    /// Builds the reply to `ROLE`.
    pub(crate) fn role_reply(&self) -> Reply {
        let Some(master) = self.replication.master else { return self.master_role_reply() };

        let (state, offset) = match self.replication.upstream {
            MasterLinkState::Idle => ("none", -1),
            MasterLinkState::Waiting => ("connect", -1),
            MasterLinkState::Connecting { .. } => ("connecting", -1),
            MasterLinkState::Handshake { .. } => ("handshake", -1),
            MasterLinkState::Transfer { .. } => ("sync", -1),
            MasterLinkState::Connected { position, .. } => ("connected", position.offset as i64),
        };
        Reply::Array(vec![
            Reply::bulk("slave"),
            Reply::bulk(master.ip_text()),
            Reply::Int(i64::from(master.port)),
            Reply::bulk(state),
            Reply::Int(offset),
        ])
    }

    fn master_role_reply(&self) -> Reply {
        let replicas = self.replication.online().map(|replica| {
            Reply::Array(vec![
                Reply::bulk(replica.address()),
                Reply::bulk(replica.port.to_string()),
                Reply::bulk(replica.ack_offset.to_string()),
            ])
        });
        let offset = Reply::Int(self.replication.history.offset as i64);
        Reply::Array(vec![Reply::bulk("master"), offset, Reply::Array(replicas.collect())])
    }
}
