//! Paths and directories.

use std::io;
use std::path::{Component, Path, PathBuf};

use super::State;
use super::images::{Images, Inode, Names, ROOT, Rename, Write};
use super::steps::Step;

impl State {
    /// Drops inodes that are not open and that no name refers to, including names that a power loss might restore.
    pub(super) fn drop_unreachable(&mut self) {
        // This runs whenever a file is closed, and a set is slow in a build that is not optimised.
        let mut is_reached = vec![false; self.inode_next as usize];
        let mut todo = vec![ROOT];
        todo.extend(self.open.keys());
        while let Some(inode) = todo.pop() {
            if !std::mem::replace(&mut is_reached[inode as usize], true)
                && let Some(Inode::Directory(directory)) = self.inodes.get(&inode)
            {
                todo.extend(directory.volatile.values().chain(directory.durable.values()));
                todo.extend(directory.unsynced.iter().filter_map(Rename::inode));
            }
        }
        self.inodes.retain(|inode, _| is_reached[*inode as usize]);
    }

    /// Closes one handle of this file.
    pub(super) fn close(&mut self, inode: u64) {
        let Some(count) = self.open.get_mut(&inode) else { return };
        *count -= 1;
        if *count == 0 {
            self.open.remove(&inode);
            self.drop_unreachable();
        }
    }

    pub(super) fn collect_durable(&self, inode: u64, path: &Path, files: &mut Vec<(PathBuf, Vec<u8>)>) {
        match &self.inodes[&inode] {
            Inode::File(file) => files.push((path.to_owned(), file.durable.clone())),
            Inode::Directory(directory) => {
                for (name, inode) in &directory.durable {
                    self.collect_durable(*inode, &path.join(name), files);
                }
            }
        }
    }

    /// The inode at `path`.
    pub(super) fn find(&self, path: &Path) -> io::Result<u64> {
        let mut inode = ROOT;
        for name in names(path)? {
            let Inode::Directory(directory) = &self.inodes[&inode] else {
                return Err(io::ErrorKind::NotADirectory.into());
            };
            inode = *directory.volatile.get(name).ok_or_else(|| not_found(path))?;
        }
        Ok(inode)
    }

    /// The parent directory of `path`, and its last name.
    pub(super) fn find_place(&self, path: &Path) -> io::Result<(u64, String)> {
        let parent = path.parent().ok_or_else(|| io::Error::other("the root has no name"))?;
        let name = names(path)?.pop().ok_or_else(|| io::Error::other("the root has no name"))?;
        let parent = self.find(parent)?;
        match &self.inodes[&parent] {
            Inode::Directory(_) => Ok((parent, name.to_owned())),
            Inode::File(_) => Err(io::ErrorKind::NotADirectory.into()),
        }
    }

    pub(super) fn directory(&mut self, inode: u64) -> io::Result<&mut Images<Names, Rename>> {
        match self.inodes.get_mut(&inode) {
            Some(Inode::Directory(directory)) => Ok(directory),
            _ => Err(io::ErrorKind::NotADirectory.into()),
        }
    }

    pub(super) fn file(&mut self, inode: u64) -> io::Result<&mut Images<Vec<u8>, Write>> {
        match self.inodes.get_mut(&inode) {
            Some(Inode::File(file)) => Ok(file),
            _ => Err(io::ErrorKind::IsADirectory.into()),
        }
    }

    pub(super) fn create(&mut self, parent: u64, name: String, inode: Inode) -> io::Result<u64> {
        self.note_area(parent);
        self.step(Step::Create)?;
        let number = self.inode_next;
        self.inode_next += 1;
        self.inodes.insert(number, inode);
        self.directory(parent)?.change(Rename::Link { name, inode: number });
        Ok(number)
    }

    pub(super) fn remove_all(&mut self, parent: u64, name: String) -> io::Result<()> {
        let inode = self.directory(parent)?.volatile.get(&name).copied();
        // Each file is a separate step, so that a crash may occur between them.
        if let Some(inode) = inode
            && let Some(Inode::Directory(directory)) = self.inodes.get(&inode)
        {
            for child in directory.volatile.keys().cloned().collect::<Vec<_>>() {
                self.remove_all(inode, child)?;
            }
        }
        self.step(Step::Remove)?;
        self.directory(parent)?.change(Rename::Unlink { name });
        Ok(())
    }
}

pub(super) fn names(path: &Path) -> io::Result<Vec<&str>> {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::RootDir | Component::CurDir => {}
            Component::Normal(name) => {
                names.push(name.to_str().ok_or_else(|| io::Error::other("a name is not UTF-8"))?);
            }
            Component::Prefix(_) | Component::ParentDir => {
                return Err(io::Error::other(format!("{} is not a plain path", path.display())));
            }
        }
    }
    Ok(names)
}

fn not_found(path: &Path) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("{} does not exist", path.display()))
}
