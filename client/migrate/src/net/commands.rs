//! Encodes commands.

use millstream_streams::EntryId;

/// A value that is sent as a bulk string.
pub(crate) trait Argument {
    fn encode(&self, out: &mut Vec<u8>);
}

fn header(kind: u8, length: usize, out: &mut Vec<u8>) {
    out.push(kind);
    out.extend_from_slice(itoa::Buffer::new().format(length).as_bytes());
    out.extend_from_slice(b"\r\n");
}

impl Argument for [u8] {
    fn encode(&self, out: &mut Vec<u8>) {
        header(b'$', self.len(), out);
        out.extend_from_slice(self);
        out.extend_from_slice(b"\r\n");
    }
}

impl Argument for Vec<u8> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.as_slice().encode(out);
    }
}

impl Argument for str {
    fn encode(&self, out: &mut Vec<u8>) {
        self.as_bytes().encode(out);
    }
}

impl Argument for String {
    fn encode(&self, out: &mut Vec<u8>) {
        self.as_bytes().encode(out);
    }
}

impl Argument for i64 {
    fn encode(&self, out: &mut Vec<u8>) {
        itoa::Buffer::new().format(*self).encode(out);
    }
}

impl Argument for u64 {
    fn encode(&self, out: &mut Vec<u8>) {
        itoa::Buffer::new().format(*self).encode(out);
    }
}

impl Argument for usize {
    fn encode(&self, out: &mut Vec<u8>) {
        itoa::Buffer::new().format(*self).encode(out);
    }
}

impl Argument for EntryId {
    fn encode(&self, out: &mut Vec<u8>) {
        let mut ms = itoa::Buffer::new();
        let mut seq = itoa::Buffer::new();
        let ms = ms.format(self.ms);
        let seq = seq.format(self.seq);
        header(b'$', ms.len() + 1 + seq.len(), out);
        for part in [ms, "-", seq, "\r\n"] {
            out.extend_from_slice(part.as_bytes());
        }
    }
}

impl<T: Argument + ?Sized> Argument for &T {
    fn encode(&self, out: &mut Vec<u8>) {
        (**self).encode(out);
    }
}

/// The words of a command, which may have different types.
macro_rules! words {
    ($($word:expr),* $(,)?) => {
        &[$(&$word as &dyn $crate::net::commands::Argument),*]
    };
}

/// [`Commands`] with one command.
macro_rules! command {
    ($($word:expr),* $(,)?) => {{
        let mut commands = $crate::net::commands::Commands::default();
        commands.add($crate::net::commands::words![$($word),*]);
        commands
    }};
}

pub(crate) use {command, words};

/// Encoded commands that are sent together.
#[derive(Debug, Clone, Default)]
pub(crate) struct Commands {
    bytes: Vec<u8>,
    count: usize,
    work: usize,
    /// A lower limit for the bytes of each reply than that of the connection.
    pub(crate) reply_bytes_max: Option<usize>,
}

impl Commands {
    pub(crate) fn add(&mut self, words: &[&dyn Argument]) {
        self.add_encoded(words, 0, &[]);
    }

    /// Adds a command with a list of ids or elements between other words.
    pub(crate) fn add_list(&mut self, before: &[&dyn Argument], list: &[impl Argument], after: &[&dyn Argument]) {
        self.add_encoded(before, list.len() + after.len(), &[]);
        list.iter().for_each(|item| item.encode(&mut self.bytes));
        after.iter().for_each(|word| word.encode(&mut self.bytes));
        self.work += list.len();
    }

    /// Adds a command that ends with `count` bulk strings, which are in `encoded`.
    pub(crate) fn add_encoded(&mut self, words: &[&dyn Argument], count: usize, encoded: &[u8]) {
        header(b'*', words.len() + count, &mut self.bytes);
        words.iter().for_each(|word| word.encode(&mut self.bytes));
        self.bytes.extend_from_slice(encoded);
        self.count += 1;
        self.work += 1;
    }

    pub(crate) fn extend(&mut self, other: &Commands) {
        self.bytes.extend_from_slice(&other.bytes);
        self.count += other.count;
        self.work += other.work;
    }

    /// Appends other commands.
    pub(crate) fn and(mut self, other: &Commands) -> Self {
        self.extend(other);
        self
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The number of commands.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// The number of commands and of the items of their lists. A server limits both in a transaction.
    pub(crate) fn work(&self) -> usize {
        self.work
    }
}
