//! Requests against a state machine, with the replies of Redis.

use bytes::Bytes;

use super::reads;
use crate::commands::{Command, FireTimers, Outcome, Proposal, Query};
use crate::encoding::block::NoBlocks;
use crate::redis::arguments::ErrorReply;
use crate::redis::call::Call;
use crate::redis::dispatch;
use crate::redis::pages;
use crate::redis::resp::Resp;
use crate::state::State;

/// A state machine with a clock.
struct Machine {
    state: State,
    index: u64,
    now_ms: u64,
}

impl Machine {
    fn new() -> Self {
        Self { state: State::new(), index: 0, now_ms: 1_000 }
    }

    fn run(&mut self, command: Command) -> (Outcome, Vec<Option<crate::Entry>>) {
        let command = match command {
            Command::Query(query) => pages::first(query).into(),
            command => command,
        };
        if let Err(refusal) = command.check() {
            return (Err(refusal), Vec::new());
        }
        self.index += 1;
        let proposal = Proposal { at_ms: self.now_ms, request: None, command, bytes_max: 1 << 20, users_at: 0 };
        let applied = self.state.apply(self.index, &proposal.encode(), &NoBlocks, true).expect("applied");
        (applied.outcome, applied.entries)
    }

    /// One request, as a person types it.
    fn ask(&mut self, line: &str) -> String {
        let word = |word: &str| if word == "''" { Bytes::new() } else { Bytes::from(word.to_owned()) };
        self.ask_words(&line.split_whitespace().map(word).collect::<Vec<_>>())
    }

    fn ask_words(&mut self, words: &[Bytes]) -> String {
        let call = dispatch::find(words)
            .and_then(|spec| Ok(dispatch::without_waiting(spec, dispatch::parse(spec, words, 0)?)));
        show(&match call {
            Ok(call) => self.call(call),
            Err(ErrorReply { text, .. }) => Resp::Error(text),
        })
    }

    fn call(&mut self, call: Call) -> Resp {
        match call {
            Call::Reply(reply) => reply,
            Call::Execute(operation) => {
                let executed = operation.commands.iter().map(|command| self.run(command.clone())).collect();
                operation.reply(executed)
            }
            other => panic!("{other:?}"),
        }
    }
}

/// As short as can be: `[1-0 [f v]]`, `nil`, `nil[]`, `(ERR ...)`.
fn show(reply: &Resp) -> String {
    let all = |items: &[Resp]| items.iter().map(show).collect::<Vec<_>>().join(" ");
    let pairs = |pairs: &[(Resp, Resp)]| {
        pairs.iter().map(|(name, value)| format!("{}={}", show(name), show(value))).collect::<Vec<_>>().join(" ")
    };
    match reply {
        Resp::Simple(line) => (*line).to_owned(),
        Resp::Error(text) => format!("({text})"),
        Resp::Integer(number) => number.to_string(),
        Resp::Bulk(bytes) if bytes.is_empty() => "''".to_owned(),
        Resp::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Resp::Verbatim(text) => text.clone(),
        Resp::Line(line) | Resp::BigNumber(line) => line.clone(),
        Resp::Null => "nil".to_owned(),
        Resp::NullArray => "nil[]".to_owned(),
        Resp::Array(items) | Resp::Set(items) | Resp::Push(items) => format!("[{}]", all(items)),
        Resp::Fields(fields) => {
            show(&Resp::Array(fields.iter_bytes().flat_map(|(name, value)| [name, value]).map(Resp::Bulk).collect()))
        }
        Resp::Written(_) | Resp::Encoded(_) => "written".to_owned(),
        Resp::Double(number) => number.to_string(),
        Resp::Boolean(value) => value.to_string(),
        Resp::Map(items) | Resp::Pairs(items) | Resp::Tuples(items) => format!("{{{}}}", pairs(items)),
    }
}

#[track_caller]
fn check_replies(steps: &[(&str, &str)]) {
    let mut machine = Machine::new();
    for (request, expected) in steps {
        machine.now_ms += 10;
        let due = machine.state.timers().filter(|(at_ms, timer)| *at_ms <= machine.now_ms && timer.appends());
        let timers = due.map(|(_, timer)| timer.clone()).collect();
        // Dead letters and scheduled entries are appended as on a leader. Without any, the command is refused.
        drop(machine.run(FireTimers::new(timers).into()));
        assert_eq!(machine.ask(request), *expected, "{request}");
    }
}

