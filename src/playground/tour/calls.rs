//! Records the commands of the tour's clients, and the replies.

use serde::Serialize;

use sim_core::Reply;
use sim_engine::{ClientEvent, ClientNo, RecordPayload, WorldRecord};

#[derive(Debug, Serialize)]
pub(super) struct TourCall {
    /// The port of the node that the client called.
    port: u16,
    command: String,
    sent: u64,
    reply: Option<TourReply>,
    #[serde(skip)]
    client: ClientNo,
}

#[derive(Debug, Serialize)]
struct TourReply {
    /// The time at which the client received the reply.
    at: u64,
    /// The reply, if it is a string or an error.
    text: Option<String>,
    error: bool,
}

impl TourReply {
    fn new(at: u64, reply: &Reply) -> Self {
        let text = match reply {
            Reply::Status(text) | Reply::Error(text) => Some(text.clone()),
            Reply::Bulk(bytes) => Some(format!("\"{}\"", String::from_utf8_lossy(bytes))),
            _ => None,
        };
        Self { at, text, error: matches!(reply, Reply::Error(_)) }
    }
}

#[derive(Default)]
pub(super) struct CallRecorder {
    /// The destination port of each connection.
    ports: Vec<(ClientNo, u16)>,
    pub(super) calls: Vec<TourCall>,
}

impl CallRecorder {
    pub(super) fn record(&mut self, record: &WorldRecord<'_>) {
        let at = record.at.0;
        match record.payload {
            RecordPayload::ClientConnecting { client, to } => self.ports.push((client, to.port())),
            RecordPayload::ClientCommand { client, args } => {
                let connection = self.ports.iter().rfind(|(owner, _)| *owner == client);
                let &(_, port) = connection.expect("a client connects before it sends");
                let command = String::from_utf8_lossy(&args.join(&b' ')).into_owned();
                self.calls.push(TourCall { port, command, sent: at, reply: None, client });
            }
            RecordPayload::ClientEvent { client, event: ClientEvent::Reply(reply) } => {
                let mut pending = self.calls.iter_mut().filter(|call| call.reply.is_none());
                if let Some(call) = pending.find(|call| call.client == client) {
                    call.reply = Some(TourReply::new(at, reply));
                }
            }
            _ => {}
        }
    }
}
