//! TLS for the nodes' client ports, with a certificate authority that is generated at startup.
//!
//! TLS ends at the real socket. The virtual nodes, and the recording, see only plain commands.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::IpAddr;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp, tz::TimeZone};
use mio::net::TcpStream;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection};

use crate::live::LiveSession;

/// The directives that make clients connect to a node under another name.
const ANNOUNCED_NAMES: [&str; 2] = ["cluster-announce-ip", "cluster-announce-hostname"];

/// A certificate authority that issues the nodes' certificate. Its private key never leaves memory.
pub(crate) struct CertificateAuthority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
    /// The host names and addresses that the current server certificate is valid for.
    names: BTreeSet<String>,
    config: Option<Arc<ServerConfig>>,
}

impl CertificateAuthority {
    /// Generates a new authority.
    ///
    /// # Errors
    /// Returns an error if the system has no source of randomness.
    pub(crate) fn generate() -> io::Result<CertificateAuthority> {
        let generate = || -> Result<CertificateAuthority, rcgen::Error> {
            let mut params = parameters("sim serve CA", Vec::new())?;
            params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
            params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
            let key = KeyPair::generate()?;
            let pem = params.self_signed(&key)?.pem();
            let names = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into();
            Ok(CertificateAuthority { issuer: Issuer::new(params, key), pem, names, config: None })
        };
        generate().map_err(io::Error::other)
    }

    /// Returns the certificate that clients must trust, in PEM format.
    #[must_use]
    pub(crate) fn pem(&self) -> &str {
        &self.pem
    }

    /// Begins the handshake of a connection to the local address `dialled`. The server certificate
    /// is reissued if a node has a new address.
    pub(super) fn accept(
        &mut self,
        session: &LiveSession<'_>,
        dialled: Option<IpAddr>,
    ) -> io::Result<TlsSession> {
        let plan = session.plan();
        let names_before = self.names.len();
        let addresses = plan.roster.all().map(|node| session.address(node).ip()).chain(dialled);
        self.names.extend(addresses.map(|ip| ip.to_canonical().to_string()));
        for node in &plan.nodes {
            let announced = ANNOUNCED_NAMES.into_iter().filter_map(|key| node.config.get(key));
            self.names.extend(announced.filter(|name| !name.is_empty() && name.is_ascii()));
        }

        // The set of names only grows, so its size shows whether the certificate covers them all.
        let has_new_names = self.names.len() != names_before;
        let config = match self.config.take() {
            Some(config) if !has_new_names => config,
            _ => self.issue().map_err(io::Error::other)?,
        };
        self.config = Some(Arc::clone(&config));
        ServerConnection::new(config).map(TlsSession).map_err(io::Error::other)
    }

    fn issue(&self) -> Result<Arc<ServerConfig>, Box<dyn std::error::Error + Send + Sync>> {
        let mut params = parameters("sim serve", self.names.iter().cloned().collect())?;
        // Strict X.509 verification, the default since Python 3.13, requires both key identifiers.
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let key = KeyPair::generate()?;
        let chain = vec![params.signed_by(&key, &self.issuer)?.der().clone()];
        #[allow(deprecated, reason = "a test cluster needs no post-quantum key exchange")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain, PrivatePkcs8KeyDer::from(key.serialize_der()).into())?;
        Ok(Arc::new(config))
    }
}

/// Returns the parameters of a certificate that is valid from yesterday for a year. Apple's systems
/// reject server certificates that are valid for much longer.
fn parameters(subject: &str, names: Vec<String>) -> Result<CertificateParams, rcgen::Error> {
    let in_days = |days: i64| {
        let moment = Timestamp::now() + SignedDuration::from_hours(24 * days);
        let date = TimeZone::UTC.to_datetime(moment);
        let (month, day) = (date.month().unsigned_abs(), date.day().unsigned_abs());
        rcgen::date_time_ymd(date.year().into(), month, day)
    };
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, subject);
    params.not_before = in_days(-1);
    params.not_after = in_days(365);
    Ok(params)
}

/// The TLS state of one connection. Its methods behave like those of a non-blocking socket.
#[derive(Debug)]
pub(super) struct TlsSession(ServerConnection);

impl TlsSession {
    pub(super) fn is_handshaking(&self) -> bool {
        self.0.is_handshaking()
    }

    /// Reads until `buffer` is full or the socket is drained. The caller relies on that, because
    /// the poller does not report data that is already decrypted.
    pub(super) fn read(&mut self, socket: &mut TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
        let mut count = 0;
        while count < buffer.len() {
            match self.read_once(socket, &mut buffer[count..]) {
                Ok(0) => break,
                Ok(more) => count += more,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if count == 0 => return Err(error),
                Err(_) => break,
            }
        }
        Ok(count)
    }

    fn read_once(&mut self, socket: &mut TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.0.reader().read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                // Many clients close the socket without a close_notify alert.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(0),
                outcome => return outcome,
            }
            self.0.read_tls(socket)?;
            self.0.process_new_packets().map_err(io::Error::other)?;
        }
    }

    pub(super) fn write(&mut self, socket: &mut TcpStream, bytes: &[u8]) -> io::Result<usize> {
        self.flush(socket)?;
        self.0.writer().write(bytes)
    }

    /// Sends the pending records, including those of the handshake.
    pub(super) fn flush(&mut self, socket: &mut TcpStream) -> io::Result<()> {
        while self.0.wants_write() {
            if self.0.write_tls(socket)? == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }

    /// Sends a close_notify alert if the socket has room for it.
    pub(super) fn close(&mut self, socket: &mut TcpStream) {
        self.0.send_close_notify();
        let _ = self.flush(socket);
    }
}
