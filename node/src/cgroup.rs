//! Reads the memory limit of this process from its control groups, of version 1 or 2.

use std::path::Path;

/// Version 1 writes "no limit" as a number near 2^63.
const UNLIMITED: u64 = 1 << 62;

/// The lowest limit in bytes of the group of this process and of those above it. `None` if there is none, or none is visible.
pub(crate) fn memory_limit() -> Option<u64> {
    memory_limit_in(&|path| std::fs::read_to_string(path).ok())
}

fn memory_limit_in(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let (groups, mounts) = (read(Path::new("/proc/self/cgroup"))?, read(Path::new("/proc/self/mountinfo"))?);
    let mut limits = Vec::new();
    for Mount { root, point, is_version_2 } in mounts.lines().filter_map(Mount::parse) {
        let Some(group) = own_group(&groups, is_version_2) else { continue };
        // A container may see only its own group, at the mount point.
        let Ok(group) = Path::new(group).strip_prefix(&root) else { continue };
        for directory in group.ancestors().map(|group| Path::new(&point).join(group)) {
            let limit = match is_version_2 {
                true => read(&directory.join("memory.max")),
                // This figure includes the groups that the mount hides.
                false => read(&directory.join("memory.stat"))
                    .and_then(|it| {
                        Some(it.lines().find_map(|it| it.strip_prefix("hierarchical_memory_limit "))?.to_owned())
                    })
                    .or_else(|| read(&directory.join("memory.limit_in_bytes"))),
            };
            limits.extend(limit.and_then(|limit| limit.trim().parse::<u64>().ok()));
        }
    }
    limits.into_iter().min().filter(|limit| *limit < UNLIMITED)
}

/// A mounted hierarchy that may limit memory.
struct Mount {
    /// The group at the mount point.
    root: String,
    point: String,
    is_version_2: bool,
}

impl Mount {
    /// Parses a line of `proc_pid_mountinfo(5)`.
    fn parse(line: &str) -> Option<Self> {
        let (place, kind) = line.split_once(" - ")?;
        let is_version_2 = match kind.split(' ').collect::<Vec<_>>()[..] {
            ["cgroup2", ..] => true,
            ["cgroup", _, options] if has_memory(options) => false,
            _ => return None,
        };
        let mut paths = place.split(' ').skip(3).map(|path| path.replace("\\040", " ").replace("\\134", "\\"));
        Some(Self { root: paths.next()?, point: paths.next()?, is_version_2 })
    }
}

/// Finds the group in lines of the form `ID:CONTROLLERS:GROUP`.
fn own_group(groups: &str, is_version_2: bool) -> Option<&str> {
    groups.lines().find_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        (if is_version_2 { controllers.is_empty() } else { has_memory(controllers) }).then_some(group)
    })
}

fn has_memory(list: &str) -> bool {
    list.split(',').any(|item| item == "memory")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        let files = [&[("/proc/self/cgroup", groups), ("/proc/self/mountinfo", mounts)], files].concat();
        memory_limit_in(&|path| files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, it)| (*it).to_owned()))
    }

    #[test]
    fn version_2_has_the_lowest_limit_of_all_visible_groups() {
        let mounts = "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n30 22 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n";
        let service = |own, parent| {
            let files = [("/cg/a.slice/b.service/memory.max", own), ("/cg/a.slice/memory.max", parent)];
            limit("0::/a.slice/b.service\n", mounts, &files)
        };
        assert_eq!(service("max\n", "max\n"), None);
        assert_eq!(service("400\n", "max\n"), Some(400));
        assert_eq!(service("400\n", "300\n"), Some(300));
        assert_eq!(limit("0::/\n", mounts, &[("/cg/memory.max", "500\n")]), Some(500));
    }

    #[test]
    fn version_1_also_has_the_limits_of_hidden_groups() {
        let groups = "5:cpu,cpuacct:/other\n4:memory:/pods/a\\x2db\n0::/\n";
        let mounts = "31 22 0:27 /pods/a\\134x2db /cg/memory ro - cgroup cgroup rw,memory\n\
                      32 22 0:28 / /cg/unified rw - cgroup2 cgroup2 rw\n";
        let own = ("/cg/memory/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(limit(groups, mounts, &[own]), None);
        assert_eq!(limit(groups, mounts, &[(own.0, "400\n")]), Some(400));
        let statistics = ("/cg/memory/memory.stat", "cache 7\nhierarchical_memory_limit 300\n");
        assert_eq!(limit(groups, mounts, &[own, statistics]), Some(300));
    }
}