#[test]
fn appends() {
    check_replies(&[
        ("XADD s NOMKSTREAM * f v", "nil"),
        ("XLEN s", "0"),
        ("XADD s 5 f v", "5-0"),
        ("XADD s 5-* f v", "5-1"),
        ("xadd s maxlen ~ 10 limit 0 5-2 f v", "5-2"),
        ("XADD s 5-2 f v", "(ERR The ID specified in XADD is equal or smaller than the target stream top item)"),
        ("XADD s 0 f v", "(ERR The ID specified in XADD must be greater than 0-0)"),
        ("XADD s 5-x f v", "(ERR Invalid stream ID specified as stream command argument)"),
        ("XADD s * f", "(ERR wrong number of arguments for 'xadd' command)"),
        ("XADD s MAXLEN -1 * f v", "(ERR The MAXLEN argument must be >= 0.)"),
        ("XADD s MAXLEN x * f v", "(ERR value is not an integer or out of range)"),
        (
            "XADD s MAXLEN 1 MINID 1 * f v",
            "(ERR syntax error, MAXLEN and MINID options at the same time are not compatible)",
        ),
        ("XADD s MAXLEN 5 LIMIT 1 * f v", "(ERR syntax error, LIMIT cannot be used without the special ~ option)"),
        ("XADD s LIMIT 1 * f v", "(ERR syntax error, LIMIT cannot be used without specifying a trimming strategy)"),
        ("XADD s MAXLEN 0 * f v", "1150-0"),
        ("XLEN s", "0"),
        ("XADD s IDMP p k * a 1", "1170-0"),
        ("XADD s IDMP p k * a 2", "1170-0"),
        ("XADD s IDMP p k 9-9 a 2", "(ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs)"),
        ("XADD s IDMP '' k * a 2", "(ERR syntax error, IDMP requires a non-empty producer ID)"),
        ("XRANGE s - +", "[[1170-0 [a 1]]]"),
        ("XADD s 18446744073709551615-18446744073709551615 f v", "18446744073709551615-18446744073709551615"),
        ("XADD s * f v", "(ERR The stream has exhausted the last possible ID, unable to add more items)"),
    ]);
}

#[test]
fn ranges_and_reads() {
    check_replies(&[
        ("XRANGE s - + COUNT 0", "[]"),
        ("XADD s 1 a ''", "1-0"),
        ("XADD s 2 b 2", "2-0"),
        ("XADD s 3 c 3", "3-0"),
        ("XRANGE s - +", "[[1-0 [a '']] [2-0 [b 2]] [3-0 [c 3]]]"),
        ("XRANGE s (1 3 COUNT 1", "[[2-0 [b 2]]]"),
        ("XREVRANGE s + -  COUNT 2", "[[3-0 [c 3]] [2-0 [b 2]]]"),
        ("XRANGE s - + COUNT 0", "nil[]"),
        ("XRANGE s 3 1", "[]"),
        ("XRANGE s (- +", "(ERR Invalid stream ID specified as stream command argument)"),
        ("XRANGE s - + LIMIT 1", "(ERR syntax error)"),
        ("XREAD COUNT 1 STREAMS s t 1 0", "{s=[[2-0 [b 2]]]}"),
        ("XREAD STREAMS s +", "{s=[[3-0 [c 3]]]}"),
        ("XREAD STREAMS s $", "nil[]"),
        (
            "XREAD STREAMS s t 1",
            "(ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified.)",
        ),
        (
            "XREAD STREAMS s >",
            "(ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.)",
        ),
        ("XREAD BLOCK -1 STREAMS s 0", "(ERR timeout is negative)"),
        (
            "XREAD NOACK STREAMS s 0",
            "(ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.)",
        ),
        ("XDEL s 3 3 9", "1"),
        ("XDEL s x", "(ERR Invalid stream ID specified as stream command argument)"),
        ("XDEL none x", "0"),
        ("XREAD STREAMS s +", "{s=[[2-0 [b 2]]]}"),
        ("XTRIM s MAXLEN 1", "1"),
        ("XTRIM s LIMIT 0", "(ERR syntax error, XTRIM must be called with a trimming strategy)"),
        ("XTRIM none MINID 5", "0"),
        ("XSETID s 1", "(ERR The ID specified in XSETID is smaller than current max_deleted_entry_id)"),
        ("XSETID none 1", "(ERR no such key)"),
        (
            "XSETID s 9 ENTRIESADDED 0",
            "(ERR The entries_added specified in XSETID is smaller than the target stream length)",
        ),
        ("XSETID s 9 ENTRIESADDED 7", "OK"),
    ]);
}

