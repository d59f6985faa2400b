//! The rules of ACL SETUSER.
//!
//! Payloads are always checked, so the rules about them are accepted and have no effect. The same holds for rules about commands
//! that only Redis has.

use std::borrow::Cow;
use std::fmt;
use std::num::NonZeroU32;

use millstream_streams::redis::{CATEGORIES, CommandSpec, table};
use millstream_streams::{DEFAULT_USER, PasswordHash, StreamPattern, User, UserLimits};

use super::action_set::ActionSet;
use super::redis_commands;

/// A rule that cannot be applied.
#[derive(Debug, PartialEq, Eq)]
pub struct RuleError {
    /// As it may be shown: without a password.
    rule: String,
    problem: &'static str,
}

impl fmt::Display for RuleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Error in ACL SETUSER modifier '{}': {}", self.rule, self.problem)
    }
}

const SYNTAX: &str = "Syntax error";
const UNKNOWN_NAME: &str = "Unknown command or category name in ACL";
const FIRST_ARGUMENT_OF_SUBCOMMAND: &str = "Allowing first-arg of a subcommand is not supported";
const NO_SUCH_PASSWORD: &str = "The password you are trying to remove from the user does not exist";
const BAD_HASH: &str =
    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
const PATTERN_AFTER_ALL: &str = "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not \
                                 have any effect. Try 'resetkeys' to start with an empty list of patterns";

const CHANNEL_AFTER_ALL: &str = "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not \
                                 have any effect. Try 'resetchannels' to start with an empty list of channels";

const UNKNOWN_LIMIT: &str = "The limits of a user are max-connections, max-write-rate and max-script-ms";
const BAD_NUMBER: &str = "The limit must be a whole number from 1 to 4294967295, or none";
const BAD_RATE: &str = "The limit must be the bytes per second, such as 4MiB, or none";

const WRITE_RATE: &str = "max-write-rate";

/// The pattern that permits all channels, and all patterns of PSUBSCRIBE.
pub(super) const ALL_CHANNELS: &str = "*";

/// A new user, which may do nothing.
pub(crate) fn created(name: &str) -> User {
    User {
        name: name.to_owned(),
        enabled: false,
        no_password: false,
        passwords: Vec::new(),
        commands: "-@all".to_owned(),
        patterns: Vec::new(),
        channels: stored_channels(name, Vec::new()),
        limits: None,
    }
}

/// A user that may do everything once it is enabled and has a password.
pub fn unrestricted(name: &str) -> User {
    let channels = stored_channels(name, vec![ALL_CHANNELS.to_owned()]);
    User { commands: "+@all".to_owned(), patterns: vec![all_streams()], channels, ..created(name) }
}

/// The channels of a user that has no rules about them, as in Redis.
fn initial_channels(name: &str) -> Vec<String> {
    if name == DEFAULT_USER { vec![ALL_CHANNELS.to_owned()] } else { Vec::new() }
}

/// The value of [`User::channels`]. It is `None` for the initial channels.
fn stored_channels(name: &str, channels: Vec<String>) -> Option<Vec<String>> {
    (channels != initial_channels(name)).then_some(channels)
}

/// The patterns of the channels that a user may access.
pub(super) fn channels(user: &User) -> Cow<'_, [String]> {
    user.channels.as_deref().map_or_else(|| initial_channels(&user.name).into(), Cow::Borrowed)
}

fn all_streams() -> StreamPattern {
    StreamPattern { pattern: "*".to_owned(), read: true, write: true }
}

/// Applies a rule.
pub(crate) fn change(user: &mut User, rule: &str) -> Result<(), RuleError> {
    apply(user, rule).map_err(|problem| {
        let rule = match rule.chars().next() {
            Some(kind @ ('>' | '<' | '#' | '!')) => format!("{kind}(hidden)"),
            _ => rule.to_owned(),
        };
        RuleError { rule, problem }
    })
}

fn apply(user: &mut User, rule: &str) -> Result<(), &'static str> {
    match rule.to_ascii_lowercase().as_str() {
        "on" => user.enabled = true,
        "off" => user.enabled = false,
        "nopass" => (user.no_password, user.passwords) = (true, Vec::new()),
        "resetpass" => (user.no_password, user.passwords) = (false, Vec::new()),
        "allkeys" => user.patterns = vec![all_streams()],
        "resetkeys" => user.patterns.clear(),
        "allcommands" => user.commands = "+@all".to_owned(),
        "nocommands" => user.commands = "-@all".to_owned(),
        "reset" => *user = created(&user.name),
        "allchannels" => add_channel(user, ALL_CHANNELS)?,
        "resetchannels" => user.channels = stored_channels(&user.name, Vec::new()),
        "" | "sanitize-payload" | "skip-sanitize-payload" | "clearselectors" => {}
        _ => return apply_with_value(user, rule),
    }
    Ok(())
}

