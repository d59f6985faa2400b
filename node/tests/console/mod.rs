//! The console over HTTP. `node/interop/console` tests it in a browser.

mod actions;
mod archive;
mod confirmations;
mod dead_letters;
mod deployments;
mod inputs;
mod lists;
mod pages;
mod protection;
mod settings;
mod states;

use millstream_node::config::Config;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::resp::support::with_resp;
use crate::support::Cluster;

const FORM: &str = "Content-Type: application/x-www-form-urlencoded";

fn with_console(config: &mut Config) {
    with_resp(config);
    config.console.listen = Some(format!("n{}:7424", config.node_id));
}

#[derive(Debug)]
struct Page {
    status: u16,
    head: String,
    body: String,
}

impl Page {
    fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }

    /// The address of the link to the next page.
    fn next(&self) -> Option<String> {
        let (_, rest) = self.body.split_once("rel=\"next\" href=\"")?;
        Some(rest.split_once('"')?.0.replace("&#38;", "&"))
    }

    /// The address of the first link with this content.
    #[track_caller]
    fn link(&self, content: &str) -> String {
        let (before, _) = self.body.split_once(&format!(">{content}</a>")).expect("a link with this content");
        let (_, rest) = before.rsplit_once("href=\"").expect("an address");
        rest.split('"').next().unwrap_or_default().replace("&#38;", "&")
    }

    /// The value of a hidden field.
    fn hidden(&self, name: &str) -> &str {
        let rest = self.body.split_once(&format!("type=\"hidden\" name=\"{name}\" value=\""));
        rest.and_then(|(_, rest)| rest.split('"').next()).unwrap_or_default()
    }

    #[track_caller]
    fn check(&self, status: u16, parts: &[&str]) -> &Self {
        assert_eq!(self.status, status, "{self:#?}");
        for part in parts {
            assert!(self.body.contains(part), "{part:?} is not in {}", self.body);
        }
        self
    }
}

/// Sends one request. Returns `None` if the connection ends without a response.
async fn exchange(io: impl AsyncRead + AsyncWrite, request: &str, headers: &[&str], body: &str) -> Option<Page> {
    let head =
        [&format!("{request} HTTP/1.1"), "Connection: close", &format!("Content-Length: {}", body.len())].join("\r\n");
    let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
    let request = format!("{head}\r\n{headers}\r\n{body}");
    let ((mut reader, mut writer), mut response) = (tokio::io::split(io), String::new());
    // The console does not read the rest of a request that it refuses.
    let (_, read) = tokio::join!(writer.write_all(request.as_bytes()), reader.read_to_string(&mut response));
    read.ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    Some(Page { status: head[9..12].parse().expect("a status"), head: head.to_owned(), body: body.to_owned() })
}

/// Sends what a browser sends from a page of the console.
struct Browser<'a> {
    cluster: &'a Cluster,
    node: u64,
    cookie: String,
}

impl<'a> Browser<'a> {
    fn new(cluster: &'a Cluster, node: u64) -> Self {
        Self { cluster, node, cookie: String::new() }
    }

    async fn send(&self, request: &str, headers: &[&str], body: &str) -> Page {
        let io = self.cluster.network.connect(&format!("n{}:7424", self.node)).expect("the console listens");
        let cookie = format!("Cookie: {}", self.cookie);
        exchange(io, request, &[&[cookie.as_str()], headers].concat(), body).await.expect("a response")
    }

    async fn get(&self, link: &str) -> Page {
        self.send(&format!("GET {link}"), &["Host: localhost:7424"], "").await
    }

    async fn post(&self, link: &str, form: &str) -> Page {
        let headers = ["Host: localhost:7424", "Origin: http://localhost:7424", FORM];
        self.send(&format!("POST {link}"), &headers, form).await
    }

    /// Executes an action whose form shows `impact`, and returns the page to which it leads.
    async fn act_after(&self, parameters: &str, form: &str, impact: &[&str]) -> Page {
        let link = format!("/action?{parameters}");
        let opened = self.get(&link).await;
        opened.check(200, &["<form class=\"card form"]);
        let mut sent = self.post(&link, &format!("{form}&last={}", opened.hidden("last"))).await;
        if sent.status == 200 {
            let reviewed = sent.check(200, impact).hidden("reviewed");
            sent = self.post(&link, &format!("{form}&reviewed={reviewed}")).await;
        } else {
            assert!(!opened.check(200, impact).body.contains(">Continue</button>"), "no review in {sent:?}");
        }
        self.get(sent.check(303, &[]).header("location")).await
    }

    /// Executes an action, and returns the page to which it leads.
    async fn act(&self, parameters: &str, form: &str) -> Page {
        self.act_after(parameters, form, &[]).await
    }

    async fn log_in(&mut self, user: &str, password: &str) -> Page {
        let page = self.post("/login", &format!("user={user}&password={password}")).await;
        page.header("set-cookie").split(';').next().unwrap_or_default().clone_into(&mut self.cookie);
        page
    }
}
