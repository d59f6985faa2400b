//! The file with the saved profiles.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::error::CliError;
use crate::parse;

/// 1 MiB holds thousands of profiles.
const BYTES_MAX: u64 = 1 << 20;

/// How to connect to a cluster. It has no password, and its paths are absolute.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Profile {
    pub(crate) endpoints: Vec<String>,
    pub(crate) user: Option<String>,
    pub(crate) password_file: Option<PathBuf>,
    pub(crate) tls_ca: Option<PathBuf>,
    pub(crate) tls_cert: Option<PathBuf>,
    pub(crate) tls_key: Option<PathBuf>,
}

impl Profile {
    /// Completes the endpoints, and says why the profile is not valid. The message contains no endpoint.
    pub(super) fn check(&mut self) -> Result<(), String> {
        if self.endpoints.is_empty() {
            return Err("no endpoints".to_owned());
        }
        for endpoint in &mut self.endpoints {
            if endpoint.contains('@') {
                return Err(
                    "a profile holds no password: use --user and --password-file, not user:password@".to_owned()
                );
            }
            *endpoint = parse::endpoint(endpoint)?;
        }
        let files = [&self.password_file, &self.tls_ca, &self.tls_cert, &self.tls_key];
        match files.into_iter().flatten().find(|path| path.is_relative()) {
            Some(path) => Err(format!("{} is not an absolute path", path.display())),
            None => Ok(()),
        }
    }
}

/// The content of the file.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Profiles {
    /// The profile for commands that name neither a profile nor endpoints.
    pub(super) default: Option<String>,
    #[serde(default)]
    pub(super) profiles: BTreeMap<String, Profile>,
}

impl Profiles {
    /// Reads the user's file. Without one, there are no profiles.
    ///
    /// # Errors
    ///
    /// [`CliError::Usage`] if the file is unreadable or damaged.
    pub(super) fn load() -> Result<Self, CliError> {
        // A home directory that this user cannot enter, as after `su`, must not stop commands that need no profile.
        path().filter(|path| path.exists()).map_or_else(|| Ok(Self::default()), |path| Self::read(&path))
    }

    /// Changes the user's file atomically, or creates it with mode 0600.
    ///
    /// # Errors
    ///
    /// Those of `change`, and [`CliError::Usage`] if the file is damaged or cannot be written. It is then unchanged.
    pub(super) fn update(change: impl FnOnce(&mut Self) -> Result<(), CliError>) -> Result<(), CliError> {
        let path = path().ok_or_else(|| CliError::Usage("profiles need HOME or XDG_CONFIG_HOME".to_owned()))?;
        // A link, as into a repository of settings, stays a link.
        let path = path.canonicalize().unwrap_or(path);
        let directory = path.parent().unwrap_or(&path);
        let cannot_write = |error: &dyn Display| CliError::Usage(format!("cannot write {}: {error}", path.display()));
        let lock = lock(directory).map_err(|error| cannot_write(&error))?;
        let mut profiles = Self::read(&path)?;
        change(&mut profiles)?;
        let text = toml::to_string(&profiles).map_err(|error| cannot_write(&error))?;
        if BYTES_MAX < text.len() as u64 {
            return Err(cannot_write(&"it would be larger than 1 MiB"));
        }
        replace(directory, &path, &text).and_then(|()| lock.sync_all()).map_err(|error| cannot_write(&error))
    }

    /// # Errors
    ///
    /// [`CliError::Usage`] if there is no such profile.
    pub(super) fn get(&self, name: &str) -> Result<&Profile, CliError> {
        let problem = || CliError::Usage(format!("there is no profile {name:?}; `millstream profile list` shows all"));
        self.profiles.get(name).ok_or_else(problem)
    }

    fn read(path: &Path) -> Result<Self, CliError> {
        let mut content = Vec::new();
        match File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut content)) {
            Ok(_) => Self::parse(&content).map_err(|problem| {
                CliError::Usage(format!("{}: {problem}. Correct or delete this file", path.display()))
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(CliError::Usage(format!("cannot read {}: {error}", path.display()))),
        }
    }

    fn parse(content: &[u8]) -> Result<Self, String> {
        if BYTES_MAX < content.len() as u64 {
            return Err("larger than 1 MiB".to_owned());
        }
        let text = millstream_text::encoding::decode(content).map_err(|error| error.to_string())?;
        // The full error would quote the line, which may contain a password.
        let mut profiles: Self = toml::from_str(&text).map_err(|error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            format!("line {}: {}", 1 + before.filter(|byte| *byte == b'\n').count(), error.message())
        })?;
        for (name, profile) in &mut profiles.profiles {
            profile.check().map_err(|problem| format!("profile {name:?}: {problem}"))?;
        }
        Ok(profiles)
    }
}

/// `None` if the user has no directory for settings. The XDG specification says to ignore relative paths.
fn path() -> Option<PathBuf> {
    let directory = |variable| std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
    let settings = directory("XDG_CONFIG_HOME").or_else(|| Some(directory("HOME")?.join(".config")))?;
    Some(settings.join("millstream/profiles.toml"))
}

/// Creates the directory and locks it, so that concurrent commands do not undo each other's changes.
fn lock(directory: &Path) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let directory = File::open(directory)?;
    // NFS cannot lock directories. The file is still replaced atomically there.
    let _ = directory.lock();
    Ok(directory)
}

fn replace(directory: &Path, path: &Path, text: &str) -> io::Result<()> {
    // A temporary file has mode 0600.
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path).map(drop).map_err(|error| error.error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_from_windows_is_read() {
        let text = "\u{feff}default = \"a\"\r\n\r\n[profiles.a]\r\nendpoints = [\"node-1\"]\r\nuser = \"ada\"\r\n";
        let profiles = Profiles::parse(text.as_bytes()).expect("valid");
        let expected =
            Profile { endpoints: vec!["node-1:7420".into()], user: Some("ada".into()), ..Profile::default() };
        assert_eq!((profiles.default.as_deref(), profiles.get("a").ok()), (Some("a"), Some(&expected)));
        assert_eq!(Profiles::parse(b""), Ok(Profiles::default()));
    }

    #[test]
    fn an_error_names_the_place_and_no_password() {
        for (content, expected) in [
            (&b"[profiles.a]\nendpoints = ['n']\npassword = 'secret'"[..], "line 3: unknown field `password`"),
            (b"\n[profiles.a", "line 2: "),
            (b"[profiles.a]\nendpoints = ['ada:secret@n']", "profile \"a\": a profile holds no password"),
            (b"[profiles.a]\nendpoints = []", "profile \"a\": no endpoints"),
            (b"[profiles.a]\nendpoints = ['n']\ntls_ca = 'ca.pem'", "profile \"a\": ca.pem is not an absolute path"),
            (b"d\0", "contains a zero byte"),
            (b"\xf6", "not valid UTF-8"),
            (&[b' '; BYTES_MAX as usize + 1], "larger than 1 MiB"),
        ] {
            let problem = Profiles::parse(content).expect_err("not valid");
            assert!(problem.starts_with(expected) && !problem.contains("secret"), "{problem}");
        }
    }
}