fn apply_with_value(user: &mut User, rule: &str) -> Result<(), &'static str> {
    let kind = rule.chars().next().ok_or(SYNTAX)?;
    let value = rule.get(kind.len_utf8()..).unwrap_or_default();
    match kind {
        '>' => add_password(user, hash(value.as_bytes())),
        '#' => add_password(user, parse_hash(value)?),
        '<' => remove_password(user, hash(value.as_bytes()))?,
        '!' => remove_password(user, parse_hash(value)?)?,
        '~' => add_pattern(user, value, true, true)?,
        '%' => {
            let (access, pattern) = value.split_once('~').unwrap_or((value, ""));
            let access = access.to_ascii_uppercase();
            if !["R", "W", "RW", "WR"].contains(&access.as_str()) {
                return Err(SYNTAX);
            }
            add_pattern(user, pattern, access.contains('R'), access.contains('W'))?;
        }
        '&' => add_channel(user, value)?,
        '+' | '-' => change_commands(&mut user.commands, kind, value)?,
        '(' => return Err("Selectors are not supported in Millstream"),
        _ => change_limit(user, rule)?,
    }
    Ok(())
}

/// The limits with their names in rules.
fn named_limits(limits: &mut UserLimits) -> [(&'static str, &mut Option<u64>); 3] {
    let UserLimits { max_connections, max_write_rate, max_script_ms } = limits;
    [("max-connections", max_connections), (WRITE_RATE, max_write_rate), ("max-script-ms", max_script_ms)]
}

/// Applies a rule such as `max-connections=100` or `max-connections=none`.
fn change_limit(user: &mut User, rule: &str) -> Result<(), &'static str> {
    let (given, value) = rule.split_once('=').ok_or(SYNTAX)?;
    let mut limits = user.limits.unwrap_or_default();
    let found = named_limits(&mut limits).into_iter().find(|(name, _)| name.eq_ignore_ascii_case(given));
    let (name, limit) = found.ok_or(UNKNOWN_LIMIT)?;
    *limit = if value.eq_ignore_ascii_case("none") {
        None
    } else if name == WRITE_RATE {
        Some(millstream_text::size::parse(value).ok().filter(|bytes| 0 < *bytes).ok_or(BAD_RATE)?)
    } else {
        Some(value.parse::<NonZeroU32>().map_err(|_| BAD_NUMBER)?.get().into())
    };
    user.limits = Some(limits).filter(|limits| *limits != UserLimits::default());
    Ok(())
}

/// The limits of a user as rules: `max-connections=100 max-script-ms=50`.
pub fn limits_text(user: &User) -> String {
    let mut limits = user.limits.unwrap_or_default();
    let rules = named_limits(&mut limits).into_iter().filter_map(|(name, max)| Some(format!("{name}={}", (*max)?)));
    rules.collect::<Vec<_>>().join(" ")
}

/// The SHA-256 of a password.
pub fn hash(password: &[u8]) -> PasswordHash {
    let digest = ring::digest::digest(&ring::digest::SHA256, password);
    let mut bytes = [0; 32];
    bytes.iter_mut().zip(digest.as_ref()).for_each(|(to, from)| *to = *from);
    PasswordHash(bytes)
}

fn parse_hash(text: &str) -> Result<PasswordHash, &'static str> {
    let is_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
    if text.len() != 64 || !text.bytes().all(is_digit) {
        return Err(BAD_HASH);
    }
    let mut bytes = [0; 32];
    for (n, byte) in bytes.iter_mut().enumerate() {
        let digits = text.get(2 * n..2 * n + 2).unwrap_or_default();
        *byte = u8::from_str_radix(digits, 16).map_err(|_| BAD_HASH)?;
    }
    Ok(PasswordHash(bytes))
}

fn add_password(user: &mut User, hash: PasswordHash) {
    user.no_password = false;
    if !user.passwords.contains(&hash) {
        user.passwords.push(hash);
    }
}

