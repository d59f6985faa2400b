//! Generates logs that a release could have written, and whose outcomes depend on its rules.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use bytes::BufMut;
use millstream_streams::commands::values::{KeyWrite, ValueWrite};
use millstream_streams::*;

use crate::merges::node::Node;
use crate::model::random::Random;
use crate::support::redis_command;

/// Each has a backlog on both sides of each switch of the rules.
const ORDERS: [&str; 7] = [
    "",
    "ORDERBY k LOOKAHEAD 2",
    "FAIRBY t LOOKAHEAD 2",
    "FAIRBY k LOOKAHEAD 3",
    "PRIORITY k LOOKAHEAD 2",
    "ORDERBY k FAIRBY t LOOKAHEAD 2",
    "RATE 3 100 RATEBY t",
];
const OPTIONS: [&[&str]; 6] = [
    &["LEASE 40", "LEASE 90", "MAXINFLIGHT 9"],
    &["", "BACKOFF 20 80"],
    &["", "MAXDELIVERIES 2 DEADLETTER dead", "MAXDELIVERIES 4 DEADLETTER dead"],
    &["", "", "BREAKER 2 30"],
    &["", "", "FILTER t IN 2 0 1"],
    &["", "", "CONSUMERINFLIGHT 4"],
];

const LEVEL_OF_0_3: u32 = 9;

pub(super) struct Log {
    node: Node,
    /// The release that must be able to decode the log. Newer commands are left out.
    release: Rules,
    random: Random,
    objects: BTreeMap<SegmentId, Vec<Block>>,
}

/// Passes through all rules up to `last`.
pub(super) fn random_log(last: Rules, seed: u64) -> Log {
    let mut log = Log::new(last, seed);
    for (group, order) in ORDERS.iter().enumerate() {
        log.run(&format!("XGROUP CREATE s {group} 0 MKSTREAM"));
        log.set_policy(group as u64, order);
    }
    for rules in Rules::ALL.into_iter().filter(|rules| *rules <= last) {
        log.switch_to(rules);
        (0..if rules == last { 500 } else { 60 }).for_each(|_| log.step());
        (0..10).for_each(|_| log.append());
        (0..ORDERS.len()).for_each(|group| log.run(&format!("XREADGROUP GROUP {group} 0 COUNT 1 STREAMS s >")));
    }
    if Rules::V0_7 <= last {
        for _ in 0..300 {
            log.step_with_quota();
            log.step();
        }
    }
    if Rules::V0_5 <= last {
        let mistake = log.random.pick(&["DEL s", "XGROUP SETID s 1 $", "XGROUP DESTROY s 2", "XTRIM s MAXLEN 3"]);
        log.undo(mistake);
        (0..60).for_each(|_| log.step());
    }
    log
}

/// Reaches the limits that differ between the rules.
pub(super) fn log_at_limits(rules: Rules) -> Log {
    let mut log = Log::new(rules, 0);
    log.switch_to(rules);
    log.large_values();
    log.request_keys();
    log.large_backlog();
    log.segments();
    if Rules::V0_7 <= rules {
        log.full_quotas();
    }
    log
}

fn batch(mode: BatchMode, requests: &[&str]) -> Command {
    let operations = requests.iter().map(|request| redis_command(0, request)).collect();
    Batch { operations, guards: Vec::new(), mode }.into()
}

fn stream() -> StreamName {
    "s".parse().unwrap()
}

/// The first release that knows a command, of those that the logs of all releases try.
fn first_release(command: &Command) -> Rules {
    let has_options_of_0_4 = |policy: &Policy| {
        policy.circuit_breaker.is_some()
            || policy.filter.is_some()
            || policy.rate_limit.is_some()
            || policy.lookahead.is_some()
            || policy.fairness_field.is_some()
    };
    match command {
        Command::Offload(Offload::LookAhead(..)) => Rules::V0_6,
        Command::SetCapacity(_) | Command::Query(Query::Capacity(_)) => Rules::V0_5,
        Command::SetPolicy(set) if set.update.is_some() || set.policy.as_deref().is_some_and(has_options_of_0_4) => {
            Rules::V0_4
        }
        Command::WriteValues(WriteValues { operation: ValueWrite::Key(KeyWrite::SetEvents(_)), .. })
        | Command::Offload(_) => Rules::V0_4,
        _ => Rules::V0_3,
    }
}