#[test]
fn groups() {
    check_replies(&[
        (
            "XGROUP CREATE s g $",
            "(ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
             option to create an empty stream automatically.)",
        ),
        ("XGROUP CREATE s g $ MKSTREAM", "OK"),
        ("XGROUP CREATE s g 0", "(BUSYGROUP Consumer Group name already exists)"),
        ("XGROUP create s", "(ERR wrong number of arguments for 'xgroup|create' command)"),
        (
            "XGROUP CREATE s h 0 WHAT",
            "(ERR unknown subcommand or wrong number of arguments for 'CREATE'. Try XGROUP HELP.)",
        ),
        ("XGROUP foo s h", "(ERR unknown subcommand 'foo'. Try XGROUP HELP.)"),
        ("XGROUP CREATE s h -", "(ERR Invalid stream ID specified as stream command argument)"),
        ("XADD s 1 f v", "1-0"),
        ("XADD s 2 f v", "2-0"),
        ("XREADGROUP GROUP g a COUNT 1 STREAMS s >", "{s=[[1-0 [f v]]]}"),
        ("XREADGROUP GROUP g a STREAMS s 0", "{s=[[1-0 [f v]]]}"),
        ("XREADGROUP GROUP g b STREAMS s 0", "{s=[]}"),
        (
            "XREADGROUP GROUP none b STREAMS s >",
            "(NOGROUP No such key 's' or consumer group 'none' in XREADGROUP with GROUP option)",
        ),
        ("XREADGROUP COUNT 1 NOACK STREAMS s >", "(ERR Missing GROUP option for XREADGROUP)"),
        ("XPENDING s g", "[1 1-0 1-0 [[a 1]]]"),
        ("XPENDING s g - + 10", "[[1-0 a 50 2]]"),
        ("XPENDING s g - + 0", "[]"),
        ("XPENDING s none", "(NOGROUP No such key 's' or consumer group 'none')"),
        ("XPENDING s g 1", "(ERR syntax error)"),
        ("XCLAIM s g b 0 1 FORCE JUSTID", "[1-0]"),
        ("XCLAIM s g b 0 2 FORCE", "[[2-0 [f v]]]"),
        ("XPENDING s g - + 10 b", "[[1-0 b 20 2] [2-0 b 10 2]]"),
        ("XCLAIM s g b 0 1 x", "(ERR Unrecognized XCLAIM option 'x')"),
        ("XCLAIM s none b x 1", "(NOGROUP No such key 's' or consumer group 'none')"),
        ("XAUTOCLAIM s g c 0 - COUNT 1", "[2-0 [[1-0 [f v]]] []]"),
        ("XAUTOCLAIM s g c 0 - COUNT 0", "(ERR COUNT must be > 0)"),
        ("XNACK s g FATAL IDS 1 1", "1"),
        ("XPENDING s g - + 10", "[[1-0 '' -1 9223372036854775807] [2-0 b 70 2]]"),
        ("XNACK s g SILENT IDS 1 1", "1"),
        ("XNACK s g SILENT IDS 1 1 FORCE RETRYCOUNT 5", "1"),
        ("XPENDING s g - 1 10", "[[1-0 '' -1 5]]"),
        ("XNACK s g WHAT IDS 1 1", "(ERR mode must be SILENT, FAIL, or FATAL)"),
        ("XACK s g 1 1", "1"),
        ("XACK s none x", "0"),
        ("XACK s g x", "(ERR Invalid stream ID specified as stream command argument)"),
        ("XACKDEL s g IDS 2 2 7", "[1 -1]"),
        ("XACKDEL none g IDS 2 x y", "[-1 -1]"),
        ("XDELEX s ACKED IDS 1 1", "[1]"),
        ("XDELEX s IDS 1 1 IDS 2 8 9", "[-1 -1]"),
        ("XDELEX s IDS 0 1", "(ERR Number of IDs must be a positive integer)"),
        ("XDELEX s IDS 3 1", "(ERR The `numids` parameter must match the number of arguments)"),
        ("XPENDING s g", "[0 nil nil nil[]]"),
        ("XGROUP SETID s g - ENTRIESREAD -2", "(ERR value for ENTRIESREAD must be positive or -1)"),
        ("XGROUP SETID s g -", "OK"),
        ("XGROUP SETID s none 0", "(NOGROUP No such consumer group 'none' for key name 's')"),
        ("XGROUP CREATECONSUMER s g z", "1"),
        ("XGROUP CREATECONSUMER s g z", "0"),
        ("XGROUP DELCONSUMER s g z", "0"),
        ("XINFO CONSUMERS s none", "(NOGROUP No such consumer group 'none' for key name 's')"),
        ("XGROUP DESTROY s none", "0"),
        ("XGROUP DESTROY s g", "1"),
        ("XINFO GROUPS s", "[]"),
        ("XINFO GROUPS none", "(ERR no such key)"),
    ]);
}

