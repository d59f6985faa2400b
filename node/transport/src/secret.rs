//! Both ends of a connection prove that they know the secret of the cluster, without sending it.
//!
//! ```text
//! client: greeting | client nonce: 32
//! server:            server nonce: 32 | HMAC-SHA-256(secret, "server" client-nonce server-nonce)
//! client:            HMAC-SHA-256(secret, "client" client-nonce server-nonce)
//! ```
//!
//! During a rotation, a node has several secrets. The second half of the client's nonce consists of a short hint for each of them, and
//! the server answers with the newest of its own for which it finds a hint.
//!
//! This rejects nodes without the secret. It does not encrypt the connection, and does not protect it from an attacker
//! who can change its packets: that needs TLS.

use std::io;

use millstream_node_config::Secret;
use millstream_node_world::{BoxedIo, Random};
use ring::hmac;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::revocable::Revocable;
use super::secrets::{SECRETS_MAX, Secrets};
use super::tls::explained;

const GREETING: &[u8; 8] = b"MSPEER1\n";
const NONCE_BYTES: usize = 32;
const PROOF_BYTES: usize = 32;
const HINT_BYTES: usize = 4;
/// The part of the client's nonce before the hints.
const RANDOM_BYTES: usize = NONCE_BYTES - SECRETS_MAX * HINT_BYTES;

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

fn key(secret: &Secret) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())
}

fn hint(secret: &Secret, random: &[u8]) -> Vec<u8> {
    let signed = hmac::sign(&key(secret), &[b"hint", random].concat());
    signed.as_ref()[..HINT_BYTES].to_vec()
}

fn until_revoked(io: BoxedIo, secrets: &Secrets, secret: &Secret) -> BoxedIo {
    let (peer, local) = (io.peer(), io.local());
    BoxedIo::new(Revocable::new(io, secrets.revoked(secret.clone()))).at(peer, local)
}

/// Accepts a connection from another node.
pub(super) async fn accept(mut io: BoxedIo, secrets: &Secrets, random: &dyn Random) -> io::Result<BoxedIo> {
    let (mut greeting, mut client) = ([0; GREETING.len()], [0; NONCE_BYTES]);
    io.read_exact(&mut greeting).await?;
    if greeting != *GREETING {
        return Err(refused("the other end does not use the cluster's secret: set --cluster-secret-file on all nodes"));
    }
    io.read_exact(&mut client).await?;
    let (random_part, hints) = client.split_at(RANDOM_BYTES);
    let is_offered = |secret: &&Secret| {
        let expected = hint(secret, random_part);
        hints.chunks(HINT_BYTES).any(|offered| offered == expected)
    };
    let own = secrets.all();
    // A client with another secret gets an answer too, so that it can name the cause.
    let secret =
        own.iter().find(is_offered).or(own.first()).ok_or_else(|| refused("this node has no cluster secret"))?;
    let key = key(secret);
    let server = nonce(random);
    let proof = hmac::sign(&key, &statement("server", &client, &server));
    io.write_all(&[&server, proof.as_ref()].concat()).await?;
    io.flush().await?;
    let mut proof = [0; PROOF_BYTES];
    let closed = |_| refused("the other end has another cluster secret, or has closed the connection");
    io.read_exact(&mut proof).await.map_err(closed)?;
    hmac::verify(&key, &statement("client", &client, &server), &proof)
        .map_err(|_| refused("the other end has another cluster secret"))?;
    Ok(until_revoked(io, secrets, secret))
}

