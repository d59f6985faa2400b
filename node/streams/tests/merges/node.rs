//! A state with its log and its store, and an undo that uses them as a node uses its archive.

use std::collections::VecDeque;
use std::sync::Arc;

use millstream_streams::undo::{KeyCopy, Loss, Losses, Plan, Planner, Replayed, Selection, TEMPORARY_PREFIX};
use millstream_streams::*;

use crate::support::{Store, redis_command, upgrade};

#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) log: Vec<Proposal>,
    pub(crate) state: State,
    pub(crate) now_ms: u64,
    pub(crate) store: Store,
    is_freezing: bool,
    /// What the last [`Node::undo`] could not restore.
    pub(crate) problems: Vec<String>,
}

/// An interpreter whose only script is these requests.
struct Script<'a>(&'a str);

impl Scripts for Script<'_> {
    fn run(&mut self, _: &RunScript, calls: &mut Calls<'_, '_>) -> Result<Blob, Stopped> {
        self.0.split("; ").for_each(|request| drop(calls.execute(&redis_command(0, request)).unwrap().0.unwrap()));
        Ok("".into())
    }

    fn is_full(&mut self, _: &Effects, _: &[Change]) -> bool {
        false
    }
}

impl Node {
    pub(crate) fn new() -> Node {
        let mut node = Node::empty();
        node.apply(FinishUpgrade { version: levels::Version::NEWEST }.into()).outcome.unwrap();
        node
    }

    pub(crate) fn empty() -> Node {
        let (log, store, problems) = Default::default();
        Node { log, state: State::before_first_entry(), now_ms: 1_000, store, is_freezing: false, problems }
    }

    pub(crate) fn following(rules: Rules) -> Node {
        let mut node = Node::empty();
        node.apply(upgrade()).outcome.unwrap();
        node.apply(WriteValues::switch_to(rules).into()).outcome.unwrap();
        node
    }

    pub(crate) fn apply(&mut self, command: Command) -> Applied {
        self.apply_request(None, command)
    }

    pub(crate) fn apply_request(&mut self, request: Option<RequestId>, command: Command) -> Applied {
        let proposal = Proposal { at_ms: self.now_ms, request, command, bytes_max: 0, users_at: 0 };
        let bytes = proposal.encode();
        self.log.push(proposal);
        self.state.apply(self.log.len() as u64, &bytes, &self.store, true).unwrap()
    }

    /// Executes requests that are separated by semicolons, each in a new millisecond. Returns the last result.
    pub(crate) fn run(&mut self, requests: &str) -> Applied {
        let mut last = None;
        for request in requests.split("; ") {
            self.wait(1);
            let applied = last.insert(self.apply(redis_command(0, request)));
            assert!(applied.outcome.is_ok(), "{request}: {:?}", applied.outcome);
        }
        last.unwrap()
    }

    /// Runs a round of scripts, each of which is requests as for [`Node::run`]. Returns its log index, or `None` if it has no effect.
    pub(crate) fn run_scripts(&mut self, scripts: &[&str]) -> Option<u64> {
        self.wait(1);
        let (mut trial, user) = (self.state.trial(self.now_ms, 0), DEFAULT_USER.to_owned());
        let run = RunScript { request: vec!["eval".into()], db: 0, user, is_resp3: false, settings: None }.into();
        for script in scripts {
            trial.run(&run, &self.store, &mut Script(script)).unwrap().outcome.unwrap();
        }
        (!trial.effects().is_empty()).then(|| self.apply(trial.finish().into()).index)
    }

    /// Lets time pass, and fires the timers that are due then.
    pub(crate) fn wait(&mut self, ms: u64) {
        self.now_ms += ms;
        let due = self.state.timers().take_while(|(at_ms, _)| *at_ms <= self.now_ms);
        let timers: Vec<_> = due.map(|(_, timer)| timer.clone()).collect();
        if !timers.is_empty() {
            self.apply(self.state.plan_timers(timers, self.now_ms).into()).outcome.unwrap();
        }
    }

    /// Begins a checkpoint, or adds one key to the current one.
    pub(crate) fn advance_checkpoint(&mut self) {
        if !std::mem::replace(&mut self.is_freezing, true) {
            self.state.begin_freeze();
        } else if let Some(frozen) = self.state.continue_freeze(1) {
            self.is_freezing = false;
            let (_, _, bodies) = self.store.write_frozen(frozen);
            drop(self.state.thaw(&bodies));
            self.store.sweep(3);
        }
    }

    /// Restores the last checkpoint and replays the log after it. That must give the same state, and so must a new checkpoint.
    pub(crate) fn restart(&mut self) {
        let mut state = if self.store.rows.is_empty() { State::before_first_entry() } else { self.store.restore() };
        for proposal in &self.log[state.applied_index() as usize..] {
            state.apply(state.applied_index() + 1, &proposal.encode(), &self.store, false).unwrap();
        }
        assert_eq!(state.all_rows(&self.store), self.state.all_rows(&self.store));
        assert!(state.quotas().eq(self.state.quotas()));
        (self.state, self.is_freezing) = (state, false);
        self.store.checkpoint(&mut self.state);
        self.store.check(&self.state);
    }

