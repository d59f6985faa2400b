//! Limits on the number and the size of the entries in a reply.

/// A limit in bytes, and what was used of it.
#[derive(Debug, Clone, Default)]
pub(crate) struct ByteLimit {
    /// 0: no limit.
    max: u64,
    spent: u64,
    /// The first element is always returned.
    started: bool,
    /// An element did not fit, so nothing more is returned.
    pub(crate) full: bool,
}

impl ByteLimit {
    /// 0: no limit.
    pub(crate) fn new(max: u64) -> ByteLimit {
        ByteLimit { max, ..ByteLimit::default() }
    }

    fn fits(&mut self, bytes: u64) -> bool {
        if self.max > 0 && self.started && bytes > self.max.saturating_sub(self.spent) {
            self.full = true;
        }
        !self.full
    }

    fn spend(&mut self, bytes: u64) {
        self.spent += bytes;
        self.started = true;
    }
}

/// The limits of a reply, and that of all replies of a batch.
pub(crate) struct Budget<'a> {
    entries: u64,
    /// 0: no limit.
    entries_max: u64,
    own: ByteLimit,
    shared: &'a mut ByteLimit,
    /// The limit in bytes was reached.
    pub(crate) cut: bool,
}

impl Budget<'_> {
    /// 0: no limit.
    pub(crate) fn new(entries_max: u64, bytes_max: u64, shared: &mut ByteLimit) -> Budget<'_> {
        Budget { entries: 0, entries_max, own: ByteLimit::new(bytes_max), shared, cut: false }
    }

    /// Counts an entry and returns true, unless a limit is reached.
    pub(crate) fn admit(&mut self, bytes: u64) -> bool {
        let has_all = self.entries_max > 0 && self.entries == self.entries_max;
        if has_all || !self.take(bytes) {
            return false;
        }
        self.entries += 1;
        true
    }

    /// Counts a row with this name and returns true, unless a limit is reached.
    pub(crate) fn admit_row(&mut self, name: &str) -> bool {
        self.take(64 + name.len() as u64)
    }

    fn take(&mut self, bytes: u64) -> bool {
        // Reaching the limit of one command does not mean that the limit of the batch is reached.
        let fits = self.own.fits(bytes) && self.shared.fits(bytes);
        if fits {
            self.own.spend(bytes);
            self.shared.spend(bytes);
        } else {
            self.cut = true;
        }
        fits
    }
}
