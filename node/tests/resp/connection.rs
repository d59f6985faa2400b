//! Connections to the RESP server: unusual requests, limits, and how connections end.

use std::net::TcpStream;
use std::time::Duration;

use super::support::{Redis, request, with_resp};
use crate::support::{Cluster, TIMEOUT, client_address, free_port, peer, run, single_node};
use millstream_node::server::Server;
use millstream_node::world::World;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[test]
fn a_web_page_cannot_change_data() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XADD / * a b").await;
        for head in [
            "POST / HTTP/1.1\r\nHost: 127.0.0.1:7379",
            "post / HTTP/1.1\r\nAccept: */*\r\nhost: 127.0.0.1:7379",
            "PUT / HTTP/1.1\r\nHost: 127.0.0.1:7379",
            "DEL / HTTP/1.1\r\nHost: 127.0.0.1:7379",
            "Accept: */*\r\nHost: 127.0.0.1:7379",
        ] {
            let text =
                format!("{head}\r\nContent-Type: text/plain\r\nContent-Length: 23\r\n\r\nFLUSHALL\r\nXADD s * a b\r\n");
            let mut page = Redis::connect(&cluster, 1);
            page.send(text.as_bytes()).await;
            assert_eq!(page.reply().await, "closed", "{head}");
            assert_eq!(client.ask("KEYS *").await, r#"["/"]"#, "{head}");
        }
    });
}

/// The answer of the gRPC ports to a browser. They accept gRPC only over HTTP/2, which a web page cannot make a browser use
/// without TLS.
#[test]
fn the_ports_of_grpc_refuse_http_1() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XADD s * a b").await;
        for (address, call) in [
            (client_address(1), "millstream.v1.StreamService/DeleteAll"),
            (
                client_address(1),
                "millstream.v1.StreamService/DeleteAll HTTP/1.1\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAoAAAAAIAAAAA\r\nX-A: b",
            ),
            (peer(1), "millstream.internal.v1.RaftService/Execute"),
        ] {
            let mut page = cluster.network.connect(&address).expect("it listens");
            let line = if call.contains(" HTTP/1.1") { call.to_owned() } else { format!("{call} HTTP/1.1") };
            let head = format!(
                "POST /{line}\r\nHost: a\r\nConnection: close\r\nContent-Type: application/grpc\r\nTE: trailers\r\nContent-Length: 5\r\n\r\n"
            );
            // An empty message, which is a complete FlushAll request.
            page.write_all(&[head.as_bytes(), &[0; 5]].concat()).await.expect("sent");
            let mut answer = Vec::new();
            let reading = page.read_to_end(&mut answer);
            // The connection may end with or without an error.
            let _ = tokio::time::timeout(TIMEOUT, reading).await.expect("closed in time");
            let is_refused =
                if address == peer(1) { !answer.starts_with(b"HTTP/") } else { answer.starts_with(b"HTTP/1.1 415") };
            assert!(is_refused, "{address}: {}", answer.escape_ascii());
            assert_eq!(client.ask("XLEN s").await, ":1", "{address}");
        }
    });
}

#[test]
fn a_pipeline_may_be_sent_whole_before_its_first_reply_is_read() {
    const COUNT: usize = 2_500;
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let text = "x".repeat(50_000);
        let mut pipeline = Vec::new();
        for n in 1..=COUNT {
            pipeline.extend(request(&["XADD", "s", &n.to_string(), "a", "b"]));
            if n % 50 == 0 {
                pipeline.extend(request(&["ECHO", &format!("{n}{text}")]));
            }
            if n % 500 == 0 {
                pipeline.extend(request(&["XREAD", "BLOCK", "10", "STREAMS", "s", "$"]));
            }
        }
        // The buffers of both directions hold less than 500 kB.
        client.send(&pipeline).await;
        for n in 1..=COUNT {
            assert_eq!(client.reply().await, format!("\"{n}-0\""));
            if n % 50 == 0 {
                assert_eq!(client.reply().await, format!("\"{n}{text}\""));
            }
            if n % 500 == 0 {
                assert_eq!(client.reply().await, "nil[]");
            }
        }
        assert_eq!(client.ask("XLEN s").await, format!(":{COUNT}"));
        // Also with QUIT at the end.
        pipeline.extend(request(&["QUIT"]));
        client.send(&pipeline).await;
        let mut last = String::new();
        loop {
            match client.reply().await {
                reply if reply == "closed" => break,
                reply => last = reply,
            }
        }
        assert_eq!(last, "OK");
    });
}

#[test]
fn a_client_that_never_reads_is_closed_in_time() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.resp.write_time_max = Duration::from_millis(300);
    });
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let echo = format!("ECHO {}", "x".repeat(400_000));
        let mut slow = Redis::connect(&cluster, 1);
        slow.send_lines(&[&echo, "CLIENT SETNAME slow"]).await;
        while !client.ask("CLIENT LIST").await.contains("name=slow") {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        while client.ask("CLIENT LIST").await.contains("name=slow") {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(slow.reply().await, "closed", "the reply is not whole");
    });
}

