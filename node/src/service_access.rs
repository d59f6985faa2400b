//! Finds paths that work for the user who runs `config check`, but not for the systemd service.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::config_file::NamedPath;

/// The user of the service. If it does not exist, systemd chooses an id that owns no files.
const USER: &str = "millstream-node";
const NOBODY: u32 = 65_534;
const UNIT: &str = "millstream-node.service";
const UNIT_DIRECTORIES: [&str; 4] =
    ["/etc/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];
/// What `ProtectHome` and `DynamicUser` hide from the service.
const HIDDEN: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// The service on this machine.
#[derive(Default)]
pub(crate) struct Service {
    is_installed: bool,
    /// `None` if this process cannot act as that user.
    user: Option<User>,
}

#[derive(Clone)]
struct User {
    id: u32,
    /// The primary group first.
    groups: Vec<u32>,
}

impl Service {
    pub(crate) fn find() -> Self {
        if !UNIT_DIRECTORIES.iter().any(|directory| Path::new(directory).join(UNIT).exists()) {
            return Self::default();
        }
        let user = ids("-u").zip(ids("-G")).and_then(|(id, groups)| Some(User { id: *id.first()?, groups }));
        let user = user.unwrap_or_else(|| User { id: NOBODY, groups: vec![NOBODY] });
        // SAFETY: the call has no requirements.
        let is_root = unsafe { libc::geteuid() } == 0;
        Self { is_installed: true, user: is_root.then_some(user) }
    }

    /// A warning if the service could not use the path.
    pub(crate) fn warning(&self, NamedPath { key, path, is_file }: &NamedPath) -> Option<String> {
        let problem = if path.is_relative() {
            "is relative, so it depends on the working directory, which is / for a systemd service: use an absolute path".to_owned()
        } else if let Some(hidden) = HIDDEN.iter().find(|hidden| self.is_installed && is_below(path, hidden)) {
            format!("is in {hidden}, which the systemd service cannot see: move it elsewhere")
        } else if *is_file && self.user.as_ref().is_some_and(|user| matches!(user.can_read(path), Ok(false))) {
            format!(
                "cannot be read by the user {USER} of the systemd service: make that user its owner, and check the directories \
                 above it"
            )
        } else {
            return None;
        };
        Some(format!("{key}: {} {problem}", path.display()))
    }
}

fn is_below(path: &Path, directory: &str) -> bool {
    path.starts_with(directory) || path.canonicalize().is_ok_and(|target: PathBuf| target.starts_with(directory))
}

/// The numbers that `id` prints for the user of the service.
fn ids(flag: &str) -> Option<Vec<u32>> {
    let output = Command::new("id").args([flag, USER]).output().ok().filter(|output| output.status.success())?;
    String::from_utf8(output.stdout).ok()?.split_whitespace().map(|id| id.parse().ok()).collect()
}

impl User {
    /// Asks a process of this user, so that links, parent directories and access control lists count.
    fn can_read(&self, path: &Path) -> io::Result<bool> {
        let Self { id, groups } = self.clone();
        let group = groups.first().copied().unwrap_or(NOBODY);
        let become_user = move || {
            // SAFETY: the pointer is valid for that number of groups.
            let has_failed = unsafe {
                libc::setgroups(groups.len() as _, groups.as_ptr()) != 0
                    || libc::setgid(group) != 0
                    || libc::setuid(id) != 0
            };
            if has_failed { Err(io::Error::last_os_error()) } else { Ok(()) }
        };
        let mut test = Command::new("test");
        // SAFETY: the closure only makes system calls.
        unsafe { test.arg("-r").arg(path).pre_exec(become_user) };
        Ok(test.status()?.success())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::fs::{self, Permissions};
    use std::io::Write;
    use std::os::unix::fs::{PermissionsExt, chown};

    use super::*;

    fn warning(service: &Service, path: impl Into<PathBuf>) -> String {
        service.warning(&NamedPath { key: "tls-key".into(), path: path.into(), is_file: true }).unwrap_or_default()
    }

    #[test]
    fn relative_and_hidden_paths_get_a_warning() {
        let (absent, installed) = (Service::default(), Service { is_installed: true, user: None });
        assert!(warning(&absent, "certs/key.pem").starts_with("tls-key: certs/key.pem is relative"));
        assert!(warning(&installed, "/home/ada/key.pem").contains("is in /home, which the systemd service cannot see"));
        assert_eq!([warning(&absent, "/home/ada/key.pem"), warning(&installed, "/etc/key.pem")], ["", ""]);
    }

    #[test]
    fn a_file_that_only_root_can_read_gets_a_warning() {
        let (folder, further_group) = (tempfile::tempdir_in("/tmp").unwrap(), 4_242);
        let key = folder.path().join("key.pem");
        fs::write(&key, "key").unwrap();
        if chown(&key, Some(0), Some(further_group)).is_err() {
            // The test harness hides the output of `eprintln!` in a test that passes. The gate looks for this line.
            return io::stderr().write_all(b"\nskipped: the check of file permissions needs root\n").unwrap();
        }
        let service =
            Service { is_installed: false, user: Some(User { id: NOBODY, groups: vec![NOBODY, further_group] }) };
        for (of_folder, of_key, is_readable) in [(0o755, 0o600, false), (0o755, 0o640, true), (0o700, 0o644, false)] {
            fs::set_permissions(folder.path(), Permissions::from_mode(of_folder)).unwrap();
            fs::set_permissions(&key, Permissions::from_mode(of_key)).unwrap();
            let warning = warning(&service, &key);
            assert_eq!(!warning.contains("cannot be read by the user millstream-node"), is_readable, "{of_key:o}");
        }
    }
}
