//! The write rate of a user bounds the sum of its recurring schedules, and a tick waits for room in a quota.

use super::*;

/// Declares schedules as a user with a rate of 2,000 bytes per second. A tick of `#` counts 1,000 bytes. Returns false if that is refused.
fn declare(node: &mut Node, user: &str, requests: &str) -> bool {
    let user = User {
        name: user.into(),
        enabled: true,
        no_password: true,
        passwords: Vec::new(),
        commands: "+@all".into(),
        patterns: Vec::new(),
        channels: None,
        limits: Some(UserLimits { max_write_rate: Some(2_000), ..UserLimits::default() }),
    };
    let requests = requests.replace('#', &format!("f {}", "x".repeat(898)));
    let command = command(0, &requests).declared_by(&user);
    assert!(command.needs_newest_level());
    let refusal = match node.apply(command).outcome {
        Ok(Reply::Batched(batched)) => batched.results.into_iter().find_map(Result::err),
        outcome => outcome.err(),
    };
    refusal.inspect(|it| assert!(it.to_string().contains("its max-write-rate is 2000"), "{it}")).is_none()
}

#[test]
fn the_schedules_of_all_streams_share_the_rate_of_their_user() {
    let mut node = Node::new();
    assert!(declare(&mut node, "shop", "XSCHEDULE REPEAT s a EVERY 1000 #; XSCHEDULE REPEAT t a EVERY 2000 #"));
    assert!(!declare(&mut node, "shop", "XSCHEDULE REPEAT u a EVERY 1999 #"));
    assert!(!declare(&mut node, "shop", "XSCHEDULE REPEAT u a EVERY 2000 #; XSCHEDULE REPEAT u b EVERY 2000 #"));
    assert!(declare(&mut node, "crm", "XSCHEDULE REPEAT s b EVERY 1000 #"));

    node.run("XSCHEDULE PAUSE s a; RENAME t renamed");
    node.wait(2_000);
    node.restart();
    node.restart();
    assert!(!declare(&mut node, "shop", "XSCHEDULE REPEAT v a EVERY 60000 #"));
    assert!(!declare(&mut node, "shop", "XSCHEDULE REPEAT renamed a EVERY 1000 #"));
    assert!(declare(&mut node, "shop", "XSCHEDULE REPEAT s a EVERY 1000 #"));

    for removal in ["XSCHEDULE DEL s a", "DEL s", "FLUSHALL"] {
        node.run(removal);
        assert!(declare(&mut node, "shop", "XSCHEDULE REPEAT s a EVERY 1000 #"), "{removal}");
    }
    assert!(declare(&mut node, "shop", "XSCHEDULE REPEAT s b EVERY 1000 #"));
}

#[test]
fn a_cron_expression_counts_once_a_minute_unless_it_has_several_seconds() {
    for (expression, fitting) in [("@daily", 117), ("* * * * *", 117), ("30 * * * * *", 117), ("*/2 * * * * *", 2)] {
        let mut node = Node::new();
        let Command::SetRecurring(set) = command(0, &format!("XSCHEDULE REPEAT s a EVERY 1000 f {}", "x".repeat(898)))
        else {
            panic!()
        };
        let recurrence = Recurrence::Cron(Cron::new(expression, None).unwrap());
        let declarer = Some(Declarer { user: "shop".into(), max_write_rate: Some(2_000) });
        let set = SetRecurring { recurrence, declarer, ..set };
        let mut commands = (0..200).map(|n| SetRecurring { stream: format!("s{n}").parse().unwrap(), ..set.clone() });
        assert_eq!(commands.position(|set| node.apply(set.into()).outcome.is_err()), Some(fitting), "{expression}");
    }
}

#[test]
fn a_tick_waits_until_another_key_makes_room_in_the_quota() {
    let mut node = full("XADD a:other * f v; XSCHEDULE REPEAT a:s hourly EVERY 3600000 f v");
    node.wait(3_600_000);
    assert_eq!(length(&mut node, "a:s"), 0);
    node.run("DEL a:other");
    node.wait(limits::APPEND_RETRY_MS);
    assert_eq!(length(&mut node, "a:s"), 1);
}

#[test]
fn schedules_of_0_7_keep_running_and_count_once_they_are_declared_again() {
    let mut node = Node::following(Rules::V0_7);
    let all = "XSCHEDULE REPEAT s a EVERY 1000 #; XSCHEDULE REPEAT s b EVERY 1000 #; XSCHEDULE REPEAT s c EVERY 1000 #";
    node.run(&all.replace('#', &format!("f {}", "x".repeat(898))));
    finish_upgrade(&mut node);
    assert!(declare(&mut node, "shop", all));
    assert!(!declare(&mut node, "shop", "XSCHEDULE REPEAT s d EVERY 60000 #"));
    // It is still above the rate afterwards.
    assert!(declare(&mut node, "shop", "XSCHEDULE REPEAT s a EVERY 2000 #"));
}