#[test]
fn a_request_that_is_too_large_is_answered_and_the_next_ones_are_done() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.limits.entry_bytes_max = 100_000;
        // It is not stored either.
        config.resp.clients_bytes_max = 1_000_000;
    });
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask("CONFIG SET proto-max-bulk-len 1mb").await, "OK");
        let large = "x".repeat(3_000_000);
        let xadd = |id: &str, value: &str| request(&["XADD", "s", id, "a", value]);
        client.send(&[xadd("1", "b"), xadd("2", &large), xadd("3", "b"), request(&["ECHO", &large])].concat()).await;
        assert_eq!(client.reply().await, "\"1-0\"");
        assert_eq!(client.reply().await, "-ERR an entry may have 100000 bytes at most");
        assert_eq!(client.reply().await, "\"3-0\"");
        assert!(client.reply().await.ends_with("CONFIG SET proto-max-bulk-len"));
        assert_eq!(client.ask("XLEN s").await, ":2");
        // In a transaction it makes EXEC fail.
        client.send(&[request(&["MULTI"]), xadd("4", "b"), xadd("5", &large), request(&["EXEC"])].concat()).await;
        assert_eq!([client.reply().await, client.reply().await], ["OK", "QUEUED"]);
        assert_eq!(client.reply().await, "-ERR an entry may have 100000 bytes at most");
        assert_eq!(client.reply().await, "-EXECABORT Transaction discarded because of previous errors.");
        assert_eq!(client.ask("XLEN s").await, ":2");
        // A malformed request ends the connection. The client can read the reason even if it sends everything first.
        let absurd = format!("*2\r\n$4\r\nECHO\r\n$600000000\r\n{large}");
        client.send(absurd.as_bytes()).await;
        assert_eq!(client.reply().await, "-ERR Protocol error: invalid bulk length");
        assert_eq!(client.reply().await, "closed");
    });
}

/// Seconds until Linux probes the peer of a connection to `port`.
fn probed_in(port: u16, peer: u16) -> Option<u64> {
    let sockets = std::fs::read_to_string("/proc/net/tcp").expect("Linux");
    let (local, remote) = (format!(":{port:04X}"), format!(":{peer:04X}"));
    let timer = sockets.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        (fields[1].ends_with(&local) && fields[2].ends_with(&remote)).then(|| fields[5].to_owned())
    });
    let timer = timer.expect("the connection is there");
    // Timer 2 is the keepalive timer, in hundredths of a second.
    let (kind, left) = timer.split_once(':').expect("a timer");
    (kind == "02").then(|| u64::from_str_radix(left, 16).expect("hexadecimal").div_ceil(100))
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs Linux")]
fn silent_clients_are_probed() {
    for (keepalive, expected) in [(Some(Duration::from_secs(300)), "300"), (None, "0")] {
        let [listen, peer_listen, resp] = [(); 3].map(|()| free_port());
        let directory = tempfile::tempdir().expect("a directory");
        let mut config = single_node();
        assert_eq!(config.tcp_keepalive, Some(Duration::from_secs(300)), "unless told otherwise");
        config.data_dir = directory.path().join("node");
        config.listen = format!("127.0.0.1:{listen}");
        config.peer_listen = format!("127.0.0.1:{peer_listen}");
        (config.advertise, config.peer_advertise) = (config.listen.clone(), config.peer_listen.clone());
        config.initial_members = [(1, config.peer_listen.clone())].into();
        config.resp.listen = Some(format!("127.0.0.1:{resp}"));
        config.tcp_keepalive = keepalive;
        run(async {
            let server = Server::start(World::real(), config).await.expect("it starts");
            for port in [listen, resp] {
                let near = TcpStream::connect(("127.0.0.1", port)).expect("connected");
                let own = near.local_addr().expect("an address").port();
                let end = std::time::Instant::now() + TIMEOUT;
                // The node accepts the connection a little later, and another timer may be active until then.
                while probed_in(port, own).is_some() != keepalive.is_some() {
                    assert!(std::time::Instant::now() < end, "port {port}: {:?}", probed_in(port, own));
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                if let Some(left) = probed_in(port, own) {
                    assert!((200..=300).contains(&left), "port {port}: {left} s");
                }
            }
            let mut client = tokio::net::TcpStream::connect(("127.0.0.1", resp)).await.expect("connected");
            let own = client.local_addr().expect("an address");
            let ask = request(&["CONFIG", "GET", "tcp-keepalive"]);
            client.write_all(&[ask, request(&["CLIENT", "INFO"]), request(&["QUIT"])].concat()).await.expect("sent");
            let mut replies = String::new();
            client.read_to_string(&mut replies).await.expect("text");
            assert!(replies.contains(&format!("\r\n{expected}\r\n")), "{replies}");
            assert!(replies.contains(&format!(" addr={own} laddr=127.0.0.1:{resp} ")), "{replies}");
            server.shutdown().await.expect("it stops");
        });
    }
}
