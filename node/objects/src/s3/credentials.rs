//! Credentials for S3 in a file. The file is read for each request, so that keys can be replaced without a restart.

use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use object_store::CredentialProvider;
use object_store::aws::AwsCredential;

use crate::threads::Threads;

/// How long the start of a program waits for the file.
const CHECK_TIME: Duration = Duration::from_secs(2);
/// Threads that read the file.
const READS_MAX: usize = 2;

/// A file with the lines `aws_access_key_id = …`, `aws_secret_access_key = …`, and perhaps `aws_session_token = …`.
#[derive(Debug)]
pub(crate) struct CredentialsFile {
    path: PathBuf,
    threads: Threads,
}

impl CredentialsFile {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, threads: Threads::new(READS_MAX) }
    }

    /// Fails if the file is missing or invalid. A file system that hangs must not keep a node from starting: the requests report it.
    pub(super) fn check(&self) -> Result<(), String> {
        let (sender, receiver) = mpsc::channel();
        let path = self.path.clone();
        let read = move || drop(sender.send(std::fs::read(path)));
        std::thread::Builder::new().spawn(read).map_err(|error| error.to_string())?;
        receiver.recv_timeout(CHECK_TIME).map_or(Ok(()), |content| self.parse(content).map(drop))
    }

    /// Fails with a message that contains nothing of the content.
    pub(crate) fn parse(&self, content: std::io::Result<Vec<u8>>) -> Result<AwsCredential, String> {
        let in_file = |problem: String| format!("{}: {problem}", self.path.display());
        let content = content.map_err(|error| in_file(error.to_string()))?;
        let text = millstream_text::encoding::decode(&content).map_err(|error| in_file(error.to_string()))?;
        let optional = |name: &str| {
            let settings = text.lines().filter_map(|line| line.split_once('='));
            let mut found =
                settings.filter(|(key, _)| key.trim().trim_start_matches("export ").eq_ignore_ascii_case(name));
            match (found.next(), found.next()) {
                (_, Some(_)) => Err(in_file(format!("{name} is set twice; the file must have only one profile"))),
                (first, None) => first.map(|(_, value)| checked(name, value).map_err(in_file)).transpose(),
            }
        };
        let required = |name| optional(name)?.ok_or_else(|| in_file(format!("a line `{name} = …` is missing")));
        Ok(AwsCredential {
            key_id: required("aws_access_key_id")?,
            secret_key: required("aws_secret_access_key")?,
            token: optional("aws_session_token")?,
        })
    }
}

/// A value without spaces and quotes around it. It must fit into a header.
pub(crate) fn checked(name: &str, value: &str) -> Result<String, String> {
    let value = value.trim().trim_matches(['"', '\'']);
    if value.is_empty() || !value.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(format!("{name} must consist of ASCII letters, digits and punctuation"));
    }
    Ok(value.to_owned())
}

#[async_trait::async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let path = self.path.clone();
        let parsed = self.parse(self.threads.run(move |_| std::fs::read(path)).await);
        parsed.map(Arc::new).map_err(|problem| object_store::Error::Generic { store: "S3", source: problem.into() })
    }
}
