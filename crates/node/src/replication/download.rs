//! Since 9.0, Valkey receives the RDB of a full resync in a background thread (A.9).
//!
//! The main thread only checks on that thread in the replication cron, so the load starts up to a
//! second after the transfer has ended. Nothing is read from the master in the meantime.

use std::sync::Arc;

use crate::Node;
use crate::effect::Ctx;
use crate::persistence::loading::DeferredLinkEvent;
use crate::wire::replication::ReplicationPosition;
use sim_core::Since;
use sim_store::keys::Dump;

const DOWNLOADS_IN_THREAD: Since = Since::valkey(9, 0);

/// An RDB that has been received completely, but whose load has not started.
#[derive(Debug, Clone)]
pub(super) struct FinishedDownload {
    position: ReplicationPosition,
    dump: Arc<Dump>,
    /// The events on the master's connection since the end of the transfer.
    deferred_events: Vec<DeferredLinkEvent>,
}

impl Node {
    /// Returns true if a background thread writes the received RDB to disk.
    pub(super) fn downloads_in_thread(&self) -> bool {
        DOWNLOADS_IN_THREAD.is_in(self.config.version.release()) && !self.loads_from_connection()
    }

    /// Keeps a received RDB until the next replication cron.
    pub(super) fn finish_download(
        &mut self,
        ctx: &mut Ctx<'_>,
        position: ReplicationPosition,
        dump: Arc<Dump>,
    ) {
        notice!(self, ctx, "Replica bio thread: Done downloading RDB");
        self.replication.download =
            Some(FinishedDownload { position, dump, deferred_events: Vec::new() });
    }

    /// Returns the queue for events on the master's connection, if a download awaits its load.
    pub(super) fn deferred_download_events(&mut self) -> Option<&mut Vec<DeferredLinkEvent>> {
        self.replication.download.as_mut().map(|download| &mut download.deferred_events)
    }

    /// Starts loading a finished download (`handleBioThreadFinishedRDBDownload`).
    pub(super) fn load_download(&mut self, ctx: &mut Ctx<'_>) {
        let Some(download) = self.replication.download.take() else { return };
        let Some(link) = self.replication.upstream.link() else { return };
        let FinishedDownload { position, dump, deferred_events } = download;
        notice!(self, ctx, "Replica main thread detected RDB download completion in Bio thread");
        notice!(self, ctx, "Loading the RDB and finalizing primary-replica sync...");
        self.load_from_master(ctx, link, position, dump, None);
        self.process_deferred(ctx, link, deferred_events);
    }
}
