//! The HTTP interface of the playground.
//!
//! Any web site that the user visits can send requests to loopback. The `Origin` check rejects
//! those, and the `Host` check rejects a site whose name has been rebound to 127.0.0.1.

use std::io::{self, Read};
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use oxhttp::model::header::{self, HeaderName};
use oxhttp::model::{Body, Request, Response, StatusCode};
use oxhttp::{ListeningServer, Server};

use crate::cli::error::{CliError, CliResult, os_message};
use crate::cli::playground::scenario_input::ScenarioInput;
use crate::cli::playground::workers::RequestWorkers;

const PAGE: &str = include_str!(concat!(env!("OUT_DIR"), "/playground.html"));

/// The first free one of these ports is the default, so that links usually survive a restart.
const PORTS: RangeInclusive<u16> = 8379..=8478;
const CONNECTIONS_MAX: usize = 128;
/// The time after which a silent connection gives up its place. It is long, because oxhttp then
/// sends an error, which a browser that has connected in advance could take for its response.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// The largest request. It leaves room for the JSON escapes in the largest scenario.
const BODY_MAX: usize = 4 << 20;

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

/// Starts the server on `port`, or on the first free default port.
pub(super) fn listen(
    port: Option<u16>,
    scenario: Option<ScenarioInput>,
    idle_timeout: Duration,
) -> CliResult<(ListeningServer, SocketAddr)> {
    let ports = port.map_or(PORTS, |port| port..=port);
    let mut address = SocketAddr::from((Ipv4Addr::LOCALHOST, *ports.start()));
    let site = Arc::new(PlaygroundSite { scenario, workers: RequestWorkers::default() });
    loop {
        let site = Arc::clone(&site);
        let server = Server::new(move |request| site.respond(request))
            .bind(address)
            .with_global_timeout(idle_timeout)
            .with_max_concurrent_connections(CONNECTIONS_MAX);
        let error = match server.spawn() {
            Ok(server) => return Ok((server, address)),
            Err(error) => error,
        };

        if error.kind() != io::ErrorKind::AddrInUse || address.port() == *ports.end() {
            let message = format!("cannot listen on {address}: {}", os_message(&error));
            return Err(CliError::usage(message, "choose another port with `--port`"));
        }
        address.set_port(address.port() + 1);
    }
}

struct PlaygroundSite {
    scenario: Option<ScenarioInput>,
    workers: RequestWorkers,
}

impl PlaygroundSite {
    fn respond(&self, request: &mut Request<Body>) -> Response<Body> {
        if !is_from_own_page(request) {
            return response(StatusCode::FORBIDDEN, TEXT, "only the local playground may connect");
        }
        // Another origin cannot send this type without a preflight request, which is refused.
        if request.method() == "POST" && header_text(request, header::CONTENT_TYPE) != Some(JSON) {
            return response(StatusCode::UNSUPPORTED_MEDIA_TYPE, TEXT, "expected application/json");
        }

        let client_id = request.uri().query().unwrap_or_default().to_owned();
        match (request.method().as_str(), request.uri().path()) {
            ("GET", "/") => {
                let page = PAGE.replacen("<html ", "<html data-engine=\"server\" ", 1);
                response(StatusCode::OK, "text/html; charset=utf-8", page)
            }
            ("GET", "/scenario") => {
                let scenario = self.scenario.as_ref().map(ScenarioInput::reload);
                response(StatusCode::OK, JSON, scenario.unwrap_or_default().to_string())
            }
            ("POST", "/engine") => self.simulate(client_id, request.body_mut()),
            ("POST", "/cancel") => {
                self.workers.cancel(&client_id);
                response(StatusCode::OK, JSON, "null")
            }
            _ => response(StatusCode::NOT_FOUND, TEXT, "not found"),
        }
    }

    fn simulate(&self, client: String, body: &mut Body) -> Response<Body> {
        let mut request = Vec::new();
        if let Err(error) = body.take(BODY_MAX as u64 + 1).read_to_end(&mut request) {
            return response(StatusCode::BAD_REQUEST, TEXT, error.to_string());
        }
        if request.len() > BODY_MAX {
            let message = format!("the request is larger than {} MB", BODY_MAX >> 20);
            return response(StatusCode::PAYLOAD_TOO_LARGE, TEXT, message);
        }

        let reply = self.workers.handle(client, request);
        response(StatusCode::OK, JSON, reply.unwrap_or_else(|error| error.to_reply()))
    }
}

fn is_from_own_page(request: &Request<Body>) -> bool {
    let Some(host) = header_text(request, header::HOST) else { return false };

    // The port is not compared, because an SSH tunnel may change it.
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    if name != "127.0.0.1" && name != "localhost" {
        return false;
    }
    request.headers().get(header::ORIGIN).is_none_or(|origin| *origin == format!("http://{host}"))
}

fn header_text(request: &Request<Body>, name: HeaderName) -> Option<&str> {
    request.headers().get(name)?.to_str().ok()
}

fn response(status: StatusCode, content_type: &str, body: impl Into<Body>) -> Response<Body> {
    Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, content_type)
        .header(header::CACHE_CONTROL, "no-store")
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(header::X_FRAME_OPTIONS, "DENY")
        .body(body.into())
        .expect("the headers are valid")
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn idle_connection_is_closed() {
        let (_server, address) = listen(None, None, Duration::from_millis(1)).unwrap();
        let mut idle = TcpStream::connect(address).unwrap();
        idle.set_read_timeout(Some(IDLE_TIMEOUT)).unwrap();
        assert!(idle.read_to_end(&mut Vec::new()).is_ok());
    }
}