fn remove_password(user: &mut User, hash: PasswordHash) -> Result<(), &'static str> {
    let position = user.passwords.iter().position(|known| *known == hash).ok_or(NO_SUCH_PASSWORD)?;
    user.passwords.remove(position);
    Ok(())
}

/// Rules are stored and listed with spaces between them, so a rule with a space would be read as two.
fn check_one_word(text: &str) -> Result<(), &'static str> {
    if text.contains([' ', '\t', '\n', '\x0b', '\x0c', '\r', '\0']) { Err(SYNTAX) } else { Ok(()) }
}

fn add_pattern(user: &mut User, pattern: &str, read: bool, write: bool) -> Result<(), &'static str> {
    check_one_word(pattern)?;
    if user.patterns.contains(&all_streams()) {
        return if pattern == "*" { Ok(()) } else { Err(PATTERN_AFTER_ALL) };
    }
    if pattern == "*" && read && write {
        user.patterns.clear();
    }
    match user.patterns.iter_mut().find(|known| known.pattern == pattern) {
        Some(known) => (known.read, known.write) = (known.read || read, known.write || write),
        None => user.patterns.push(StreamPattern { pattern: pattern.to_owned(), read, write }),
    }
    Ok(())
}

fn add_channel(user: &mut User, pattern: &str) -> Result<(), &'static str> {
    check_one_word(pattern)?;
    let mut patterns = if pattern == ALL_CHANNELS { Vec::new() } else { channels(user).into_owned() };
    if patterns == [ALL_CHANNELS] {
        return Err(CHANNEL_AFTER_ALL);
    }
    if patterns.iter().all(|known| known != pattern) {
        patterns.push(pattern.to_owned());
    }
    user.channels = stored_channels(&user.name, patterns);
    Ok(())
}

/// Adds a rule about a command or category at the end. It replaces earlier ones about the same, or about a subcommand.
fn change_commands(commands: &mut String, sign: char, name: &str) -> Result<(), &'static str> {
    let name = name.to_ascii_lowercase();
    if name == "@all" {
        *commands = format!("{sign}@all");
        return Ok(());
    }
    check_name(sign, &name)?;
    let is_replaced = |rule: &str| {
        let rest = rule.get(1..).and_then(|rule| rule.strip_prefix(&*name));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('|'))
    };
    let mut rules: Vec<&str> = commands.split(' ').filter(|rule| !is_replaced(rule)).collect();
    let rule = format!("{sign}{name}");
    rules.push(&rule);
    *commands = rules.join(" ");
    Ok(())
}

/// Accepts a category, a command or subcommand of Millstream or Redis, and `+command|argument`.
fn check_name(sign: char, name: &str) -> Result<(), &'static str> {
    let known = || table::permissions().map(|action| action.name).chain(redis_commands::names());
    let is_category = name.strip_prefix('@').is_some_and(|category| CATEGORIES.contains(&category));
    let has_subcommands =
        |command: &str| known().any(|known| known.split_once('|').is_some_and(|(known, _)| known == command));
    if is_category || has_subcommands(name) || known().any(|known| known == name) {
        return Ok(());
    }
    let (command, argument) = name.rsplit_once('|').ok_or(UNKNOWN_NAME)?;
    if sign == '-' || has_subcommands(command) || known().all(|known| known != command) {
        return Err(UNKNOWN_NAME);
    }
    if command.contains('|') {
        return Err(FIRST_ARGUMENT_OF_SUBCOMMAND);
    }
    if argument.is_empty() { Err(SYNTAX) } else { check_one_word(argument) }
}

/// Whether a rule about a command or category applies to an action.
fn concerns(name: &str, action: &CommandSpec) -> bool {
    match name.strip_prefix('@') {
        Some("all") => true,
        Some(category) => action.categories().any(|known| known == category),
        None => name == action.name || name == action.command,
    }
}

/// The actions that rules such as `+select|0` permit with one first argument, each with that argument.
pub(super) fn first_arguments(commands: &str) -> Vec<(usize, String)> {
    let mut permitted: Vec<(&CommandSpec, String)> = Vec::new();
    for (sign, name) in commands.split(' ').filter_map(|rule| rule.split_at_checked(1)) {
        permitted.retain(|(action, _)| !concerns(name, action));
        if sign == "+"
            && let Some((command, argument)) = name.split_once('|')
        {
            let action = table::permissions().find(|action| action.name == command);
            permitted.extend(action.map(|action| (action, argument.to_owned())));
        }
    }
    permitted.into_iter().map(|(action, argument)| (action.index, argument)).collect()
}