impl Log {
    fn new(rules: Rules, seed: u64) -> Log {
        let level = rules.feature_level().max(LEVEL_OF_0_3);
        Log {
            node: Node::empty(),
            release: rules,
            random: Random::new(100 * seed + u64::from(level)),
            objects: BTreeMap::new(),
        }
    }

    pub(super) fn rules(&self) -> Rules {
        self.node.state.rules()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for equal in self.node.log.chunk_by(|a, b| a == b) {
            let proposal = equal[0].encode();
            bytes.put_u32(equal.len() as u32);
            bytes.put_u32(proposal.len() as u32);
            bytes.put(proposal);
        }
        bytes
    }

    fn apply(&mut self, command: Command) {
        if first_release(&command) <= self.release
            && let Err(Refusal::Offloaded(segment)) = self.node.apply(command).outcome
        {
            self.apply(Offload::load(segment, &self.objects[&segment.id]).into());
        }
    }

    fn switch_to(&mut self, rules: Rules) {
        if rules == Rules::V0_7 {
            self.apply(FinishUpgrade { version: levels::Version::V0_7 }.into());
        } else {
            self.apply(WriteValues::switch_to(rules).into());
        }
    }

    /// Semicolons separate the requests.
    fn run(&mut self, requests: &str) {
        requests.split("; ").for_each(|request| self.repeat(1, request));
    }

    fn repeat(&mut self, times: u64, request: &str) {
        // Tabs separate the fields of a cron expression.
        let words: Vec<_> = request.split(' ').filter(|word| !word.is_empty()).collect();
        let command = redis_command(0, &words.join(" "));
        (0..times).for_each(|_| self.apply(command.clone()));
    }

    fn append(&mut self) {
        let (tenant, key, times) = (self.random.below(3), self.random.below(4), self.random.between(1, 4));
        self.repeat(times, &format!("XADD s * t {tenant} k {key}"));
    }

    fn set_policy(&mut self, group: u64, order: &str) {
        let options = OPTIONS.map(|values| self.random.pick(values)).join(" ");
        self.run(&format!("XGROUP POLICY s {group} {order} {options}"));
    }

    fn retain(&mut self, name: &str, max_length: u64, references: References) {
        let Command::ConfigureStream(other) = redis_command(0, &format!("XCFGSET {name} IDMP-MAXSIZE 9")) else {
            panic!()
        };
        let retention = Some(Retention { max_length: Some(max_length), references, ..Retention::default() });
        self.apply(ConfigureStream { retention, ..other }.into());
    }

    fn undo(&mut self, mistake: &str) {
        self.node.wait(1);
        self.run(mistake);
        let index = self.node.state.applied_index();
        self.node.wait(1);
        self.append();
        self.run("XREADGROUP GROUP 1 0 COUNT 1 STREAMS s >");
        self.node.wait(1);
        let _may_conflict = self.node.undo(index);
    }

    /// Three ids, which are pending if the group has any such, and the consumer of the first one.
    fn ids_of(&mut self, group: u64) -> ([EntryId; 3], String) {
        let Command::Query(Query::Pending(query)) = redis_command(0, &format!("XPENDING s {group} - + 50")) else {
            panic!()
        };
        let proposal = encode_proposal(0, None, &Query::Pending(query).into(), 0, 0);
        let answer = self.node.state.clone().apply(u64::MAX, &proposal, &self.node.store, false).unwrap().outcome;
        match answer {
            Ok(Reply::Answer(Answer::Pending(page))) if !page.entries.is_empty() && !self.random.once_in(8) => {
                let pending = [(); 3].map(|()| self.random.pick(&page.entries));
                let owner = pending[0].consumer.as_ref().map_or("0", |name| name.as_str()).to_owned();
                (pending.map(|it| it.id), owner)
            }
            _ => (
                [(); 3].map(|()| EntryId::new(self.random.between(100, self.node.now_ms / 10) * 10, 0)),
                "0".to_owned(),
            ),
        }
    }