#[test]
fn descriptions() {
    let mut machine = Machine::new();
    for request in ["XADD s 1 f v", "XADD s 2 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g a COUNT 1 STREAMS s >"] {
        machine.ask(request);
    }
    assert_eq!(
        machine.ask("XINFO STREAM s"),
        "{length=2 radix-tree-keys=1 radix-tree-nodes=2 last-generated-id=2-0 max-deleted-entry-id=0-0 entries-added=2 \
         recorded-first-entry-id=1-0 idmp-duration=100 idmp-maxsize=10000 pids-tracked=0 iids-tracked=0 iids-added=0 \
         iids-duplicates=0 groups=1 first-entry=[1-0 [f v]] last-entry=[2-0 [f v]]}"
    );
    assert_eq!(
        machine.ask("XINFO GROUPS s"),
        "[{name=g consumers=1 pending=1 last-delivered-id=1-0 entries-read=1 lag=1}]"
    );
    assert_eq!(machine.ask("XINFO CONSUMERS s g"), "[{name=a pending=1 idle=0 inactive=0}]");
    let full = machine.ask("XINFO STREAM s FULL COUNT 1");
    assert!(full.contains("iids-duplicates=0 entries=[[1-0 [f v]]] groups=[{name=g last-delivered-id=1-0 "), "{full}");
    assert!(
        full.contains("pel-count=1 nacked-count=0 pending=[[1-0 a 1000 1]] consumers=[{name=a seen-time=1000 "),
        "{full}"
    );
    assert_eq!(machine.ask("XINFO STREAM none"), "(ERR no such key)");
    assert_eq!(
        machine.ask("XINFO STREAM s WHAT"),
        "(ERR unknown subcommand or wrong number of arguments for 'STREAM'. Try XINFO HELP.)"
    );
    assert_eq!(machine.ask("XCFGSET s"), "(ERR At least one parameter must be specified)");
    assert_eq!(machine.ask("XCFGSET none"), "(ERR no such key)");
    assert_eq!(machine.ask("XCFGSET s IDMP-DURATION 5"), "OK");
    assert_eq!(machine.ask("XIDMPRECORD s p k 9-9"), "(ERR No such message in stream)");
    assert_eq!(machine.ask("XIDMPRECORD s p k 2"), "OK");
    assert_eq!(
        machine.ask("XIDMPRECORD s p k 1"),
        "(ERR IID already exists for this producer with a different stream ID)"
    );
}