/// The actions that the rules permit. Names that this version does not know have no effect.
pub(super) fn actions(commands: &str) -> ActionSet {
    let mut set = ActionSet::default();
    for rule in commands.split(' ') {
        let (is_permitted, name) = match rule.split_at_checked(1) {
            Some(("+", name)) => (true, name),
            Some(("-", name)) => (false, name),
            _ => continue,
        };
        for action in table::permissions() {
            if concerns(name, action) {
                set.set(action, is_permitted);
            }
        }
    }
    set
}

/// The patterns of a user, as ACL GETUSER shows them: `~orders:* %R~log`.
pub fn patterns_text(user: &User) -> String {
    let text = |StreamPattern { pattern, read, write }: &StreamPattern| match (read, write) {
        (true, true) => format!("~{pattern}"),
        (true, false) => format!("%R~{pattern}"),
        _ => format!("%W~{pattern}"),
    };
    user.patterns.iter().map(text).collect::<Vec<_>>().join(" ")
}

/// The channels of a user, as ACL GETUSER shows them: `&news:* &log`.
pub fn channels_text(user: &User) -> String {
    channels(user).iter().map(|pattern| format!("&{pattern}")).collect::<Vec<_>>().join(" ")
}

/// The user as rules, as ACL LIST shows it. Contains the hashes of its passwords, and its channels unless they are the initial
/// ones.
pub fn user_text(user: &User) -> String {
    let mut words = vec!["user".to_owned(), user.name.clone(), if user.enabled { "on" } else { "off" }.to_owned()];
    words.extend(user.no_password.then(|| "nopass".to_owned()));
    words.extend(user.passwords.iter().map(|hash| format!("#{}", hex(hash))));
    words.push(patterns_text(user));
    if let Some(channels) = &user.channels {
        words.extend((*channels != [ALL_CHANNELS]).then(|| "resetchannels".to_owned()));
        words.push(channels_text(user));
    }
    words.push(user.commands.clone());
    words.push(limits_text(user));
    words.retain(|word| !word.is_empty());
    words.join(" ")
}

