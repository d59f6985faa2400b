//! The log: appends of single entries, then one flush of all.

use std::pin::Pin;
use std::sync::Arc;

use futures::FutureExt;
use millstream_node::storage::{Wal, WalOptions};
use millstream_node::types::{CommittedLeaderId, LogEntry, LogId, LogPayload, Proposal, TypeConfig};
use millstream_node::world::{FlushTask, Job, Spawn, World};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use openraft::vote::RaftLeaderId;
use parking_lot::Mutex;

use crate::state::{Bench, append_command};
use crate::{OPERATIONS, counted};

/// Keeps the tasks of the log. With threads, the number of flushes would depend on the scheduler.
#[derive(Default)]
struct NoThreads(Mutex<Vec<Box<dyn FlushTask>>>);

impl Spawn for NoThreads {
    fn spawn_flusher(&self, task: Box<dyn FlushTask>) -> std::io::Result<()> {
        self.0.lock().push(task);
        Ok(())
    }

    fn blocking(&self, _: Job) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        unreachable!("an append starts no job")
    }
}

pub(crate) fn append() {
    let directory = tempfile::tempdir().expect("a directory");
    let tasks = Arc::new(NoThreads::default());
    let world = World { spawn: tasks.clone(), ..World::real() };
    // One segment holds all entries. A new segment is filled with zeros, which takes time under valgrind.
    let options = WalOptions { segment_bytes: 1 << 20, ..WalOptions::default() };
    let wal = Wal::open(&world, directory.path(), options).expect("the log opens");
    let mut log = wal.group(0);
    let flusher = tasks.0.lock().pop().expect("the flusher is started last");

    let proposal = Bench::new().proposal(append_command()).encode();
    let entries: Vec<_> = (0..OPERATIONS)
        .map(|index| {
            let log_id = LogId { leader_id: CommittedLeaderId::new(1, 1), index };
            let (tell, told) = TypeConfig::oneshot();
            let entry = LogEntry { log_id, payload: LogPayload::Normal(Proposal(proposal.clone())) };
            (entry, IOFlushed::signal(tell), told)
        })
        .collect();
    let told = counted(|| {
        let append = |(entry, callback, told)| {
            log.append([entry], callback).now_or_never().expect("there is room").expect("appends");
            told
        };
        let told: Vec<_> = entries.into_iter().map(append).collect();
        // The flusher ends after it has flushed everything.
        drop(wal.close());
        flusher.run();
        told
    });
    for told in told {
        told.now_or_never().expect("is told").expect("is told").expect("is durable");
    }
}
