//! The first line of a script or library, such as `#!lua flags=no-writes` or `#!lua name=queue`.

use crate::failure::{Failure, Outcome, excerpt};

/// The last three have no effect: scripts run on the leader, and there are no slots.
const FLAG_NAMES: [&str; 5] = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

pub(crate) const INVALID_NAME: &str =
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

/// The flags that a script or function declares.
#[derive(Clone, Copy, Default)]
pub(crate) struct Flags([bool; FLAG_NAMES.len()]);

impl Flags {
    /// Sets a flag. Returns `None` if the name is unknown.
    pub(crate) fn set(&mut self, name: &[u8]) -> Option<()> {
        let (_, flag) = FLAG_NAMES.iter().zip(&mut self.0).find(|(known, _)| known.as_bytes() == name)?;
        *flag = true;
        Some(())
    }

    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
        FLAG_NAMES.into_iter().zip(self.0).filter_map(|(name, is_set)| is_set.then_some(name))
    }

    pub(crate) fn has_no_writes(self) -> bool {
        self.0[0]
    }

    pub(crate) fn allows_oom(self) -> bool {
        self.0[1]
    }
}

/// Returns the flags of a script, or `None` if it has no shebang, and its Lua code.
pub(crate) fn parse_script(body: &[u8]) -> Outcome<(Option<Flags>, &[u8])> {
    if !body.starts_with(b"#!") {
        return Ok((None, body));
    }
    let (engine, options, code) = split(body).ok_or_else(|| Failure::err("Invalid script shebang"))?;
    if engine != b"lua" {
        return Err(Failure::err(format!("Unexpected engine in script shebang: #!{}", excerpt(engine))));
    }
    let mut flags = Flags::default();
    for option in options {
        let unknown = || Failure::err(format!("Unknown lua shebang option: {}", excerpt(option)));
        let names = option.strip_prefix(b"flags=").ok_or_else(unknown)?;
        for name in names.split(|byte| *byte == b',').filter(|_| !names.is_empty()) {
            let unexpected = || Failure::err(format!("Unexpected flag in script shebang: {}", excerpt(name)));
            flags.set(name).ok_or_else(unexpected)?;
        }
    }
    Ok((Some(flags), code))
}

/// Returns the name of a library and its Lua code.
pub(crate) fn parse_library(body: &[u8]) -> Outcome<(String, &[u8])> {
    if !body.starts_with(b"#!") {
        return Err(Failure::err("Missing library metadata"));
    }
    let (engine, options, code) = split(body).ok_or_else(|| Failure::err("Invalid library metadata"))?;
    let mut name = None;
    for option in options {
        let Some((_, value)) = option.split_at_checked(5).filter(|(key, _)| key.eq_ignore_ascii_case(b"name=")) else {
            return Err(Failure::err(format!("Invalid metadata value given: {}", excerpt(option))));
        };
        if name.replace(value).is_some() {
            return Err(Failure::err("Invalid metadata value, name argument was given multiple times"));
        }
    }
    let name = match name.ok_or_else(|| Failure::err("Library name was not given"))? {
        [b'"', name @ .., b'"'] | [b'\'', name @ .., b'\''] | name => name,
    };
    let name = valid_name(name).ok_or_else(|| Failure::err(INVALID_NAME))?;
    if !engine.eq_ignore_ascii_case(b"lua") {
        return Err(Failure::err(format!("Engine '{}' not found", excerpt(engine))));
    }
    Ok((name, code))
}

/// Returns `name` if it is a valid name for a library or a function.
pub(crate) fn valid_name(name: &[u8]) -> Option<String> {
    let is_valid = !name.is_empty() && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_');
    is_valid.then(|| String::from_utf8_lossy(name).into_owned())
}

/// Returns the engine, the options and the code. The code starts with the line end, so that its line numbers stay the
/// same.
fn split(body: &[u8]) -> Option<(&[u8], impl Iterator<Item = &[u8]>, &[u8])> {
    let (line, code) = body.split_at_checked(memchr::memchr(b'\n', body)?)?;
    let mut words = line.get(2..)?.split(u8::is_ascii_whitespace);
    Some((words.next()?, words.filter(|word| !word.is_empty()), code))
}
