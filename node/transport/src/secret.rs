//! Both ends of a connection prove that they know the secret of the cluster, without sending it.
//!
//! ```text
//! client: greeting | client nonce: 32
//! server:            server nonce: 32 | HMAC-SHA-256(secret, "server" client-nonce server-nonce)
//! client:            HMAC-SHA-256(secret, "client" client-nonce server-nonce)
//! ```
//!
//! This rejects nodes without the secret. It does not encrypt the connection, and does not protect it from an attacker
//! who can change its packets: that needs TLS.

use std::io;

use millstream_node_config::Secret;
use millstream_node_world::{BoxedIo, Random};
use ring::hmac;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::tls::explained;

const GREETING: &[u8; 8] = b"MSPEER1\n";
const NONCE_BYTES: usize = 32;
const PROOF_BYTES: usize = 32;

fn refused(problem: &str) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, problem)
}

fn nonce(random: &dyn Random) -> [u8; NONCE_BYTES] {
    let mut nonce = [0; NONCE_BYTES];
    for part in nonce.chunks_mut(8) {
        part.iter_mut().zip(random.next_u64().to_le_bytes()).for_each(|(to, from)| *to = from);
    }
    nonce
}

/// What an end signs to prove that it knows the secret.
fn statement(who: &str, client: &[u8; NONCE_BYTES], server: &[u8; NONCE_BYTES]) -> Vec<u8> {
    [who.as_bytes(), client, server].concat()
}

/// Accepts a connection from another node.
pub(super) async fn accept(mut io: BoxedIo, secret: &Secret, random: &dyn Random) -> io::Result<BoxedIo> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let (mut greeting, mut client) = ([0; GREETING.len()], [0; NONCE_BYTES]);
    io.read_exact(&mut greeting).await?;
    if greeting != *GREETING {
        return Err(refused("the other end does not use the cluster's secret: set --cluster-secret-file on all nodes"));
    }
    io.read_exact(&mut client).await?;
    let server = nonce(random);
    let proof = hmac::sign(&key, &statement("server", &client, &server));
    io.write_all(&[&server, proof.as_ref()].concat()).await?;
    io.flush().await?;
    let mut proof = [0; PROOF_BYTES];
    let closed = |_| refused("the other end has another cluster secret, or has closed the connection");
    io.read_exact(&mut proof).await.map_err(closed)?;
    hmac::verify(&key, &statement("client", &client, &server), &proof)
        .map_err(|_| refused("the other end has another cluster secret"))?;
    Ok(io)
}

/// Greets another node.
pub(super) async fn connect(mut io: BoxedIo, secret: &Secret, random: &dyn Random) -> io::Result<BoxedIo> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let client = nonce(random);
    io.write_all(&[&GREETING[..], &client].concat()).await?;
    io.flush().await?;
    let (mut server, mut proof) = ([0; NONCE_BYTES], [0; PROOF_BYTES]);
    // A node without a secret begins with HTTP/2, so silence has another cause. With TLS 1.3, a refused certificate shows only now.
    io.read_exact(&mut server[..1]).await.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => explained(error),
        _ => refused("the node has closed the connection without an answer; its log may have the reason"),
    })?;
    let closed = |_| refused("the node does not use the cluster's secret: set --cluster-secret-file on all nodes");
    io.read_exact(&mut server[1..]).await.map_err(closed)?;
    io.read_exact(&mut proof).await.map_err(closed)?;
    hmac::verify(&key, &statement("server", &client, &server), &proof)
        .map_err(|_| refused("the node has another cluster secret, or none"))?;
    io.write_all(hmac::sign(&key, &statement("client", &client, &server)).as_ref()).await?;
    io.flush().await?;
    Ok(io)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_node_world::OsRandom;

    use super::*;

    async fn greet(client: &str, server: &str) -> (io::Result<BoxedIo>, io::Result<BoxedIo>) {
        let (near, far) = tokio::io::duplex(1_000);
        let (client, server) = (Secret::new(client), Secret::new(server));
        tokio::join!(connect(BoxedIo::new(near), &client, &OsRandom), accept(BoxedIo::new(far), &server, &OsRandom))
    }

    #[tokio::test]
    async fn both_ends_must_know_the_secret() {
        let (near, far) = greet("the same secret", "the same secret").await;
        let (mut near, mut far) = (near.unwrap(), far.unwrap());
        near.write_all(b"hello").await.unwrap();
        let mut heard = [0; 5];
        far.read_exact(&mut heard).await.unwrap();
        assert_eq!(&heard, b"hello", "nothing of the handshake is left");

        let (near, far) = greet("one secret", "another secret").await;
        assert!(near.err().unwrap().to_string().contains("another cluster secret"));
        assert!(far.err().unwrap().to_string().contains("another cluster secret"));
    }

    #[tokio::test]
    async fn an_end_without_the_secret_is_refused() {
        let secret = Secret::new("the secret");
        let (mut near, far) = tokio::io::duplex(1_000);
        near.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        let problem = accept(BoxedIo::new(far), &secret, &OsRandom).await.err().unwrap();
        assert_eq!(problem.kind(), io::ErrorKind::PermissionDenied);

        let (near, mut far) = tokio::io::duplex(1_000);
        // What an HTTP/2 server says first, and then the end of the connection.
        far.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await.unwrap();
        drop(far);
        let problem = connect(BoxedIo::new(near), &secret, &OsRandom).await.err().unwrap();
        assert!(matches!(problem.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::BrokenPipe), "{problem}");
    }
}
