//! The searches, previews and undos that users have started. Each replays the archive, so only one runs at a time.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use futures::FutureExt;
use http::StatusCode;
use millstream_node_admin::Admin;
use millstream_node_admin::{AuditRecord, History, OnProgress, Source, Undo, Undone, Until};
use millstream_node_service::{self as service, Caller, Unavailable};
use millstream_streams::Key;
use millstream_streams::undo::Selection;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::WAIT;
use crate::failure::{Failure, Result};

const TASKS_MAX: usize = 20;

/// What an undo reverses.
#[derive(Clone, PartialEq)]
pub(crate) struct Mistake {
    pub(crate) selection: Selection,
    pub(crate) log_index: u64,
}

#[derive(Clone, PartialEq)]
pub(crate) enum Work {
    Search {
        key: Option<Key>,
        since_ms: u64,
    },
    Preview(Mistake),
    /// With the id of the preview that the user has confirmed.
    Undo(Mistake, u64),
}

pub(crate) enum Outcome {
    Found(Box<History>, Vec<Option<AuditRecord>>),
    Undone(Undone),
    Failed(String),
    Stopped,
}

pub(crate) struct Task {
    /// About the time of the start, so that an address from before a restart finds no other task.
    pub(crate) id: u64,
    pub(crate) caller: Caller,
    pub(crate) work: Work,
    pub(crate) started_ms: u64,
    progress: Mutex<String>,
    /// The outcome and its time.
    end: OnceLock<(Outcome, u64)>,
    stop: Notify,
    ended: Notify,
}

#[derive(Default)]
pub(crate) struct Tasks {
    /// The newest first.
    list: Mutex<VecDeque<Arc<Task>>>,
    running: Mutex<JoinSet<()>>,
}

impl Tasks {
    /// The newest first.
    pub(crate) fn all(&self) -> Vec<Arc<Task>> {
        self.list.lock().iter().cloned().collect()
    }

    /// Starts a task, or returns the one that an earlier click on the same button has started.
    pub(crate) fn start(&self, admin: &Admin, caller: &Caller, work: Work) -> Result<Arc<Task>> {
        let mut list = self.list.lock();
        let is_repeated = |task: &&Arc<Task>| match (&task.work, &work) {
            // A relative time differs with each click.
            (Work::Search { key, since_ms }, Work::Search { key: new_key, since_ms: new_ms }) => {
                task.is_running() && key == new_key && since_ms.abs_diff(*new_ms) < 2_000
            }
            (old, new) => old == new && (task.is_running() || task.is_undo()),
        };
        if let Some(task) = list.iter().filter(|task| task.belongs_to(caller)).find(is_repeated) {
            return Ok(task.clone());
        }
        if list.iter().any(|task| task.is_running()) {
            let message = "Nothing was started, because this node runs another task. Wait for it, or use another node.";
            return Err(Failure::new(StatusCode::CONFLICT, "Busy", message));
        }
        let started_ms = admin.now_ms();
        let task = Arc::new(Task {
            id: started_ms.max(list.front().map_or(0, |last| last.id + 1)),
            caller: caller.clone(),
            work,
            started_ms,
            progress: Mutex::new("starting".to_owned()),
            end: OnceLock::new(),
            stop: Notify::new(),
            ended: Notify::new(),
        });
        list.push_front(task.clone());
        list.truncate(TASKS_MAX);
        let mut running = self.running.lock();
        while running.try_join_next().is_some() {}
        running.spawn(task.clone().run(admin.clone()).boxed());
        Ok(task)
    }
}

impl Task {
    pub(crate) fn belongs_to(&self, caller: &Caller) -> bool {
        self.caller.user_id() == caller.user_id()
    }

    pub(crate) fn is_undo(&self) -> bool {
        matches!(self.work, Work::Undo(..))
    }

    pub(crate) fn is_running(&self) -> bool {
        self.end().is_none()
    }

    /// The outcome and its time; `None` while the task runs.
    pub(crate) fn end(&self) -> Option<&(Outcome, u64)> {
        self.end.get()
    }

    pub(crate) fn progress(&self) -> String {
        self.progress.lock().clone()
    }

    pub(crate) fn stop(&self) {
        self.stop.notify_one();
    }

    /// Waits a moment for the end, so that the first page of a short task has its result.
    pub(crate) async fn wait_briefly(&self) {
        let ended = self.ended.notified();
        if self.is_running() {
            let _ = tokio::time::timeout(WAIT, ended).await;
        }
    }

    async fn run(self: Arc<Self>, admin: Admin) {
        let task = self.clone();
        let on_progress: OnProgress = Arc::new(move |text| *task.progress.lock() = text);
        let outcome = tokio::select! {
            biased;
            () = self.stop.notified() => Outcome::Stopped,
            result = self.call(&admin, on_progress) => result.unwrap_or_else(|error| self.failed(&admin, error)),
        };
        self.end.get_or_init(|| (outcome, admin.now_ms()));
        self.ended.notify_waiters();
    }

    async fn call(&self, admin: &Admin, on_progress: OnProgress) -> service::Result<Outcome> {
        let source = Source::default();
        match self.work.clone() {
            Work::Search { key, since_ms } => {
                let (history, records) = admin.history(&self.caller, key, since_ms, &source, on_progress).await?;
                Ok(Outcome::Found(history.into(), records))
            }
            Work::Preview(Mistake { selection, log_index }) | Work::Undo(Mistake { selection, log_index }, _) => {
                let before = Until::BeforeIndex(log_index);
                let undo = Undo { selection, before, may_merge: true, is_dry_run: !self.is_undo(), source };
                Ok(Outcome::Undone(admin.undo(&self.caller, undo, on_progress).await?))
            }
        }
    }

    fn failed(&self, admin: &Admin, error: service::Error) -> Outcome {
        if let service::Error::Denied(denied) = &error {
            admin.report_denied(self.caller.name(), denied);
        }
        // The usual messages for these errors say that nothing was changed, which may be wrong for an undo.
        Outcome::Failed(match error {
            service::Error::Unavailable(Unavailable::Overloaded { .. }) => {
                "This node is busy, probably with a replay for the command line. Try again later, or use another node."
                    .to_owned()
            }
            service::Error::Unavailable(Unavailable::DiskFull { .. }) => {
                "The disks of the cluster are nearly full.".to_owned()
            }
            service::Error::Unavailable(_) => "This node is starting or stopping, or reaches no leader.".to_owned(),
            error => Failure::from(error).message,
        })
    }
}
