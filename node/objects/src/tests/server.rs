//! An S3 server on loopback, whose responses a test writes.

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::*;

const KEYS: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "hidden-id"),
    ("AWS_SECRET_ACCESS_KEY", "hidden-key"),
    ("AWS_SESSION_TOKEN", "hidden/token"),
];

pub(super) fn environment(variables: &[(&str, &str)]) -> impl Fn(&str) -> Option<String> {
    |name| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned())
}

pub(super) struct Server(TcpListener);

pub(super) struct Request {
    pub(super) head: String,
    pub(super) connection: BufReader<TcpStream>,
    pub(super) unread_bytes: usize,
}

impl Server {
    /// Also returns its store `s3://bucket/a`.
    pub(super) async fn start(options: S3Options) -> (Self, Arc<dyn ObjectStore>) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        socket.set_reuseport(true).unwrap();
        let listener = socket.listen(16).unwrap();
        let options = S3Options { endpoint: Some(format!("http://{}", listener.local_addr().unwrap())), ..options };
        (Self(listener), Arc::new(s3::open("bucket/a", &options, &environment(&KEYS)).unwrap()))
    }

    /// The returned socket refuses connections, and keeps the port from other programs.
    pub(super) fn stop(self) -> TcpSocket {
        let (address, socket) = (self.0.local_addr().unwrap(), TcpSocket::new_v4().unwrap());
        socket.set_reuseport(true).unwrap();
        socket.bind(address).unwrap();
        socket
    }

    pub(super) async fn accept(&self) -> Request {
        let connection = BufReader::new(self.0.accept().await.unwrap().0);
        let mut request = Request { head: String::new(), connection, unread_bytes: 0 };
        while !request.head.ends_with("\r\n\r\n") {
            assert_ne!(request.connection.read_line(&mut request.head).await.unwrap(), 0);
        }
        request.unread_bytes = request.header("content-length").map_or(0, |length| length.parse().unwrap());
        request
    }

    pub(super) async fn answer(&self, status: u16, body: &str) -> Request {
        self.accept().await.answer(status, "", body).await
    }
}

impl Request {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    pub(super) async fn read(&mut self, bytes: usize) {
        self.unread_bytes -= self.connection.read_exact(&mut vec![0; bytes]).await.unwrap();
    }

    pub(super) async fn send_head(&mut self, status: u16, headers: &str, length: usize) {
        self.read(self.unread_bytes).await;
        let head =
            format!("HTTP/1.1 {status} \r\n{headers}etag: 1\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
        self.connection.write_all(head.as_bytes()).await.unwrap();
    }

    pub(super) async fn answer(mut self, status: u16, headers: &str, body: &str) -> Self {
        self.send_head(status, headers, body.len()).await;
        self.connection.write_all(body.as_bytes()).await.unwrap();
        self
    }
}