#[test]
fn arguments_and_names_are_any_bytes() {
    let mut machine = Machine::new();
    let add = |stream: &'static [u8]| [b"XADD", stream, b"1", b"a\xff", b"\0"].map(Bytes::from_static);
    assert_eq!(machine.ask_words(&add(b"s")), "1-0");
    let Resp::Array(found) = machine.call(Call::command(
        Query::Range(crate::RangeQuery {
            stream: crate::StreamName::new("s").expect("a name"),
            start: crate::EntryId::MIN,
            end: crate::EntryId::MAX,
            reverse: false,
            count: 10,
            key: None,
        }),
        reads::range_reply,
    )) else {
        panic!("no array");
    };
    let Some(Resp::Array(entry)) = found.first() else { panic!("no entry") };
    let mut fields = bytes::BytesMut::new();
    entry[1].encode(crate::redis::Version::Two, &mut fields);
    assert_eq!(&fields[..], b"*2\r\n$2\r\na\xff\r\n$1\r\n\0\r\n");
    assert_eq!(machine.ask_words(&add(b"s\xff")), "1-0");
}

#[test]
fn an_entry_can_be_released_again() {
    check_replies(&[
        ("XADD s 1 f v", "1-0"),
        ("XADD s 2 f v", "2-0"),
        ("XGROUP CREATE s g 0", "OK"),
        ("XREADGROUP GROUP g a COUNT 1 STREAMS s >", "{s=[[1-0 [f v]]]}"),
        ("XCLAIM s g a 0 1 RETRYCOUNT 3", "[[1-0 [f v]]]"),
        ("XNACK s g SILENT IDS 3 1 1 9", "2"),
        ("XNACK s g FORCE IDS 1 1", "(ERR mode must be SILENT, FAIL, or FATAL)"),
        ("XNACK s g FAIL FORCE IDS 3 1 2 2", "3"),
        ("XPENDING s g - + 10", "[[1-0 '' -1 1] [2-0 '' -1 0]]"),
        ("XNACK s g FAIL IDS 1 1 RETRYCOUNT", "(ERR Unrecognized XNACK option 'RETRYCOUNT')"),
        ("XNACK s g FAIL IDS 1 1 RETRYCOUNT abc", "(ERR value is not an integer or out of range)"),
        ("XNACK s g FAIL IDS 1 1 RETRYCOUNT 99999999999999999999", "(ERR value is not an integer or out of range)"),
        ("XNACK s g FAIL IDS 1 1 RETRYCOUNT -1", "(ERR Invalid RETRYCOUNT value, must be >= 0)"),
        ("XNACK s g FAIL FORCE FORCE IDS", "(ERR Unrecognized XNACK option 'IDS')"),
        ("XNACK s g FAIL FORCE RETRYCOUNT 5", "(ERR syntax error, expected IDS keyword)"),
        ("XNACK s g FAIL IDS 2147483648 1", "(ERR numids must be a positive integer)"),
        ("XNACK s g FAIL IDS 1 x 2", "(ERR Unrecognized XNACK option '2')"),
        ("XNACK s g FAIL IDS 1 1 2", "(ERR Unrecognized XNACK option '2')"),
        ("XCLAIM s g b 0 1 RETRYCOUNT x", "(ERR Invalid RETRYCOUNT option argument for XCLAIM)"),
        ("XPENDING s g - + 10 b", "[]"),
        ("XCLAIM s g b 0 1 RETRYCOUNT 0", "[[1-0 [f v]]]"),
        ("XPENDING s g - + 10 b", "[[1-0 b 10 0]]"),
        ("XCLAIM s g b 0 1 RETRYCOUNT -1", "[[1-0 [f v]]]"),
        ("XPENDING s g - + 10 b", "[[1-0 b 10 1]]"),
        // An entry that is released again becomes the last of the released ones.
        ("XNACK s g FAIL IDS 2 1-0 1-0", "2"),
        ("XNACK s g FAIL IDS 1 2 RETRYCOUNT 4", "1"),
        ("XREADGROUP GROUP g c COUNT 1 CLAIM 9999 STREAMS s >", "{s=[[1-0 [f v] 1270 1]]}"),
        ("XPENDING s g 2 + 10", "[[2-0 '' -1 4]]"),
    ]);
}

