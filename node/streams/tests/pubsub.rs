//! Published messages, and the numbers of subscribers that nodes report.

use millstream_streams::SubscriptionKind::{Channel, Pattern};
use millstream_streams::limits::SUBSCRIBER_LEASE_MS;
use millstream_streams::{
    Applied, Batch, BatchMode, Change, Command, FireTimers, NoBlocks, OpenSession, Proposal, Publish, Query, Refusal,
    Reply, ReportSubscribers, RequestId, State, StreamName, SubscriberCount, SubscriptionKind, Timer,
};

#[derive(Default)]
struct Machine {
    state: State,
    now_ms: u64,
}

fn publish() -> Command {
    Publish { channel: "news".into(), is_sharded: false, payload: "hello".into() }.into()
}

impl Machine {
    fn apply(&mut self, request: Option<RequestId>, command: impl Into<Command>) -> Applied {
        let proposal = Proposal { at_ms: self.now_ms, request, command: command.into(), bytes_max: 0, users_at: 0 };
        self.state.apply(self.state.applied_index() + 1, &proposal.encode(), &NoBlocks, false).expect("applied")
    }

    fn report(
        &mut self,
        (node_id, base, version): (u64, Option<u64>, u64),
        counts: &[(SubscriptionKind, &str, u32)],
    ) -> Result<(), Refusal> {
        let counts =
            counts.iter().map(|&(kind, name, subscribers)| SubscriberCount { kind, name: name.into(), subscribers });
        self.apply(None, ReportSubscribers { node_id, version, base, counts: counts.collect() }).outcome.map(drop)
    }

    fn receivers(&mut self) -> u64 {
        let Ok(Reply::Published(published)) = self.apply(None, publish()).outcome else { panic!("not published") };
        published.receivers
    }
}

#[test]
fn a_repeated_request_and_a_refused_batch_publish_nothing() {
    let mut machine = Machine::default();
    let Ok(Reply::SessionOpened(opened)) = machine.apply(None, OpenSession::default()).outcome else {
        panic!("no session")
    };
    let request = Some(RequestId { session: opened.session, sequence: 1, completed_below: 1 });
    let first = machine.apply(request, publish());
    assert!(matches!(&first.changes[..], [Change::Published(message)] if message.index == first.index));
    let repeated = machine.apply(request, publish());
    assert_eq!((repeated.outcome, repeated.changes), (first.outcome, Vec::new()));

    let operations = vec![publish(), Query::Length(StreamName::new("missing").expect("a name")).into()];
    let refused = machine.apply(None, Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing });
    assert!(matches!(refused.outcome, Err(Refusal::OperationRefused { operation: 1, .. })));
    assert_eq!(refused.changes, []);
}

#[test]
fn a_late_report_is_refused_or_makes_the_next_one_fail() {
    let mut machine = Machine::default();
    assert_eq!(machine.report((1, None, 1), &[(Channel, "news", 1), (Pattern, "n*", 10), (Pattern, "x*", 99)]), Ok(()));
    // The node has not learned the outcome of version 2.
    assert_eq!(machine.report((1, Some(1), 3), &[(Channel, "news", 3)]), Ok(()));
    assert_eq!(machine.report((1, Some(1), 2), &[(Channel, "news", 2)]), Err(Refusal::Outdated));
    assert_eq!(machine.receivers(), 13);

    assert_eq!(machine.report((1, None, 0), &[(Channel, "news", 7)]), Ok(()));
    assert_eq!(machine.receivers(), 7, "a report without a base replaces all numbers");
    assert_eq!(machine.report((1, Some(3), 4), &[]), Err(Refusal::Outdated));
}

#[test]
fn numbers_expire_unless_their_node_renews_them() {
    let mut machine = Machine::default();
    assert_eq!(machine.report((1, None, 1), &[(Channel, "news", 1)]), Ok(()));
    assert_eq!(machine.report((2, None, 1), &[(Channel, "news", 10)]), Ok(()));
    assert_eq!((machine.receivers(), machine.state.value_memory().0), (11, 0));
    machine.now_ms += SUBSCRIBER_LEASE_MS - 1;
    assert_eq!(machine.report((2, Some(1), 2), &[]), Ok(()));
    machine.now_ms += 1_000;
    assert_eq!(machine.report((1, Some(1), 2), &[]), Err(Refusal::Outdated));
    machine.apply(None, FireTimers::new(vec![Timer::Values]));
    assert_eq!(machine.receivers(), 10);
}