    fn step(&mut self) {
        let group = self.random.below(ORDERS.len() as u64);
        let ([id, second, third], owner) = self.ids_of(group);
        let random = &mut self.random;
        let (ids, consumer, count) = (format!("{id} {second} {third}"), random.below(2), random.between(1, 6));
        let read = format!("XREADGROUP GROUP {group} {consumer} COUNT {count}");
        let trim = format!("MAXLEN {} {}", random.pick(&["", "~"]), random.between(20, 150));
        let references = random.pick(&["KEEPREF", "DELREF", "ACKED", "ACKED"]);
        let request = match random.below(100) {
            0..10 => return self.append(),
            10..18 => return self.node.wait(10 * random.between(1, 6)),
            18..23 => {
                let order = if random.once_in(2) { ORDERS[group as usize] } else { random.pick(&ORDERS) };
                return self.set_policy(group, order);
            }
            23 => {
                let references = random.pick(&[References::Keep, References::Acked]);
                return self.retain("s", 40 * count, references);
            }
            24..46 => format!("{read} STREAMS s >"),
            46..52 => format!("{read} {} STREAMS s s > >", random.pick(&["NOACK", "CLAIM 10", "MAXSIZE 20"])),
            52..56 => format!("{read} STREAMS s 0"),
            56..64 => format!("XACK s {group} {ids}"),
            64..69 => format!(
                "XNACK s {group} {} IDS 3 {ids} {}",
                random.pick(&["SILENT", "FAIL", "FATAL"]),
                random.pick(&["", "", "FORCE"])
            ),
            69..71 => format!("XFAIL s {group} {owner} down {ids}"),
            71..73 => format!("XEXTEND s {group} {owner} {ids}"),
            73..78 => format!(
                "XCLAIM s {group} {consumer} {} {ids} {}",
                random.pick(&[0, 0, 20]),
                random.pick(&["", "", "JUSTID", "FORCE"])
            ),
            78..82 => format!(
                "XAUTOCLAIM s {group} {consumer} {} 0 COUNT {count} {}",
                random.pick(&[0, 0, 20]),
                random.pick(&["", "", "JUSTID"])
            ),
            82 => format!("XCLAIM s {group} {consumer} 0 {id} LASTID {}", self.node.now_ms),
            83 | 84 => format!("XGROUP DELCONSUMER s {group} {owner}"),
            85 => format!("XGROUP SETID s {group} {}", random.pick(&["0", "$", &id.to_string()])),
            86 => {
                let groups = self.node.state.groups(&stream(), None, 10).unwrap_or_default();
                let unchanged = groups.get(group as usize).map_or(id, |info| info.last_delivered_id);
                format!("XGROUP SETID s {group} {unchanged}")
            }
            87 => format!("XGROUP POLICY s {group} NONE; {read} STREAMS s >"),
            88 => format!("XGROUP POLICY s {group} UPDATE RATE {count} 100"),
            89 => format!(
                "XGROUP PAUSE s {group}; {read} STREAMS s s 0 >; XCLAIM s {group} 1 0 {ids}; XGROUP RESUME s {group}"
            ),
            90 | 91 => format!("XDELEX s {references} IDS 1 {id}"),
            92 | 93 => format!("XTRIM s {trim} {references}"),
            94 => format!("XADD s {references} {trim} * t 2"),
            95 => format!("XREDRIVE dead s {group}"),
            96 => format!("COPY s t REPLACE; {read} STREAMS t >; XREADGROUP GROUP {group} 0 STREAMS t >"),
            97 => format!("XGROUP DESTROY s {group}; XGROUP CREATE s {group} {id} MKSTREAM"),
            _ => format!("XINFO GROUPS s; XINFO POLICY s {group}"),
        };
        self.run(&request);
    }

