//! Scripts: a job of a queue in the manner of BullMQ, which has two scripts with 30 calls.

use bytes::{Bytes, BytesMut};
use millstream_scripts::{Abort, CallFlags, Host, Interpreter};
use millstream_streams::redis::call::Call;
use millstream_streams::redis::complete::{Progress, Recipient};
use millstream_streams::redis::{Resp, Version, dispatch};
use millstream_streams::*;

use crate::{OPERATIONS, counted};

const AT_MS: u64 = 1_800_000_000_000;
const PREFIX: &str = "queue:orders:";

/// `[PREFIX, "", "send", AT_MS]` in MessagePack.
const DESCRIPTION: &[u8] = b"\x94\xadqueue:orders:\xa0\xa4send\xcf\x00\x00\x01\xa3\x18\x5c\x50\x00";
const JOB_OPTIONS: &[u8] = b"\x83\xa8attempts\x03\xa7backoff\x82\xa4type\xabexponential\xa5delay\xcd\x03\xe8\xa2kl\x0a";
const WORKER_OPTIONS: &[u8] = b"\x89\xa5token\xd9\x260b0e7a52-6f1c-4d0e-9a57-3c1d2e4f5a6b:1\xa4name\xa6worker\
    \xa8keepJobs\x81\xa5count\xff\xaclockDuration\xcd\x75\x30\xa8attempts\x03\xaemaxMetricsSize\xa0\
    \xa4fpof\xc2\xa4cpof\xc2\xa4idof\xc2";

/// Adds, takes and completes jobs in a trial, as the leader does before it commits the effects.
pub(crate) fn job() {
    let state = State::new();
    let mut trial = state.trial(AT_MS, 1 << 20);
    let mut runner = Runner::default();
    let mut run = |command: &Command| match trial.run(command, &NoBlocks, &mut runner).map(|tried| tried.outcome) {
        Ok(Ok(Reply::ScriptRun(run))) if !run.reply.starts_with(b"-") => run.reply,
        failed => panic!("{failed:?}"),
    };
    let [add_sha, finish_sha] = [include_str!("scripts/add.lua"), include_str!("scripts/finish.lua")].map(|source| {
        let reply = run(&script([&b"SCRIPT"[..], b"LOAD", source.as_bytes()].map(Blob::from).into()));
        Blob::from(&reply[5..45])
    });
    let add = add(&add_sha);
    let finishes: Vec<_> = (1..=OPERATIONS).map(|id| finish(&finish_sha, id)).collect();
    counted(|| {
        for finish in &finishes {
            run(&add);
            assert!(run(finish).starts_with(b"*4\r\n*18\r\n"));
        }
    });
}

fn add(sha: &Blob) -> Command {
    let data = format!(r#"{{"text":"{}"}}"#, "x".repeat(100));
    evalsha(
        sha,
        "wait paused meta id completed delayed active events marker",
        &[DESCRIPTION, data.as_bytes(), JOB_OPTIONS],
    )
}

/// The script takes the job with the number `id`, so it completes the one before.
fn finish(sha: &Blob, id: u64) -> Command {
    let (id, time) = ((id - 1).to_string(), AT_MS.to_string());
    let keys =
        format!("wait active prioritized events stalled limiter delayed paused meta pc completed {id} metrics marker");
    let words = [&id, &time, "returnvalue", "null", "completed", "1", PREFIX].map(str::as_bytes);
    evalsha(sha, &keys, &[&words[..], &[WORKER_OPTIONS]].concat())
}

/// `keys` has the names without their prefix, separated by spaces.
fn evalsha(sha: &Blob, keys: &str, arguments: &[&[u8]]) -> Command {
    let keys: Vec<_> = keys.split(' ').map(|key| Blob::from(&*format!("{PREFIX}{key}"))).collect();
    let start = ["EVALSHA".into(), sha.clone(), Blob::from(&*keys.len().to_string())];
    script(start.into_iter().chain(keys).chain(arguments.iter().copied().map(Blob::from)).collect())
}

fn script(request: Vec<Blob>) -> Command {
    RunScript { request, db: 0, user: String::new(), is_resp3: false, settings: None }.into()
}

#[derive(Default)]
struct Runner(Interpreter);

impl Scripts for Runner {
    fn run(&mut self, script: &RunScript, calls: &mut Calls<'_, '_>) -> Result<Blob, Stopped> {
        let reply =
            self.0.execute(&script.request, &mut TrialHost(calls)).map_err(|Abort(text)| Stopped::Aborted(text))?;
        let mut encoded = BytesMut::with_capacity(reply.bytes());
        reply.encode(Version::Two, &mut encoded);
        Ok((&encoded[..]).into())
    }

    fn is_full(&mut self, _: &Effects, _: &[Change]) -> bool {
        false
    }
}

/// The host of a node needs a running replica. This one parses and executes in the same way, without users and limits.
struct TrialHost<'h, 'a, 'c>(&'h mut Calls<'a, 'c>);

impl TrialHost<'_, '_, '_> {
    fn execute(&mut self, request: &[Bytes], db: u8) -> Resp {
        let found = dispatch::find(request).expect("a known command");
        let call = dispatch::without_waiting(found, dispatch::parse(found, request, db).expect("valid arguments"));
        let Call::Execute(mut operation) = call else { panic!("{call:?}") };
        for command in &mut operation.commands {
            command.complete(StreamSettings::INITIAL, || 0);
        }
        let mut execute = |command: &Command| self.0.execute(command).expect("every block is in memory");
        if let [command @ (Command::WriteValues(_) | Command::Query(Query::Values(_)))] = &operation.commands[..] {
            let executed = execute(command);
            return operation.reply_to_command(executed);
        }
        let mut progress = Progress::new(operation, Recipient::Script);
        while let Some(command) = progress.next_command() {
            progress.add(execute(&command));
        }
        progress.reply()
    }
}

impl Host for TrialHost<'_, '_, '_> {
    fn call(&mut self, request: &[Bytes], _: CallFlags) -> Result<Resp, Abort> {
        Ok(self.execute(request, 0))
    }

    fn call_internal(&mut self, request: &[Bytes]) -> Result<Resp, Abort> {
        Ok(self.execute(request, SCRIPTS_DB))
    }

    fn is_permitted(&mut self, _: &[Bytes]) -> Result<bool, String> {
        Ok(true)
    }

    fn is_out_of_memory(&mut self) -> bool {
        false
    }

    fn memory_bytes_max(&self) -> usize {
        64 << 20
    }

    fn check_reply(&self, _: usize) -> Result<(), Abort> {
        Ok(())
    }

    fn poll(&mut self) -> Result<(), Abort> {
        Ok(())
    }

    fn log(&mut self, _: u8, _: &str) {}
}
