//! Tests the HTTP server of `sim playground`.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::support::process::sim_command;

const OWN: &str =
    "Host: localhost:1\r\nOrigin: http://localhost:1\r\nContent-Type: application/json";
const CLUSTER: &str = "cluster = { masters = 3, formed = true }\nscript.steps = ['wait 1s']";

struct PlaygroundProcess {
    child: Child,
    address: String,
}

impl PlaygroundProcess {
    fn start(args: &[&str]) -> PlaygroundProcess {
        let mut child = playground(args).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let address = line.split('/').nth(2).unwrap_or_default().to_owned();
        PlaygroundProcess { child, address }
    }

    /// Returns the status and the body of the response.
    fn send(&self, request: &str, headers: &str, body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        let framing = format!("Connection: close\r\nContent-Length: {}", body.len());
        write!(stream, "{request} HTTP/1.1\r\n{headers}\r\n{framing}\r\n\r\n{body}").unwrap();

        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    fn ask(&self, request: &Value) -> Value {
        serde_json::from_str(&self.send("POST /engine", OWN, &request.to_string()).1).unwrap()
    }
}

impl Drop for PlaygroundProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn playground(args: &[&str]) -> Command {
    let mut command = sim_command();
    command.arg("playground").args(args);
    command
}

#[test]
fn only_the_page_itself_is_served() {
    let server = PlaygroundProcess::start(&[]);
    assert!(server.address.starts_with("127.0.0.1:"));
    assert!(
        server.send("GET /", "Host: 127.0.0.1:1", "").1.contains("<html data-engine=\"server\"")
    );

    for (request, headers, status) in [
        ("POST /engine", OWN, 200),
        ("GET /scenario", "Host: localhost.example:1", 403),
        ("POST /engine", &OWN.replace("localhost", "site.example"), 403),
        ("POST /engine", &OWN.replace("http://localhost:1", "http://localhost:2"), 403),
        ("POST /engine", &OWN.replace("http://localhost:1", "null"), 403),
        ("POST /engine", &OWN.replace("application/json", "text/plain"), 415),
        ("GET /Cargo.toml", OWN, 404),
    ] {
        assert_eq!(server.send(request, headers, "").0, status, "{request} {headers}");
    }
}

#[test]
fn large_and_malformed_requests_are_refused() {
    let server = PlaygroundProcess::start(&[]);
    assert_eq!(server.send("POST /engine", OWN, &" ".repeat(5 << 20)).0, 413);

    let large = CLUSTER.replace('3', "201");
    let hungry = format!("memory-budget = '9gb'\n{CLUSTER}");
    let lesson = "lessons/04-ten-of-twelve";
    for (request, error) in [
        (json!({ "ask": "messages", "text": large, "at": 0 }), "too many nodes"),
        (json!({ "ask": "judge", "text": large, "lesson": lesson }), "too many nodes"),
        (json!({ "ask": "run", "name": "a", "text": hungry }), "memory-budget"),
        (
            json!({ "ask": "figure", "lesson": lesson, "number": 0, "runs": 1e15, "values": [] }),
            "runs",
        ),
        (
            json!({ "ask": "set", "text": format!("seed = 1\n{CLUSTER}"), "key": "seed.a", "value": "1" }),
            "not a table",
        ),
    ] {
        let reply = server.ask(&request);
        assert!(reply["mistakes"][0]["message"].to_string().contains(error), "{reply}");
    }
}

#[test]
fn files_are_read_only_for_the_scenario_on_the_command_line() {
    let directory = tempfile::tempdir().unwrap();
    let conf = directory.path().join("redis.conf");
    let path = directory.path().join("mine.toml");
    let text = format!("redis-conf = '{}'\n{CLUSTER}", conf.display());
    fs::write(conf, "cluster-enabled yes\ncluster-node-timeout 1234\n").unwrap();
    fs::write(&path, &text).unwrap();
    let server = PlaygroundProcess::start(&[path.to_str().unwrap()]);

    let given: Value = serde_json::from_str(&server.send("GET /scenario", OWN, "").1).unwrap();
    let reply = server.ask(&json!({ "ask": "run", "name": "a", "text": given }));
    assert_eq!(reply["settings"]["timeout"], 1234);

    let reply = server.ask(&json!({ "ask": "run", "name": "a", "text": text }));
    assert!(reply["mistakes"].to_string().contains("external files are not available"), "{reply}");
}

#[test]
fn occupied_port_is_an_error() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let output = playground(&["--port", &port]).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("cannot listen on 127.0.0.1"));
}

#[test]
fn overrides_reach_the_page() {
    let server = PlaygroundProcess::start(&["@master_dies", "--seed", "77", "--as", "valkey-9.1"]);
    let text: String = serde_json::from_str(&server.send("GET /scenario", OWN, "").1).unwrap();
    let plan = sim_scenario::load("scenario", text.as_bytes(), &[]).unwrap();
    assert_eq!(plan.header.seed.0, 77);
    assert!(plan.servers().starts_with("Valkey 9.1"), "{text}");
}
