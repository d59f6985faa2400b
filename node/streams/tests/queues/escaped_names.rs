//! Dead letters whose origin has a name that differs from its text form.

use millstream_streams::*;

use crate::jobs::Jobs;
use crate::support::command_of_words;

/// A database, a stream and a group, as a Redis client gives them.
#[derive(Debug, Clone, Copy)]
struct Queue(u8, &'static [u8], &'static [u8]);

const QUEUES: [Queue; 4] = [
    Queue(3, b"jobs", b"g"),
    Queue(0, b"jobs\xff", b"g"),
    Queue(0, b"jobs", b"g\xff"),
    Queue(0, b"jobs", b"millstream://0/g"),
];

impl Queue {
    /// Executes a request in which STREAM and NAME stand for the names.
    fn run(self, jobs: &mut Jobs, request: &str) -> Reply {
        let word = |word: &str| match word {
            "STREAM" => self.1.to_vec(),
            "NAME" => self.2.to_vec(),
            _ => word.as_bytes().to_vec(),
        };
        let words: Vec<_> = request.split(' ').map(|it| word(it).into()).collect();
        jobs.apply(command_of_words(self.0, &words)).outcome.unwrap()
    }

    /// Makes the entry 1-0 a dead letter in `dead`.
    fn reject(self, jobs: &mut Jobs) {
        self.run(jobs, "XGROUP CREATE STREAM NAME 0 MKSTREAM");
        self.run(jobs, "XGROUP POLICY STREAM NAME LEASE 9000 DEADLETTER dead");
        self.run(jobs, "XADD STREAM 1 customer ada");
        self.run(jobs, "XREADGROUP GROUP NAME worker STREAMS STREAM >");
        self.run(jobs, "XFAIL STREAM NAME worker broken FATAL 1-0");
        jobs.wait(1_000);
        assert_eq!(self.letters(jobs).length, 1, "{self:?}");
    }

    fn letters(self, jobs: &Jobs) -> StreamInfo {
        jobs.state.stream_info(&StreamName::from_bytes(self.0, b"dead").unwrap()).unwrap()
    }

    fn redrive(self, jobs: &mut Jobs) -> u64 {
        let Reply::Redriven(reply) = self.run(jobs, "XREDRIVE dead STREAM NAME") else { panic!("not redriven") };
        reply.redriven
    }
}

#[test]
fn a_dead_letter_is_redriven_whatever_its_names_are() {
    for queue in QUEUES {
        let mut jobs = Jobs::new("NONE");
        queue.reject(&mut jobs);
        assert_eq!((queue.redrive(&mut jobs), queue.letters(&jobs).length), (1, 0), "{queue:?}");
    }
}

#[test]
fn a_dead_letter_of_the_previous_release_is_redriven_once_the_upgrade_is_finished() {
    for queue in QUEUES {
        let mut jobs = Jobs::following(Rules::V0_7, "NONE");
        queue.reject(&mut jobs);
        assert_eq!(queue.redrive(&mut jobs), 0, "{queue:?}");
        jobs.finish_upgrade();
        assert_eq!(queue.redrive(&mut jobs), 1, "{queue:?}");
    }
}

#[test]
fn a_dead_letter_is_cancelled_and_erased_whatever_its_names_are() {
    for queue in QUEUES {
        for deletion in ["XDELEX STREAM DELREF IDS 1 1-0", "XERASE STREAM ada"] {
            let mut jobs = Jobs::new("NONE");
            queue.run(&mut jobs, "XKEYFIELD STREAM customer MKSTREAM");
            queue.reject(&mut jobs);
            queue.run(&mut jobs, deletion);
            assert_eq!(queue.letters(&jobs).length, 0, "{queue:?}: {deletion}");
        }
    }
}

#[test]
fn defaults_give_no_retention_to_the_dead_letters_of_another_database() {
    let (mut jobs, queue) = (Jobs::new("NONE"), Queue(3, b"dead-jobs", b"g"));
    queue.reject(&mut jobs);
    queue.run(&mut jobs, "XDEFAULTS SET dead* RETENTION MAXLEN 0");
    queue.run(&mut jobs, "XDEFAULTS APPLY dead* 0");
    let max_length = |name: &[u8]| {
        jobs.state.stream_info(&StreamName::from_bytes(3, name).unwrap()).unwrap().config.retention.max_length
    };
    assert_eq!((max_length(b"dead-jobs"), max_length(b"dead")), (Some(0), None));
}