/// Greets another node. Also returns whether that has chosen the newest secret of this node.
pub(super) async fn connect(mut io: BoxedIo, secrets: &Secrets, random: &dyn Random) -> io::Result<(BoxedIo, bool)> {
    let own = secrets.all();
    let mut client = nonce(random);
    let (random_part, hints) = client.split_at_mut(RANDOM_BYTES);
    for (place, secret) in hints.chunks_mut(HINT_BYTES).zip(&own) {
        place.copy_from_slice(&hint(secret, random_part));
    }
    io.write_all(&[&GREETING[..], &client].concat()).await?;
    io.flush().await?;
    let (mut server, mut proof) = ([0; NONCE_BYTES], [0; PROOF_BYTES]);
    // A node without a secret begins with HTTP/2, so silence has another cause. With TLS 1.3, a refused certificate shows only now.
    io.read_exact(&mut server[..1]).await.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => explained(error),
        _ => io::Error::new(
            io::ErrorKind::ConnectionAborted,
            "the node has closed the connection without an answer; its log may have the reason",
        ),
    })?;
    let closed = |_| refused("the node does not use the cluster's secret: set --cluster-secret-file on all nodes");
    io.read_exact(&mut server[1..]).await.map_err(closed)?;
    io.read_exact(&mut proof).await.map_err(closed)?;
    let is_proven =
        |secret: &&Secret| hmac::verify(&key(secret), &statement("server", &client, &server), &proof).is_ok();
    let secret = own.iter().find(is_proven).ok_or_else(|| refused("the node has another cluster secret, or none"))?;
    io.write_all(hmac::sign(&key(secret), &statement("client", &client, &server)).as_ref()).await?;
    io.flush().await?;
    Ok((until_revoked(io, secrets, secret), own.first() == Some(secret)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_node_world::OsRandom;

    use super::*;

    /// The secrets of a node whose file has had each of these letters in turn.
    fn secrets(history: &str) -> Secrets {
        let secrets = Secrets::new(Secret::new(&history[..1]));
        for letter in history.bytes() {
            secrets.add(Secret::new([letter]));
        }
        secrets
    }

    async fn greet(client: &Secrets, server: &Secrets) -> (io::Result<(BoxedIo, bool)>, io::Result<BoxedIo>) {
        let (near, far) = tokio::io::duplex(1_000);
        tokio::join!(connect(BoxedIo::new(near), client, &OsRandom), accept(BoxedIo::new(far), server, &OsRandom))
    }

    #[tokio::test]
    async fn nodes_connect_in_each_state_of_a_rotation() {
        for (client, server, uses_newest) in [
            ("ab", "a", false),
            ("a", "ab", true),
            ("ab", "ab", true),
            ("b", "ab", true),
            ("ab", "b", true),
            ("ab", "ac", false),
            ("aba", "ab", false),
            ("aba", "a", true),
            ("abcdefg", "a", false),
            ("a", "abcdefg", true),
        ] {
            let (near, far) = greet(&secrets(client), &secrets(server)).await;
            assert_eq!((near.unwrap().1, far.is_ok()), (uses_newest, true), "{client} to {server}");
        }
    }

    #[tokio::test]
    async fn a_revoked_secret_ends_only_its_own_connections() {
        let server = secrets("ab");
        let mut connections = Vec::new();
        for client in ["a", "b"] {
            let (near, far) = greet(&secrets(client), &server).await;
            connections.push((near.unwrap().0, far.unwrap()));
        }
        server.revoke_earlier();
        for ((mut near, mut far), expected) in connections.into_iter().zip([None, Some(7)]) {
            near.write_u8(7).await.unwrap();
            assert_eq!(far.read_u8().await.ok(), expected);
        }
        assert!(greet(&secrets("a"), &server).await.1.is_err());
    }

    #[tokio::test]
    async fn both_ends_must_know_the_secret() {
        let (near, far) = greet(&secrets("a"), &secrets("a")).await;
        let (mut near, mut far) = (near.unwrap().0, far.unwrap());
        near.write_all(b"hello").await.unwrap();
        let mut heard = [0; 5];
        far.read_exact(&mut heard).await.unwrap();
        assert_eq!(&heard, b"hello", "nothing of the handshake is left");

        let (near, far) = greet(&secrets("a"), &secrets("b")).await;
        assert!(near.err().unwrap().to_string().contains("another cluster secret"));
        assert!(far.err().unwrap().to_string().contains("another cluster secret"));
    }

    #[tokio::test]
    async fn an_end_without_the_secret_is_refused() {
        let secret = secrets("a");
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