#[test]
fn policies_are_set_shown_and_removed() {
    let counts = "in-flight=0 ready=0 in-backoff=0 held=0 dead=0 failed=0 leases-expired=0 dead-lettered=0 redriven=0 \
                  jitter=nil breaker-failures=nil breaker-pause=nil filter=[] rate=nil rate-period=nil rate-by=nil burst=nil \
                  priority=nil fair-by=nil lookahead=nil filtered=0 deferred=0 circuit-open=0 rate-limited=0 \
                  tenant-in-flight=nil waiting=0 max-wait=nil deadline=nil expired=0";
    let all = format!(
        "{{has-policy=1 paused=0 lease=30 backoff-min=5 backoff-max=9 max-deliveries=3 dead-letter=d order-by=k \
         max-in-flight=7 consumer-in-flight=2 {counts}}}"
    );
    let none = format!(
        "{{has-policy=0 paused=1 lease=nil backoff-min=nil backoff-max=nil max-deliveries=nil dead-letter=nil order-by=nil \
         max-in-flight=nil consumer-in-flight=nil {counts}}}"
    );
    check_replies(&[
        ("XGROUP CREATE s g 0 MKSTREAM", "OK"),
        (
            "XGROUP POLICY s g lease 30 BACKOFF 5 9 MAXDELIVERIES 3 DEADLETTER d ORDERBY k MAXINFLIGHT 7 CONSUMERINFLIGHT 2",
            "OK",
        ),
        ("XGROUP POLICY s g LEASE 0", "(ERR LEASE must be a positive integer)"),
        ("XGROUP POLICY s g LEASE 1 lease 2", "(ERR LEASE specified multiple times)"),
        (
            "XGROUP POLICY s g BACKOFF 5",
            "(ERR unknown subcommand or wrong number of arguments for 'POLICY'. Try XGROUP HELP.)",
        ),
        (
            "XGROUP POLICY s g NONE LEASE 5",
            "(ERR unknown subcommand or wrong number of arguments for 'POLICY'. Try XGROUP HELP.)",
        ),
        (
            "XGROUP POLICY s g MAXDELIVERIES 3",
            "(ERR MAXDELIVERIES: needs a dead-letter stream, so that no entry is lost)",
        ),
        ("XGROUP POLICY s g DEADLETTER s", "(ERR DEADLETTER: must not be the stream of the group)"),
        ("XGROUP QUEUE s g LEASE 9999999999", "(ERR LEASE exceeds the limit of 30 days)"),
        ("XADD s * f v IFKEYLAST 5-0", "(ERR syntax error, IFKEYLAST must come before the id)"),
        ("XADD s * ifkeylast 0 f v", "(ERR syntax error, IFKEYLAST must come before the id)"),
        ("XGROUP POLICY s other LEASE 5", "(NOGROUP No such consumer group 'other' for key name 's')"),
        ("XINFO POLICY s g", &all),
        ("XINFO POLICY s other", "(NOGROUP No such consumer group 'other' for key name 's')"),
        ("XINFO POLICY other g", "(ERR no such key)"),
        ("XGROUP POLICY s g NONE", "OK"),
        ("XGROUP PAUSE s g", "OK"),
        ("XINFO POLICY s g", &none),
        ("XADD s 1 f v", "1-0"),
        ("XREADGROUP GROUP g c STREAMS s >", "nil[]"),
        ("XGROUP RESUME s g", "OK"),
        ("XREADGROUP GROUP g c STREAMS s >", "{s=[[1-0 [f v]]]}"),
    ]);
}

