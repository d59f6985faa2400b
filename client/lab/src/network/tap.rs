//! Reports the writes of one connection to [`Writes`], and tells its proxy where to stop for a kill.

use parking_lot::Mutex;

use super::protocols::{Position, Reader, Service};
use super::writes::{Side, Writes};

/// What a fault has done to a part of the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Passage {
    Prompt,
    /// The client may have given up meanwhile, so the part is not held.
    Delayed,
    Lost,
    /// It is lost if it confirms an append to a watched stream.
    LostIfAppend,
}

/// What the proxy does with a part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Pass,
    /// It passes this many bytes, and nothing more until the program is killed.
    HoldAfter(usize),
    /// It passes all but these bytes. Other calls on the connection go on until the program is killed.
    LeaveOut {
        first: usize,
        last: usize,
    },
    /// It closes the connection instead.
    Close,
}

pub(super) struct Tap<'a> {
    writes: &'a Mutex<Writes>,
    node: usize,
    /// With the process of the program that ran when the connection began. `None` if the connection is not read.
    reader: Option<(u64, Mutex<Reader>)>,
}

impl<'a> Tap<'a> {
    pub(super) fn new(writes: &'a Mutex<Writes>, node: usize, service: Service) -> Self {
        let process = if matches!(service, Service::Api | Service::Redis) { writes.lock().process() } else { None };
        Self { writes, node, reader: process.map(|process| (process, Mutex::new(Reader::new(service)))) }
    }

    pub(super) fn request(&self, part: &[u8], passage: Passage) -> Action {
        if passage == Passage::Lost {
            self.writes.lock().note_loss();
            return Action::Close;
        }
        let Some((process, reader)) = &self.reader else { return Action::Pass };
        let requests = reader.lock().requests(part);
        let mut writes = self.writes.lock();
        for (Position { last_byte, separable_from }, sent) in requests {
            if passage == Passage::Prompt
                && writes.is_of_program(*process, &sent.write)
                && writes.hold(Side::Before, &sent)
            {
                return match separable_from {
                    Some(first) => Action::LeaveOut { first, last: last_byte },
                    // A node ignores a request that lacks its last byte.
                    None => Action::HoldAfter(last_byte),
                };
            }
        }
        Action::Pass
    }

    pub(super) fn reply(&self, part: &[u8], passage: Passage) -> Action {
        let mut confirmed = Vec::new();
        if let Some((process, reader)) = &self.reader {
            confirmed = reader.lock().replies(part);
            confirmed.retain(|(_, sent)| self.writes.lock().is_of_program(*process, &sent.write));
        }
        let is_lost = match passage {
            Passage::Prompt | Passage::Delayed => false,
            Passage::Lost => true,
            Passage::LostIfAppend => {
                confirmed.iter().any(|(_, sent)| self.writes.lock().is_watched_append(&sent.write))
            }
        };
        for (Position { last_byte, .. }, sent) in confirmed {
            let mut writes = self.writes.lock();
            if passage == Passage::Prompt && writes.hold(Side::After, &sent) {
                return Action::HoldAfter(last_byte);
            }
            writes.confirm(&sent.write, self.node, is_lost);
        }
        if is_lost {
            self.writes.lock().note_loss();
            return Action::Close;
        }
        Action::Pass
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn watched() -> Mutex<Writes> {
        let mut writes = Writes::default();
        writes.watch("lab:", ["orders".to_owned()]);
        Mutex::new(writes)
    }

    #[test]
    fn only_the_reply_to_an_append_counts_as_a_lost_append() {
        let writes = watched();
        let tap = Tap::new(&writes, 1, Service::Redis);
        tap.request(b"XLEN orders\nXLEN orders\nXADD other * a 1\nXADD orders * a 1\n", Passage::Prompt);
        assert_eq!(tap.reply(b":1\r\n", Passage::Lost), Action::Close);
        assert_eq!(tap.reply(b":1\r\n+1-0\r\n", Passage::LostIfAppend), Action::Pass);
        assert!(!writes.lock().has_lost_append("orders"));
        assert_eq!(tap.reply(b"+1-0\r\n", Passage::LostIfAppend), Action::Close);
        assert!(writes.lock().has_lost_append("orders"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_pipeline_is_held_within_the_write_of_the_program() {
        let writes = watched();
        let tap = Tap::new(&writes, 1, Service::Redis);
        tap.request(b"INCR lab:a\nINCR a\n", Passage::Prompt);
        tap.reply(b":1\r\n:1\r\n", Passage::Prompt);
        writes.lock().begin_holding(Duration::ZERO);
        assert_eq!(tap.request(b"INCR a\n", Passage::Delayed), Action::Pass);
        assert_eq!(tap.request(b"INCR lab:a\nINCR a\nPING\n", Passage::Prompt), Action::HoldAfter(17));
        assert_eq!(tap.reply(b":2\r\n", Passage::Prompt), Action::Pass);
    }

    #[tokio::test(start_paused = true)]
    async fn writes_after_the_end_of_the_work_are_not_counted() {
        let writes = watched();
        let repeat = |tap: &Tap<'_>, command: &[u8]| {
            tap.request(&command.repeat(10), Passage::Prompt);
            tap.reply(&b":1\r\n".repeat(10), Passage::Prompt);
        };
        let tap = Tap::new(&writes, 1, Service::Redis);
        repeat(&tap, b"INCR a\n");
        tokio::time::advance(Duration::from_secs(1)).await;
        repeat(&tap, b"INCR a\n");
        writes.lock().end_watching();
        repeat(&tap, b"DEL lock:1\n");
        repeat(&Tap::new(&writes, 1, Service::Redis), b"DEL verified:1\n");
        assert_eq!(Vec::from_iter(writes.lock().kills().into_iter().map(|it| it.write)), ["INCR a"]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_late_reply_to_a_blocking_pop_is_held() {
        let writes = watched();
        let tap = Tap::new(&writes, 1, Service::Redis);
        tap.request(b"LPOP jobs\nBLPOP jobs 0\nLPOP jobs\nBLPOP jobs 0\n", Passage::Prompt);
        tap.reply(b"+a\r\n+b\r\n", Passage::Prompt);
        writes.lock().begin_holding(Duration::ZERO);
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(tap.reply(b"+c\r\n", Passage::Prompt), Action::Pass);
        assert_eq!(tap.reply(b"+d\r\n", Passage::Prompt), Action::HoldAfter(3));
    }
}