    /// Uses what 0.7.0 has added, mostly on keys with the prefix `s`, whose quota is often reached.
    fn step_with_quota(&mut self) {
        let random = &mut self.random;
        let (name, other, group) = (random.below(3), random.below(3), random.below(ORDERS.len() as u64));
        let request = match random.below(26) {
            0 => format!("XQUOTA SET s MAXBYTES {}", random.between(1_000, 8_000)),
            1 => format!("XQUOTA SET s MAXMEMORY {} MAXKEYS {}", random.between(100, 3_000), random.between(2, 9)),
            2 => random.pick(&["XQUOTA DEL s", "XQUOTA SET s MAXBYTES 1000000"]).to_owned(),
            3 => "XQUOTA LIST".to_owned(),
            4 => format!("XGROUP CREATE s more{name} 0; XGROUP CREATECONSUMER s more{name} {other}"),
            5 => format!("XREADGROUP GROUP more{name} new{other} COUNT 3 STREAMS s >"),
            6 => format!("XGROUP DESTROY s more{name}"),
            7 | 8 => format!("RPUSH s:list{name} a b c"),
            9 | 10 => format!("LMOVE s:list{name} s:list{other} LEFT RIGHT"),
            11 => format!("HSET s:hash{name} {other} value"),
            12 | 13 => format!("HPEXPIRE s:hash{name} {} FIELDS 1 {other}", random.pick(&[50, 100_000])),
            14 => format!("DEL s:list{name} s:hash{other}"),
            15 => format!("XSCHEDULE REPEAT s often{name} EVERY 1000 t {other} k 1"),
            16 => format!("XSCHEDULE REPEAT s cron{name} NOOVERLAP {group} CRON *\t*\t*\t*\t*\t* t 0"),
            17 => format!("XSCHEDULE {} s often{name}", random.pick(&["PAUSE", "RESUME", "TRIGGER", "DEL"])),
            18 => format!("XSCHEDULE ADD s NAME once{name} {} DELAY 70 t 1", random.pick(&["", "KEEPDUE"])),
            19 => return self.node.wait(10 * random.between(50, 250)),
            20 => format!("XKEYFIELD s k; XHISTORY s {name} COUNT 3; XSCHEDULE NAMES s"),
            21 => format!("XERASE s {name}; XADD s IFKEYLAST 0 * k {name}"),
            22 => format!("XGROUP POLICY s {group} UPDATE DEADLETTER dead MAXWAIT 2000"),
            23 => format!("XADD s IDMP producer {name}{other} * t 0"),
            _ => {
                let first = format!("{} s:list{name}", random.pick(&["LPOP", "LLEN"]));
                let second = format!("HSET s:hash{other} result 1");
                return self.apply(batch(BatchMode::Transaction { wants_more: Vec::new() }, &[&first, &second]));
            }
        };
        self.run(&request);
    }

    /// What a team can still create at each limit of its quota.
    fn full_quotas(&mut self) {
        for limit in ["MAXBYTES", "MAXMEMORY", "MAXKEYS"] {
            self.run("XQUOTA SET a: MAXKEYS 1000; XGROUP CREATE a:s g 0 MKSTREAM; HSET a:hash a 1 b 2");
            self.run("XGROUP POLICY a:s g DEADLETTER a:dead; XSCHEDULE ADD a:s DELAY 1500 f v");
            self.run("XSCHEDULE REPEAT a:s often EVERY 1000 f v");
            self.repeat(20, "XADD a:s * f v");
            self.repeat(40, "RPUSH a:list x");
            self.node.wait(1_000);
            self.run(&format!("XQUOTA SET a: {limit} 1; XQUOTA LIST"));
            for n in 0..20 {
                self.run(&format!("XGROUP CREATE a:s {n} 0; XGROUP CREATECONSUMER a:s g {n}"));
                self.run(&format!("XREADGROUP GROUP {n} new COUNT 2 STREAMS a:s >; XAUTOCLAIM a:s {n} other 0 0"));
                self.run(&format!("LMOVE a:list a:list{n} LEFT LEFT; XSCHEDULE REPEAT a:s more{n} EVERY 1000 f v"));
            }
            self.run("HEXPIRE a:hash 100 FIELDS 2 a b; EXPIRE a:list 100; XGROUP POLICY a:s 1 LEASE 50 ORDERBY f");
            self.run("XADD a:s * f v; SET a:new v; XSCHEDULE TRIGGER a:s often; XKEYFIELD a:s f");
            self.node.wait(1_000);
            self.node.wait(5_000);
            self.run("XSCHEDULE NAMES a:s; XQUOTA LIST; FLUSHALL");
        }
    }

