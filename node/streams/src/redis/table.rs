//! The Redis commands of the [command table](crate::commands), and their lookup in constant time.
//!
//! The compiler builds the table and its hash index. So it refuses a name that occurs twice, and a permission that does not exist.

use super::local::{AclCommand, Local};
use super::spec::Execution::{Container, GrpcOnly, Node, Parse};
use super::spec::KeyPositions::{Parsed, Streams};
use super::spec::{ALL, ANY, CommandSpec, FIRST, FIRST_TWO, READ, READ_WRITE, SECOND, WRITE, spec, split_once};
use super::streams::{
    append, capacity, defaults, groups, info, key_field, named_schedules, pending, policy, policy_options, quotas,
    reads, removal, schedule,
};
use super::{encode, keys, others, pubsub, scripts, topology, values};
use crate::commands::table::command_table;
use crate::commands::{Command, Query, Scope};

macro_rules! specs {
    (
        commands {$(
            $(#[$doc:meta])* $number:literal $label:literal $module:ident::$name:ident => $reply:ident,
            scope: $scope:ident $(($permission:literal))?, growth: $growth:ident,
            while_held: $held:ident $(($condition:ident))?, audit: $audit:ident [$($write:expr,)*]
        )*}
        queries {$(
            $(#[$query_doc:meta])* $query_number:literal $query_label:literal $query:ident $body:tt,
            permission: $query_permission:literal [$($read:expr,)*]
        )*}
    ) => {
        const LISTED: &[CommandSpec] = &[$($($write,)*)* $($($read,)*)*];

        /// The Redis command that the row of a command with [`Scope::Keys`] names.
        pub(super) fn permission_of(command: &Command) -> Option<&'static CommandSpec> {
            match command {
                $(Command::$name(_) => const {
                    if let Scope::Keys(name) = Scope::$scope $(($permission))? { Some(named(name)) } else { None }
                },)*
            }
        }

        pub(super) fn permission_of_query(query: &Query) -> &'static CommandSpec {
            match query {
                $(Query::$query { .. } => const { named($query_permission) },)*
            }
        }
    };
}

command_table!(specs);

/// The rows in the command table itself, and those that stand beside their parsers.
const PARTS: &[&[CommandSpec]] = &[
    LISTED,
    others::ROWS,
    pubsub::ROWS,
    scripts::ROWS,
    topology::ROWS,
    values::keys::ROWS,
    values::strings::ROWS,
    values::bits::ROWS,
    values::hashes::ROWS,
    values::fields::ROWS,
    values::lists::ROWS,
    values::sets::ROWS,
    values::sorted_sets::ROWS,
];

/// The row at a position among all parts.
const fn row(mut index: usize) -> Option<&'static CommandSpec> {
    let mut parts = PARTS;
    while let [part, others @ ..] = parts {
        if index < part.len() {
            return Some(&part[index]);
        }
        index -= part.len();
        parts = others;
    }
    None
}

/// The number of rows. [`CommandSpec::index`] is smaller.
pub const LEN: usize = {
    let mut len = 0;
    while row(len).is_some() {
        len += 1;
    }
    len
};

static TABLE: [CommandSpec; LEN] = {
    let mut table = [LISTED[0]; LEN];
    let mut index = 0;
    while let Some(row) = row(index) {
        table[index] = *row;
        table[index].index = index;
        index += 1;
    }
    table
};

/// No name is longer, in bytes. So the time of a lookup does not depend on the request.
const NAME_BYTES_MAX: usize = 32;
const SLOTS: usize = (4 * LEN).next_power_of_two();

/// A hash table with linear probing. A slot contains the position of a row, or [`u16::MAX`].
static INDEX: [u16; SLOTS] = {
    let mut slots = [u16::MAX; SLOTS];
    let mut index = 0;
    while index < LEN {
        let row = &TABLE[index];
        assert!(row.name.len() <= NAME_BYTES_MAX);
        let mut slot = hash(row.command.as_bytes(), bytes_of(row.subcommand));
        while slots[slot] != u16::MAX {
            assert!(!TABLE[slots[slot] as usize].name.eq_ignore_ascii_case(row.name), "a name occurs twice");
            slot = (slot + 1) % SLOTS;
        }
        slots[slot] = index as u16;
        index += 1;
    }
    slots
};

const fn bytes_of(text: Option<&str>) -> Option<&[u8]> {
    if let Some(text) = text { Some(text.as_bytes()) } else { None }
}

/// The first slot for a name: FNV-1a, ignoring the case of letters.
const fn hash(command: &[u8], subcommand: Option<&[u8]>) -> usize {
    const fn add(mut hash: u32, mut bytes: &[u8]) -> u32 {
        while let [byte, rest @ ..] = bytes {
            hash = (hash ^ (*byte | 0x20) as u32).wrapping_mul(0x0100_0193);
            bytes = rest;
        }
        hash
    }
    let hash = add(0x811c_9dc5, command);
    (if let Some(subcommand) = subcommand { add(hash, subcommand) } else { hash }) as usize % SLOTS
}

