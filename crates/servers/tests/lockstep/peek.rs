//! Out-of-band commands on real servers.

use crate::support::{address, call, for_each_server, standalone, start, text};
use sim_core::{Reply, Span, args};
use sim_engine::{Fault, NodeNo, Site};
use sim_servers::process::LockstepCluster;

const NODE: NodeNo = NodeNo(0);

fn peek(cluster: &mut LockstepCluster, line: &str) -> Option<Reply> {
    cluster.peek(NODE, &[args(line.split(' '))]).unwrap().map(|mut replies| replies.remove(0))
}

fn echoes(cluster: &mut LockstepCluster) -> bool {
    peek(cluster, "ECHO it").inspect(|reply| assert_eq!(*reply, Reply::bulk("it"))).is_some()
}

#[test]
#[ignore = "real servers"]
fn peek_takes_no_time_and_ignores_the_network() {
    for_each_server(|server| {
        let c = &mut standalone(server, 1, "");
        c.apply(&Fault::Cut(vec![(Site::Clients, NODE.into())])).unwrap();
        let (before, value) = ((c.now(), c.fingerprint()), "x".repeat(1000));
        peek(c, &format!("SET a {value}")).unwrap();
        // The replies exceed the send buffer.
        let replies = c.peek(NODE, &vec![args(["GET", "a"]); 6000]).unwrap().unwrap();
        assert!(replies == vec![Reply::bulk(value); 6000]);
        assert_eq!((c.now(), c.fingerprint()), before);
        assert!(c.peek(NODE, &[args(["CONFIG", "SET", "dir", "elsewhere"])]).is_err());
    });
}

#[test]
#[ignore = "real servers"]
fn peek_recovers_from_an_unavailable_server() {
    for_each_server(|server| {
        let c = &mut standalone(server, 1, "");
        c.pause(NODE);
        assert!(!echoes(c));
        c.resume(NODE);
        assert!(echoes(c));
        for line in ["DEBUG SLEEP 1", "CLIENT PAUSE 1000", "CLIENT KILL TYPE normal"] {
            let client = c.connect(address(0), None).unwrap();
            c.send(&client, &args(line.split(' '))).unwrap();
            c.run_for(Span::millis(100)).unwrap();
            assert_eq!(peek(c, "PING").is_some(), line.contains("KILL"), "{line}");
            c.run_for(Span::secs(2)).unwrap();
            assert!(echoes(c), "{line}");
        }
        c.kill(NODE);
        assert!(!echoes(c));

        let c = &mut standalone(server, 1, "maxclients 1\n");
        let client = c.connect(address(0), None).unwrap();
        c.run_for(Span::millis(10)).unwrap();
        assert!(!echoes(c));
        c.disconnect(client);
        c.run_for(Span::millis(10)).unwrap();
        assert!(echoes(c));
    });
}

#[test]
#[ignore = "real servers"]
fn peek_authenticates() {
    for_each_server(|server| {
        assert!(echoes(&mut standalone(server, 1, "requirepass \"two words\"\n")));
        for line in ["CONFIG SET requirepass secret", "ACL SETUSER default >secret"] {
            let c = &mut standalone(server, 1, "");
            assert_eq!(text(c, 0, line), "OK");
            assert!(call(c, 0, "GET a").error().is_some() && echoes(c), "{line}");
        }
    });
}

#[test]
#[ignore = "real servers"]
fn peek_sees_a_loading_server() {
    for_each_server(|server| {
        let c = &mut standalone(server, 1, "key-load-delay 1000\n");
        assert_eq!(text(c, 0, "DEBUG POPULATE 500"), "OK");
        assert_eq!(text(c, 0, "SAVE"), "OK");
        c.kill(NODE);
        start(c, 0);
        assert_eq!(peek(c, "DBSIZE"), None);
        c.run_for(Span::secs(1)).unwrap();
        assert_eq!(peek(c, "DBSIZE"), Some(Reply::Int(500)));
    });
}
