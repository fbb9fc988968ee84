//! Tests for `sim serve --tls`.
#![cfg(unix)]

use std::process::Output;

use crate::support::process::sim_command;

fn run(words: &[&str]) -> Output {
    let mut command = sim_command();
    command.args(["serve", "--port", "0", "--tls"]).args(words).output().unwrap()
}

#[cfg(not(feature = "tls"))]
#[test]
fn a_build_without_tls_refuses_the_option() {
    let output = run(&["--", "true"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("--features tls"), "{output:?}");
}

#[cfg(feature = "tls")]
mod enabled {
    use std::io::{self, ErrorKind, Read as _, Write as _};
    use std::net::TcpStream;
    use std::path::Path;
    use std::sync::Arc;
    use std::time::Duration;

    use rustls::pki_types::{CertificateDer, pem::PemObject as _};
    use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
    use sim_core::args;
    use sim_engine::codec::write_command;

    use super::run;
    use crate::support::served::{Client, HANG_GUARD, assert_ok, serve};

    type TlsClient = StreamOwned<ClientConnection, TcpStream>;

    /// Connects to `address`, and expects a certificate for `name` from the authority in `ca`.
    fn connect(ca: &Path, name: &str, address: (&str, u16)) -> TlsClient {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(ca).unwrap()).unwrap();
        #[allow(deprecated, reason = "a test cluster needs no post-quantum key exchange")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let session = ClientConnection::new(Arc::new(config), name.to_owned().try_into().unwrap());
        let socket = TcpStream::connect(address).unwrap();
        socket.set_read_timeout(Some(HANG_GUARD)).unwrap();
        StreamOwned::new(session.unwrap(), socket)
    }

    fn ping(client: &mut TlsClient) -> io::Result<()> {
        let mut reply = [0; 7];
        client.write_all(b"PING\r\n")?;
        client.read_exact(&mut reply)?;
        assert_eq!(&reply, b"+PONG\r\n");
        Ok(())
    }

    #[test]
    fn nodes_require_tls_with_a_certificate_for_their_addresses() {
        let dir = tempfile::tempdir().unwrap();
        let ca = dir.path().join("ca.pem");
        let mut served = serve(&["--tls", "--tls-ca", ca.to_str().unwrap()]);
        let local = ("127.0.0.1", served.port);
        ping(&mut connect(&ca, "localhost", local)).unwrap();
        let wrong_name = ping(&mut connect(&ca, "127.0.0.9", local)).unwrap_err();
        assert_eq!(wrong_name.kind(), ErrorKind::InvalidData);

        let mut plain = Client::connect(served.port);
        plain.send(&["PING"]);
        let mut answer = Vec::new();
        let _ = plain.stream.read_to_end(&mut answer);
        assert_eq!(answer.first(), Some(&21), "expected a TLS alert");

        // The value is larger than the buffers of the socket and of the TLS session.
        let (value, mut request) = ("x".repeat(8 << 20), Vec::new());
        for command in [&["SET", "b", &value][..], &["GET", "b"], &["QUIT"]] {
            write_command(&args(command), &mut request);
        }
        let (mut client, mut replies) = (connect(&ca, "127.0.0.1", local), String::new());
        client.write_all(&request).unwrap();
        client.read_to_string(&mut replies).unwrap();
        assert!(replies == format!("+OK\r\n${}\r\n{value}\r\n+OK\r\n", value.len()));

        if cfg!(target_os = "linux") {
            let port = served.port + 5;
            assert_ok(&served.sim(&format!("restart {port} at 127.0.0.9")));
            ping(&mut connect(&ca, "127.0.0.9", ("127.0.0.9", port))).unwrap();
        }
    }

    #[test]
    fn a_paused_node_does_not_complete_a_handshake() {
        let dir = tempfile::tempdir().unwrap();
        let ca = dir.path().join("ca.pem");
        let mut served = serve(&["--tls", "--tls-ca", ca.to_str().unwrap()]);
        let port = served.port;
        assert_ok(&served.sim(&format!("pause {port}")));
        let mut client = connect(&ca, "localhost", ("127.0.0.1", port));
        client.sock.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
        let outcome = client.conn.complete_io(&mut client.sock);
        assert!(client.conn.is_handshaking(), "{outcome:?}");
        assert_ok(&served.sim(&format!("resume {port}")));
        client.sock.set_read_timeout(Some(HANG_GUARD)).unwrap();
        ping(&mut client).unwrap();
    }

    #[test]
    fn the_command_gets_a_temporary_certificate() {
        let script =
            r#"grep -q 'BEGIN CERTIFICATE' "$SIM_TLS_CA" && echo "$REDIS_URL $SIM_TLS_CA""#;
        let printed = String::from_utf8(run(&["--", "sh", "-c", script]).stdout).unwrap();
        let (url, path) = printed.trim().split_once(' ').unwrap();
        assert!(url.starts_with("rediss://127.0.0.1:"), "{url}");
        assert!(!Path::new(path).exists(), "{path}");
    }

    #[test]
    fn only_an_earlier_certificate_of_sim_is_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let ca = dir.path().join("ca.pem");
        let code = || run(&["--tls-ca", ca.to_str().unwrap(), "--", "true"]).status.code();
        assert_eq!([code(), code()], [Some(0); 2]);
        std::fs::write(&ca, "-----BEGIN CERTIFICATE-----\n").unwrap();
        assert_eq!(code(), Some(2));
    }
}