    fn large_values(&mut self) {
        let members: Vec<_> = (0..1_000).map(|n| n.to_string()).collect();
        self.run(&format!("SADD set {}; SPOP set 300; SPOP set 2; PUBLISH channel text", members.join(" ")));
        self.run(&format!("HSET hash a {} b 1 c 2; HSCAN hash 0 COUNT 1", "x".repeat(70)));
        self.apply(Pipeline { requests: vec![redis_command(0, "SMEMBERS set"); 40], request_ids: None }.into());
        self.run("SETRANGE text 7000000 x; SETRANGE text 300000000 x; MGET text text text; DEL text");
        let events = KeyWrite::SetEvents(KeyspaceEvents::parse(b"KEAI").unwrap());
        self.apply(WriteValues::internal(Vec::new(), events).into());
        let mode = if Rules::V0_4 <= self.rules() {
            BatchMode::Transaction { wants_more: Vec::new() }
        } else {
            BatchMode::ContinueOnError
        };
        self.apply(batch(mode, &["HDEL hash b", "SET text 1"]));
    }

    fn request_keys(&mut self) {
        self.run("XADD full * a 1");
        let capacity = Capacity { max_length: Some(1), ..Capacity::default() };
        self.apply(SetCapacity { stream: "full".parse().unwrap(), capacity }.into());
        let append = redis_command(0, "XADD full * a 1");
        for (hash, command) in
            (1..).zip([append, batch(BatchMode::ContinueOnError, &["XADD full * a 1"]), redis_command(0, "INCR n")])
        {
            let request = RequestId::for_key(hash).of_user(NonZeroU32::MIN);
            (0..2).for_each(|_| drop(self.node.apply_request(Some(request), command.clone())));
        }
        self.retain("full", 0, References::Acked);
        self.run("XGROUP CREATE full 0 0; XGROUP DESTROY full 0; XINFO CAPACITY full");
    }

    /// More pending entries than a trim skips, and than the deletion of a consumer fails at once.
    fn large_backlog(&mut self) {
        self.run("XGROUP CREATE s 0 0 MKSTREAM; XGROUP POLICY s 0 BREAKER 2 30");
        self.repeat(11_000, "XADD s * t 0");
        self.repeat(2, "XREADGROUP GROUP 0 0 STREAMS s >");
        self.run("XACK s 0 1000-10500; XGROUP DELCONSUMER s 0 0");
        self.repeat(3, "XADD s ACKED MAXLEN 0 * t 0");
        self.run("XTRIM s MAXLEN 0 ACKED");
        self.retain("s", 0, References::Acked);
        self.apply(EnforceRetention { streams: vec![stream(); 100] }.into());
        self.node.wait(1_000);
        self.run("XINFO POLICY s 0; DEL s");
    }

    fn segments(&mut self) {
        self.run("XGROUP CREATE s 0 0 MKSTREAM; XGROUP POLICY s 0 FAIRBY t LOOKAHEAD 150");
        (0..3).for_each(|tenant| self.repeat(400, &format!("XADD s * t {tenant}")));
        self.apply(Offload::Configure(stream(), LocalLimits { max_bytes: Some(0), max_age_ms: None }).into());
        self.apply(Offload::LookAhead(stream(), "0".parse().unwrap()).into());
        for policy in ["UPDATE LEASE 9", "UPDATE FILTER t EXISTS", "FAIRBY k", "NONE"] {
            self.run(&format!("XGROUP POLICY s 0 {policy}"));
            self.repeat(3, "XREADGROUP GROUP 0 0 COUNT 110 NOACK STREAMS s >");
            for task in
                self.node.state.plan_offloads(self.node.now_ms, OffloadOptions { segment_bytes: 0, loaded_ms: 0 })
            {
                let OffloadTask::Upload(plan) = task else { continue };
                let id = SegmentId { deadline_ms: u64::MAX, random: self.objects.len() as u64 };
                self.objects.insert(id, plan.read(&NoBlocks).unwrap());
                self.apply(Offload::Record(plan.stream, plan.range, id).into());
            }
            self.run("XTRIM s MAXLEN 0 ACKED");
        }
    }
}