    /// Undoes a log entry while no client works. Returns whether anything has changed, or the first conflict.
    pub(crate) fn undo(&mut self, mistake: u64) -> Result<bool, String> {
        self.undo_keys(Selection::Command, mistake)
    }

    pub(super) fn undo_keys(&mut self, selection: Selection, mistake: u64) -> Result<bool, String> {
        let mut undo = Undo::plan(self, selection, mistake)?;
        self.problems = std::mem::take(&mut undo.problems);
        let has_steps = !undo.is_merged();
        while !undo.is_merged() {
            undo.step(self)?;
        }
        undo.finish(self);
        self.restart();
        Ok(has_steps)
    }
}

/// One run of `recover --merge`. Dropping it interrupts it.
pub(crate) struct Undo {
    id: u64,
    replayed: State,
    /// It keeps the rows of deleted blocks.
    pub(crate) store: Store,
    losses: Losses,
    steps: VecDeque<Import>,
    missed: Vec<Command>,
    problems: Vec<String>,
}

impl Undo {
    pub(crate) fn plan(node: &Node, selection: Selection, mistake: u64) -> Result<Undo, String> {
        let (mut replayed, mut store) = (State::before_first_entry(), Store::default());
        for (proposal, index) in node.log.iter().zip(1..mistake) {
            replayed.apply(index, &proposal.encode(), &store, false).unwrap();
        }
        store.checkpoint(&mut replayed);
        let losses = Losses::new(selection, Some(mistake), &replayed);
        let (steps, missed, problems) = Default::default();
        let mut undo = Undo { id: node.log.len() as u64, replayed, store, losses, steps, missed, problems };
        undo.catch_up(node);
        for (n, loss) in undo.losses.list().into_iter().enumerate() {
            let key: Key = format!("{TEMPORARY_PREFIX}{}-{n}", node.log.len()).parse().unwrap();
            undo.missed.extend(loss.missed_commands());
            let Plan { copy, second_copy, problems, .. } = undo.compare(loss)?;
            undo.problems.extend(problems);
            for copy in copy.into_iter().chain(second_copy) {
                let steps = undo.steps_of(&copy).into_iter().zip(0..);
                undo.steps.extend(steps.map(|(step, n)| Import { key: key.clone(), is_first: n == 0, step }));
            }
        }
        Ok(undo)
    }

    fn catch_up(&mut self, node: &Node) {
        let Self { replayed, store, losses, .. } = self;
        for proposal @ Proposal { command, .. } in &node.log[replayed.applied_index() as usize..] {
            let index = replayed.applied_index() + 1;
            let before = losses.needs_state_before(index, command, replayed).then(|| replayed.clone_keys());
            let applied = &replayed.apply(index, &proposal.encode(), store, false).unwrap();
            losses
                .add(&Replayed {
                    command,
                    applied,
                    before: before.as_ref(),
                    after: replayed,
                    blocks: store,
                    bytes_max: 0,
                })
                .unwrap();
            if index % 32 == 0 {
                let FrozenRows { rows, bodies } = replayed.freeze().into_rows();
                store.rows.extend(rows.into_iter().filter_map(|(key, row)| Some((key, row?))));
                drop(replayed.thaw(&bodies));
            }
        }
    }

    fn compare(&self, loss: Arc<Loss>) -> Result<Plan, String> {
        let mut planner = Planner::new(loss, Arc::new(self.replayed.clone_keys()), true, self.id)?;
        while let Some((reader, start)) = planner.next_page() {
            planner.examine(reader.page(start, &self.store).unwrap())?;
        }
        planner.finish()
    }

    fn steps_of(&self, copy: &KeyCopy) -> Vec<ImportStep> {
        let (mut steps, mut length, mut next) = (Vec::from_iter(copy.first_steps()), 0, Some(EntryId::MIN));
        while let Some((reader, start)) = copy.entries.as_ref().zip(next) {
            let page = reader.page(start, &self.store).unwrap();
            next = page.next;
            let entries = page.into_entries();
            length += entries.len() as u64;
            steps.push(ImportStep::entries(entries));
        }
        steps.extend(copy.last_steps(length));
        steps
    }

    pub(crate) fn is_merged(&self) -> bool {
        self.steps.is_empty()
    }

    /// Returns false if the step must be repeated. The error is a conflict.
    pub(crate) fn step(&mut self, node: &mut Node) -> Result<bool, String> {
        let reply = node.apply(self.steps[0].clone().into()).outcome.map_err(|refusal| refusal.to_string())?;
        Ok(reply == Reply::Imported(Imported { must_repeat: false }) && self.steps.pop_front().is_some())
    }

    /// Repeats the acknowledgements and deletions that the plan has not seen.
    pub(crate) fn finish(mut self, node: &mut Node) {
        self.catch_up(node);
        for command in self.missed.into_iter().chain(self.losses.take_late_commands()) {
            node.apply(command).outcome.unwrap();
        }
    }
}