/// Finds a command or a subcommand, in any case. It also finds the permissions that only gRPC calls need.
pub const fn find(command: &[u8], subcommand: Option<&[u8]>) -> Option<&'static CommandSpec> {
    if NAME_BYTES_MAX < command.len() || matches!(subcommand, Some(name) if NAME_BYTES_MAX < name.len()) {
        return None;
    }
    let mut slot = hash(command, subcommand);
    while INDEX[slot] != u16::MAX {
        let row = &TABLE[INDEX[slot] as usize];
        let has_subcommand = match (bytes_of(row.subcommand), subcommand) {
            (Some(name), Some(wanted)) => name.eq_ignore_ascii_case(wanted),
            (name, wanted) => name.is_none() && wanted.is_none(),
        };
        if has_subcommand && row.command.as_bytes().eq_ignore_ascii_case(command) {
            return Some(row);
        }
        slot = (slot + 1) % SLOTS;
    }
    None
}

/// The row with this full name, such as `acl|list`. Call it in a `const` block.
///
/// # Panics
///
/// If there is no such row. In a `const` block, that is a compile error.
pub const fn named(name: &str) -> &'static CommandSpec {
    let (command, subcommand) = split_once(name, b'|');
    find(command.as_bytes(), bytes_of(subcommand)).expect("the name is in the command table")
}

/// The row whose permission an RPC needs. `path` is that of the HTTP/2 request: `/millstream.v1.StreamService/Append`.
pub fn by_rpc(path: &str) -> Option<&'static CommandSpec> {
    let (_, rpc) = path.rsplit_once('.')?;
    TABLE.iter().find(|row| row.rpcs.contains(&rpc))
}

/// Everything for which a user can have a permission: all rows but containers.
pub fn permissions() -> impl Iterator<Item = &'static CommandSpec> {
    TABLE.iter().filter(|row| !matches!(row.execution, Container))
}

/// The commands without their subcommands, by name.
pub fn commands() -> Vec<&'static CommandSpec> {
    sorted(|row| row.subcommand.is_none())
}

/// The subcommands of a command, by name.
pub fn subcommands(parent: &CommandSpec) -> Vec<&'static CommandSpec> {
    let is_subcommand = |row: &CommandSpec| row.subcommand.is_some() && !matches!(row.execution, GrpcOnly);
    sorted(|row| parent.has_subcommands() && row.command == parent.command && is_subcommand(row))
}

fn sorted(is_wanted: impl Fn(&CommandSpec) -> bool) -> Vec<&'static CommandSpec> {
    let mut rows: Vec<_> = TABLE.iter().filter(|row| is_wanted(row)).collect();
    rows.sort_unstable_by_key(|row| row.name);
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redis::Flag;

    #[test]
    fn every_row_is_found_in_any_case() {
        for row in &TABLE {
            let subcommand = row.subcommand.map(str::to_uppercase);
            let found = find(row.command.to_uppercase().as_bytes(), subcommand.as_ref().map(String::as_bytes));
            assert_eq!(found.map(|found| found.index), Some(row.index), "{}", row.name);
            let parent = find(row.command.as_bytes(), None);
            let is_reachable = row.subcommand.is_none() || parent.is_some_and(CommandSpec::has_subcommands);
            assert!(is_reachable, "{}", row.name);
        }
        for (command, subcommand) in
            [("getx", None), ("xgroup|create", None), ("xgroupcreate", None), ("xadd", Some("")), ("", None)]
        {
            assert!(find(command.as_bytes(), subcommand.map(str::as_bytes)).is_none(), "{command}");
        }
        assert!(find(&[b'x'; 1_000], None).is_none());
    }

    #[test]
    fn a_lookup_examines_few_slots() {
        let longest_run = INDEX.split(|slot| *slot == u16::MAX).map(<[u16]>::len).max();
        assert!(longest_run <= Some(12), "{longest_run:?}");
    }

    #[test]
    fn flags_imply_categories() {
        let described = |name| {
            (named(name).flags().collect::<Vec<_>>().join(" "), named(name).categories().collect::<Vec<_>>().join(" "))
        };
        assert_eq!(described("xadd"), ("write denyoom fast".into(), "write stream fast".into()));
        assert_eq!(described("xread"), ("readonly blocking movablekeys".into(), "read stream slow blocking".into()));
        assert_eq!(described("slowlog|get"), ("admin loading stale".into(), "admin slow dangerous".into()));
        assert!(
            named("auth").has(Flag::NoAuth) && named("auth").has(Flag::AllowBusy) && !named("ping").has(Flag::NoAuth)
        );
    }

    #[test]
    fn an_rpc_needs_the_permission_of_its_row() {
        assert_eq!(by_rpc("/millstream.v1.StreamService/Range").map(|row| row.name), Some("xrange"));
        assert!(by_rpc("/millstream.v1.StreamService/Nope").is_none());
    }
}
