//! Moves a task that computes for long off the threads of the runtime, which must serve all connections and send the heartbeats.
//!
//! [`World::blocking`] needs a closure that owns its data. But the cost of a request is spread over code that borrows from its connection:
//! the parser, the check of permissions, the encoder, and destructors. So [`ComputePool::run`] moves the whole future instead. The code in it
//! says when, with [`leave_runtime`], [`leave_runtime_if_slow`] and [`return_to_runtime`]. Outside of such a future, and in a world
//! without threads, these do nothing.
//!
//! A task must not hold the lock of the state for long on any thread, because the runtime would wait for it.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;

use crate::World;

/// A task may compute for this long before it must let others run.
pub const TURN_TIME: Duration = Duration::from_millis(10);
/// With more threads, the runtime would get too small a share of the processors.
const THREADS: usize = 4;

/// One poll of a task.
#[derive(Clone, Copy)]
struct Turn {
    began: Instant,
    is_in_pool: bool,
    /// Where the next poll must be.
    wants_pool: bool,
}

thread_local! {
    /// Set only during a poll, so nodes in one process share nothing.
    static TURN: Cell<Option<Turn>> = const { Cell::new(None) };
}

/// Ends a turn, also after a panic.
struct EndOfTurn;

impl Drop for EndOfTurn {
    fn drop(&mut self) {
        TURN.set(None);
    }
}

/// Polls a task. Also returns whether it wants the pool for the next poll.
fn take_turn<T>(task: &mut BoxFuture<'static, T>, cx: &mut Context<'_>, is_in_pool: bool) -> (Poll<T>, bool) {
    let _end = EndOfTurn;
    TURN.set(Some(Turn { began: Instant::now(), is_in_pool, wants_pool: is_in_pool }));
    let polled = task.as_mut().poll(cx);
    (polled, TURN.get().is_some_and(|turn| turn.wants_pool))
}

/// Keeps a wake-up that arrives while the pool has the task.
#[derive(Default)]
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

/// A few threads, on which tasks take turns. Clones share them.
#[derive(Clone)]
pub struct ComputePool(Arc<Threads>);

struct Threads {
    world: World,
    permits: Arc<Semaphore>,
}

impl ComputePool {
    pub fn new(world: &World) -> Self {
        Self(Arc::new(Threads { world: world.clone(), permits: Arc::new(Semaphore::new(THREADS)) }))
    }

    /// Runs a task that may [leave the runtime](leave_runtime). Fails if it panics in the pool.
    pub async fn run<T: Send + 'static>(self, mut task: BoxFuture<'static, T>) -> io::Result<T> {
        if !self.0.world.spawn.has_threads() {
            return Ok(task.await);
        }
        loop {
            let on_runtime = poll_fn(|cx| match take_turn(&mut task, cx, false) {
                (Poll::Pending, true) => Poll::Ready(None),
                (polled, _) => polled.map(Some),
            });
            if let Some(output) = on_runtime.await {
                return Ok(output);
            }
            // Boxed, as the future of every task would otherwise be as large.
            match Box::pin(self.run_in_pool(task)).await? {
                Ok(output) => return Ok(output),
                Err(unfinished) => task = unfinished,
            }
        }
    }

    /// Returns the output of a task, or the task if it wants to return to the runtime. It has a thread only while it is polled.
    async fn run_in_pool<T: Send + 'static>(
        &self,
        mut task: BoxFuture<'static, T>,
    ) -> io::Result<Result<T, BoxFuture<'static, T>>> {
        let woken = Arc::new(Woken::default());
        loop {
            let permit = self.0.permits.clone().acquire_owned().await;
            let waker = Waker::from(woken.clone());
            let turn = self.0.world.blocking(move || {
                let _permit = permit;
                Ok((take_turn(&mut task, &mut Context::from_waker(&waker), true), task))
            });
            match turn.await? {
                ((Poll::Ready(output), _), _) => return Ok(Ok(output)),
                ((Poll::Pending, false), unfinished) => return Ok(Err(unfinished)),
                ((Poll::Pending, true), unfinished) => task = unfinished,
            }
            woken.0.notified().await;
        }
    }
}

/// Continues this task in the pool, until it ends or calls [`return_to_runtime`].
pub async fn leave_runtime() {
    poll_fn(|cx| {
        let Some(turn) = TURN.get() else { return Poll::Ready(()) };
        TURN.set(Some(Turn { wants_pool: true, ..turn }));
        if turn.is_in_pool {
            return Poll::Ready(());
        }
        // A combinator polls only the futures that were woken.
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// For each step of a loop: if this task has used its turn, it lets the others run, and continues in the pool.
#[inline]
pub async fn leave_runtime_if_slow() {
    if TURN.get().is_some_and(|turn| TURN_TIME <= turn.began.elapsed()) {
        leave_runtime().await;
        tokio::task::yield_now().await;
    }
}

/// Continues this task on the runtime after its next wait.
pub fn return_to_runtime() {
    TURN.set(TURN.get().map(|turn| Turn { wants_pool: false, ..turn }));
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::thread;

    use tokio::sync::oneshot;
    use tokio::task::yield_now;

    use super::*;

    #[tokio::test]
    async fn a_task_stays_in_the_pool_across_waits_until_it_returns() {
        let runtime = thread::current().id();
        let is_on_runtime = move || thread::current().id() == runtime;
        let task = async move {
            let mut places = vec![is_on_runtime()];
            leave_runtime().await;
            places.push(is_on_runtime());
            yield_now().await;
            tokio::time::sleep(Duration::from_millis(1)).await;
            places.push(is_on_runtime());
            return_to_runtime();
            yield_now().await;
            places.push(is_on_runtime());
            thread::sleep(TURN_TIME);
            leave_runtime_if_slow().await;
            places.push(is_on_runtime());
            places
        };
        let places = ComputePool::new(&World::real()).run(Box::pin(task)).await.unwrap();
        assert_eq!(places, [true, false, false, true, false]);
    }

    #[tokio::test]
    async fn the_runtime_continues_while_a_task_computes_and_waiting_tasks_take_no_thread() {
        let pool = ComputePool::new(&World::real());
        let waits = async || {
            leave_runtime().await;
            std::future::pending::<()>().await;
        };
        for _ in 0..2 * THREADS {
            tokio::spawn(pool.clone().run(Box::pin(waits())));
        }
        let ((began, has_begun), (end, must_end)) = (oneshot::channel(), std::sync::mpsc::channel());
        let computing = tokio::spawn(pool.run(Box::pin(async move {
            leave_runtime().await;
            began.send(()).unwrap();
            must_end.recv().unwrap()
        })));
        has_begun.await.unwrap();
        end.send(7).unwrap();
        assert_eq!(computing.await.unwrap().unwrap(), 7);
    }
}
