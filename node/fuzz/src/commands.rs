//! The arguments of commands, from their parsers through the state machine to their replies.

#[allow(dead_code, reason = "only the parser of rules is needed")]
#[path = "../../access/src"]
mod access {
    mod action_set;
    mod redis_commands;
    pub(super) mod rules;
}

use std::sync::LazyLock;

use bytes::{Bytes, BytesMut};
use millstream_streams::commands::values::KeyWrite;
use millstream_streams::redis::call::{self, Call, Executed, Operation};
use millstream_streams::redis::complete::{Progress, Recipient};
use millstream_streams::redis::local::Local;
use millstream_streams::redis::{Resp, Version, describe, dispatch};
use millstream_streams::{
    Blob, ClusterLimit, Command, FinishUpgrade, Proposal, State, StreamSettings, WriteValues, levels,
};

use crate::scripts;
use crate::support::Store;

/// The smallest limits, which keep the runs short.
const BYTES_MAX: u64 = 1 << 20;
/// A key of each type. seeds.py knows their names.
const SETUP: &str = "XADD s 1 f a\nXADD s 2 f b\nXADD s 3 f a\nXKEYFIELD s f\nXGROUP CREATE s g 0\nXGROUP CREATE s p 0\n\
    XGROUP POLICY s p LEASE 900 DEADLETTER d\nXREADGROUP GROUP g c COUNT 2 STREAMS s >\nXREADGROUP GROUP p c COUNT 2 STREAMS s >\n\
    XSCHEDULE REPEAT s a EVERY 5000 f a\nSET k 10\nHSET h f 1 a b\nRPUSH l a b 1\nSADD t a b 1\nZADD z 1 a 2 b\n10";

/// Each line is a request whose words are separated by spaces. A tab stands for a space within a word. A line that is a number lets
/// that many milliseconds pass. Afterwards, a restart must give the same state.
pub(crate) fn requests(input: &[u8]) {
    static PREPARED: LazyLock<Store> = LazyLock::new(prepare);
    let mut machine = Machine::start(PREPARED.clone());
    let first_index = machine.state.applied_index();
    machine.run(input);
    let Machine { mut state, mut store, .. } = machine;
    if first_index < state.applied_index() {
        store.checkpoint(&mut state);
        assert_eq!(store.restore().all_rows(&store), state.all_rows(&store));
        state.verify_quotas().expect("the usage equals a recount");
    }
}

fn prepare() -> Store {
    let mut machine = Machine::start(Store::default());
    let limits = [ClusterLimit::String, ClusterLimit::Reply, ClusterLimit::Transaction].map(|it| (it, BYTES_MAX));
    let finish = FinishUpgrade { version: levels::Version::NEWEST };
    for command in [finish.into(), WriteValues::internal(Vec::new(), KeyWrite::SetLimits(limits.into())).into()] {
        machine.apply(command).0.expect("accepted");
    }
    machine.run(SETUP.as_bytes());
    machine.store.checkpoint(&mut machine.state);
    machine.store
}

struct Machine {
    state: State,
    store: Store,
    now_ms: u64,
    /// The requests since MULTI.
    queued: Option<Vec<Operation>>,
}

impl Machine {
    fn start(store: Store) -> Self {
        Self { state: store.restore(), store, now_ms: 1_800_000_000_000, queued: None }
    }

    fn run(&mut self, lines: &[u8]) {
        let word = |word: &[u8]| word.iter().map(|&byte| if byte == b'\t' { b' ' } else { byte }).collect::<Bytes>();
        for line in lines.split(|byte| *byte == b'\n').take(100) {
            if let Some(ms) = str::from_utf8(line).ok().and_then(|line| line.parse().ok()) {
                self.wait(ms);
            } else if let Some(reply) = self.request(&line.split(|byte| *byte == b' ').map(word).collect::<Vec<_>>()) {
                reply.encode(Version::Two, &mut BytesMut::new());
                reply.encode(Version::Three, &mut BytesMut::new());
            }
        }
    }

    fn request(&mut self, words: &[Bytes]) -> Option<Resp> {
        let spec = dispatch::find(words).ok()?;
        let _ = describe::keys_of(spec, words);
        let arguments = dispatch::arguments(spec, words, 0).rest();
        match spec.name {
            "multi" => self.queued = Some(Vec::new()),
            "exec" => {
                let command = call::transaction(self.queued.take()?.iter(), Vec::new());
                let _ = self.apply(command);
            }
            "acl|setuser" => set_user(arguments),
            // The others run code, which may never end.
            "script|load" | "script|exists" | "script|flush" | "function|list" | "function|restore" | "evalsha"
            | "fcall" => {
                let request: Vec<_> = words.iter().map(|word| Blob::from(&word[..])).collect();
                return scripts::execute(&request, BYTES_MAX as usize).ok();
            }
            _ => {}
        }
        match dispatch::without_waiting(spec, dispatch::parse(spec, words, 0).ok()?) {
            Call::Execute(operation) => self.execute(operation),
            Call::Reply(reply) => Some(reply),
            Call::Local(Local::Command(subcommand)) => describe::answer(subcommand, arguments).ok(),
            // These need a node: node/tests/resp/fuzz.rs.
            _ => None,
        }
    }

    fn execute(&mut self, mut operation: Operation) -> Option<Resp> {
        for command in &mut operation.commands {
            command.complete(StreamSettings::INITIAL, || self.now_ms);
        }
        if let Some(queued) = &mut self.queued {
            queued.push(operation);
            return None;
        }
        let mut progress = Progress::new(operation, Recipient::Client { bytes_max: BYTES_MAX });
        while !progress.is_too_large()
            && let Some(command) = progress.next_command()
        {
            let executed = self.apply(command.into_owned());
            progress.add(executed);
        }
        Some(progress.reply())
    }

    fn wait(&mut self, ms: u32) {
        self.now_ms += u64::from(ms);
        let due = self.state.timers().take_while(|(at_ms, _)| *at_ms <= self.now_ms);
        let fire = self.state.plan_timers(due.map(|(_, timer)| timer.clone()).collect(), self.now_ms);
        let _ = self.apply(fire.into());
        self.store.checkpoint(&mut self.state);
    }

    fn apply(&mut self, command: Command) -> Executed {
        if let Err(refusal) = command.check() {
            return (Err(refusal), Vec::new());
        }
        let proposal = Proposal { at_ms: self.now_ms, request: None, command, bytes_max: BYTES_MAX, users_at: 0 };
        let applied = self.state.apply(self.state.applied_index() + 1, &proposal.encode(), &self.store, true);
        let applied = applied.expect("no request stops a replica");
        (applied.outcome, applied.entries)
    }
}

fn set_user(rules: &[Bytes]) {
    let mut user = access::rules::created("user");
    for rule in rules {
        let _ = access::rules::change(&mut user, &String::from_utf8_lossy(rule));
    }
    access::rules::user_text(&user);
}