/// A hash in hexadecimal.
pub fn hex(hash: &PasswordHash) -> String {
    hash.0.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;

    /// Applies rules to a new user, and returns it as text, or the error.
    fn after(rules: &str) -> String {
        let mut user = created("u");
        match rules.split(' ').try_for_each(|rule| change(&mut user, rule)) {
            Ok(()) => user_text(&user),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn rules_are_applied_as_by_redis() {
        let error = |rule: &str, problem: &str| format!("Error in ACL SETUSER modifier '{rule}': {problem}");
        let secret = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";
        for (rules, expected) in [
            ("on", "user u on -@all".to_owned()),
            ("on >secret ~orders:* +@read +xadd", format!("user u on #{secret} ~orders:* -@all +@read +xadd")),
            ("%R~in:* %W~out:* %rw~both ~in:*", "user u off ~in:* %W~out:* ~both -@all".into()),
            ("+xgroup|create +xgroup|setid +XGROUP", "user u off -@all +xgroup".into()),
            ("+@all -@dangerous -xadd +xadd", "user u off +@all -@dangerous +xadd".into()),
            ("allkeys ~more", error("~more", PATTERN_AFTER_ALL)),
            ("~a ~* ~*", "user u off ~* -@all".into()),
            ("allkeys resetkeys ~a ~a", "user u off ~a -@all".into()),
            ("+xschedule -xdefaults", "user u off -@all +xschedule -xdefaults".into()),
            ("+nope", error("+nope", UNKNOWN_NAME)),
            ("+@nope", error("+@nope", UNKNOWN_NAME)),
            ("+", error("+", UNKNOWN_NAME)),
            ("+xgroup|foo", error("+xgroup|foo", UNKNOWN_NAME)),
            ("+@all -DEBUG -shutdown -@array", "user u off +@all -debug -shutdown -@array".into()),
            ("+cluster|info +config|rewrite +get", "user u off -@all +cluster|info +config|rewrite +get".into()),
            ("+@all -shutdwon", error("-shutdwon", UNKNOWN_NAME)),
            ("+cluster|nope", error("+cluster|nope", UNKNOWN_NAME)),
            ("+command|foo", error("+command|foo", UNKNOWN_NAME)),
            ("+select|0 +SELECT|A +get|foo", "user u off -@all +select|0 +select|a +get|foo".into()),
            ("+select|0 -select", "user u off -@all -select".into()),
            ("-select|0", error("-select|0", UNKNOWN_NAME)),
            ("+nope|x", error("+nope|x", UNKNOWN_NAME)),
            ("+select|a|b", error("+select|a|b", UNKNOWN_NAME)),
            ("+select|", error("+select|", SYNTAX)),
            ("+config|get|x", error("+config|get|x", FIRST_ARGUMENT_OF_SUBCOMMAND)),
            ("", "user u off -@all".into()),
            ("%R", "user u off %R~ -@all".into()),
            ("%RR~a", error("%RR~a", SYNTAX)),
            ("nonsense", error("nonsense", SYNTAX)),
            ("%X~abc", error("%X~abc", SYNTAX)),
            ("%~abc", error("%~abc", SYNTAX)),
            ("<wrong", error("<(hidden)", NO_SUCH_PASSWORD)),
            ("#ABC", error("#(hidden)", BAD_HASH)),
            (">secret <secret", "user u off -@all".into()),
            (&format!("#{secret} >secret"), format!("user u off #{secret} -@all")),
            (&format!("#{secret} !{secret} nopass"), "user u off nopass -@all".into()),
            ("nopass >secret resetpass", "user u off -@all".into()),
            ("on nopass +@all ~* reset", "user u off -@all".into()),
            ("&chan allchannels sanitize-payload", "user u off &* -@all".into()),
            ("&a* &b &a*", "user u off resetchannels &a* &b -@all".into()),
            ("allchannels &* &a", error("&a", CHANNEL_AFTER_ALL)),
            ("allchannels resetchannels", "user u off -@all".into()),
            ("MAX-SCRIPT-MS=50 max-write-rate=1KiB", "user u off -@all max-write-rate=1024 max-script-ms=50".into()),
            ("max-connections=5 max-script-ms=1 max-script-ms=none", "user u off -@all max-connections=5".into()),
            ("max-connections=5 reset", "user u off -@all".into()),
            ("max-connections=0", error("max-connections=0", BAD_NUMBER)),
            ("max-script-ms=1s", error("max-script-ms=1s", BAD_NUMBER)),
            ("max-write-rate=0", error("max-write-rate=0", BAD_RATE)),
            ("max-rate=1", error("max-rate=1", UNKNOWN_LIMIT)),
            ("(+xadd", error("(+xadd", "Selectors are not supported in Millstream")),
        ] {
            assert_eq!(after(rules), expected, "{rules}");
        }
    }

    #[test]
    fn a_rule_is_one_word() {
        for rule in ["~a b", "~a\tb", "~a\nb", "~a\0", "%R~a b", "&a b", "+select|0 +@all"] {
            let mut user = created("u");
            assert_eq!(change(&mut user, rule), Err(RuleError { rule: rule.into(), problem: SYNTAX }));
            assert_eq!(user, created("u"));
        }
        assert_eq!(change(&mut created("u"), ">a b"), Ok(()), "passwords are stored as hashes");
    }

    #[test]
    fn a_later_rule_about_a_command_replaces_its_first_arguments() {
        let select = table::named("select").index;
        assert_eq!(first_arguments("-@all +select|0 +geoadd|a +config|get -@write"), [(select, "0".to_owned())]);
        assert_eq!(first_arguments("-@all +select|0 -@connection"), []);
        assert_eq!(actions("-@all +select|0 +geoadd +cluster|meet"), ActionSet::default());
    }

    #[test]
    fn later_rules_take_precedence() {
        let permitted = |commands: &str, name: &str| actions(commands).has(table::named(name));
        assert!(permitted("-@all +@read", "xrange") && !permitted("-@all +@read", "xadd"));
        assert!(permitted("+@all -@write +xadd", "xadd") && !permitted("+@all -@write +xadd", "xdel"));
        assert!(permitted("+xgroup -xgroup|create", "xgroup|setid"));
        assert!(!permitted("+@all -xdefaults", "xdefaults|set"));
        assert!(!permitted("+xgroup -xgroup|create", "xgroup|create"));
        assert!(!permitted("+xadd -@all", "xadd") && !permitted("+future +@later", "xadd"));
    }
}