#[test]
fn the_errors_of_xfail_name_its_options_and_change_nothing() {
    check_replies(&[
        ("XGROUP CREATE s g 0 MKSTREAM", "OK"),
        ("XADD s 1 f v", "1-0"),
        ("XADD s 2 f v", "2-0"),
        ("XREADGROUP GROUP g c STREAMS s >", "{s=[[1-0 [f v]] [2-0 [f v]]]}"),
        ("XFAIL s g c busy WAIT 5 1-0", "(ERR WAIT: needs a group with a policy)"),
        ("XFAIL s g c busy DELAY 5 1-0", "(ERR DELAY: needs a group with a policy)"),
        ("XGROUP POLICY s g LEASE 60000", "OK"),
        ("XFAIL s g c busy WAIT 2592000001 1-0", "(ERR WAIT exceeds the limit of 30 days)"),
        (
            "XFAIL s g c busy WAIT 5 HOLDTENANT 1-0",
            "(ERR HOLDTENANT: needs a policy with a field for tenants: fairness, or a rate limit for each value)",
        ),
        ("XFAIL s g c WAIT 5 1-0", "(ERR a reason must precede WAIT; it may be empty)"),
        ("XFAIL s g c wait 5 HOLDTENANT 1-0", "(ERR a reason must precede WAIT; it may be empty)"),
        ("XFAIL s g c DELAY 5 1-0", "(ERR a reason must precede DELAY; it may be empty)"),
        ("XFAIL s g c FATAL 1-0", "(ERR a reason must precede FATAL; it may be empty)"),
        // Before ids, these words are reasons.
        ("XFAIL s g c wait 1-0 3-0", "1"),
        ("XFAIL s g c delay 2", "1"),
    ]);
}

#[test]
fn failed_entries_are_retried_moved_and_redriven() {
    let letter = "[[1080-0 [f v dead-letter-stream s dead-letter-id 1-0 dead-letter-group g dead-letter-consumer c \
                  dead-letter-deliveries 2 dead-letter-reason broken]]]";
    check_replies(&[
        ("XGROUP CREATE s g 0 MKSTREAM", "OK"),
        ("XGROUP POLICY s g LEASE 1000 BACKOFF 0 0 DEADLETTER d", "OK"),
        ("XADD s 1 f v", "1-0"),
        ("XREADGROUP GROUP g c STREAMS s >", "{s=[[1-0 [f v]]]}"),
        ("XFAIL s g c busy 1-0 2-0", "1"),
        // A retry has the shape of a new entry.
        ("XREADGROUP GROUP g c STREAMS s >", "{s=[[1-0 [f v]]]}"),
        ("XFAIL s g c broken FATAL 1-0", "1"),
        ("XRANGE d - +", letter),
        ("XDEL s 1-0", "1"),
        ("XREDRIVE d s g END 5", "[0-0 0 0]"),
        ("XREDRIVE d s g START - COUNT 5", "[0-0 1 0]"),
        ("XLEN d", "0"),
        ("XREADGROUP GROUP g c STREAMS s >", "{s=[[1-0 [f v]]]}"),
        ("XEXTEND s g c 1-0", "1"),
        ("XEXTEND s g other 1-0", "0"),
        ("XEXTEND s g c x", "(ERR Invalid stream ID specified as stream command argument)"),
        ("XEXTEND s other c 1-0", "(NOGROUP No such key 's' or consumer group 'other')"),
        ("XREDRIVE d s g COUNT 0", "(ERR COUNT must be a positive integer)"),
        ("XREDRIVE d s g NOW", "(ERR syntax error)"),
        ("XREDRIVE d s other", "(NOGROUP No such key 's' or consumer group 'other')"),
    ]);
}

#[test]
fn scheduled_entries_are_listed_cancelled_and_appended() {
    check_replies(&[
        ("XSCHEDULE ADD s DELAY 60 f soon", "1070-1"),
        ("XSCHEDULE ADD s AT 99000000000 f late", "99000000000-2"),
        ("XSCHEDULE LIST s COUNT 1", "[99000000000-2 [[1070-1 [f soon]]] 2]"),
        ("XSCHEDULE LIST s START 99000000000-2", "[0-0 [[99000000000-2 [f late]]] 2]"),
        ("XSCHEDULE CANCEL s 99000000000-2 99000000000-3", "1"),
        ("XLEN s", "0"),
        ("XRANGE s - +", "[[1070-0 [f soon]]]"),
        ("XSCHEDULE LIST other", "[0-0 [] 0]"),
        ("XSCHEDULE ADD s SOON 5 f v", "(ERR syntax error, expected DELAY or AT)"),
        ("XSCHEDULE ADD s DELAY -5 f v", "(ERR the time must not be negative)"),
        ("XSCHEDULE ADD s DELAY 5 f v g", "(ERR wrong number of arguments for 'xschedule|add' command)"),
    ]);
}
