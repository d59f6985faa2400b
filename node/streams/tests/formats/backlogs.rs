//! The rows of finished entries and of deferred ids, and the commands that came with them.

use super::*;

const ENTRIES: u64 = 170;

/// Ids that are so far apart that few of them fill a page.
fn id(n: u64) -> EntryId {
    EntryId::new(n << 52, u64::MAX - 1)
}

pub(super) fn story() -> Vec<Proposal> {
    let mut commands: Vec<Command> = vec![WriteValues::switch_to(Rules::V0_6).into(), OpenSession::default().into()];
    let setup = [
        "XDEFAULTS SET jobs RETENTION MAXLEN 0 ACKED",
        "XGROUP CREATE jobs g 0 MKSTREAM",
        "XGROUP POLICY jobs g FAIRBY t LOOKAHEAD 2",
    ];
    commands.extend(setup.map(|request| redis_command(0, request)));
    commands.extend((1..=ENTRIES).map(|n| redis_command(0, &format!("XADD jobs {} t 1", id(n)))));
    let (request, append) =
        (RequestId { session: 2, sequence: 1, completed_below: 1 }, redis_command(0, "XADD jobs * t 1"));
    let full = Refusal::StreamFull { stream: stream("jobs"), limit: CapacityLimit::Length, value: 1 };
    commands.extend([
        Offload::LookAhead(stream("jobs"), "g".parse().unwrap()).into(),
        redis_command(0, "XREADGROUP GROUP g c COUNT 1 NOACK STREAMS jobs >"),
        RecordRefusal::new(request, &append, &Err(full)).into(),
    ]);
    commands
        .into_iter()
        .map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 })
        .collect()
}

#[test]
fn backlogs_of_version_12_stay_readable() {
    let now = || Fixture::of(&story());
    let fixture = fixture("version-12-backlogs", now);
    check(&fixture, &story());
    assert_eq!(fixture, now());
    assert_eq!(decode_outcome(fixture.outcomes.last().unwrap()), Ok(Ok(RefusalRecorded { is_new: true }.into())));
    assert!([32, 33].iter().all(|kind| fixture.rows.iter().any(|(key, _)| key[0] == *kind)));

    let store = fixture.store();
    let mut state = store.restore();
    let mut apply = |request| {
        let proposal = encode_proposal(0, None, &redis_command(0, request), 0, 0);
        state.apply(state.applied_index() + 1, &proposal, &store, true).unwrap()
    };
    assert_eq!(apply("XTRIM jobs MAXLEN 0 ACKED").outcome, Ok(Trimmed { trimmed: 1 }.into()));
    let read = (0..ENTRIES).flat_map(|_| apply("XREADGROUP GROUP g c STREAMS jobs >").entries);
    assert!(read.flatten().map(|entry| entry.id).eq((2..=ENTRIES).map(id)));
}
