//! Named schedules and expiry, and the commands that use them.

use super::*;

pub(super) fn story() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_7);
    node.run("XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g DEADLETTER dead MAXWAIT 500 DEADLINE until");
    node.run("XADD s * until 1; XREADGROUP GROUP g ada STREAMS s >");
    node.run("XSCHEDULE ADD s NAME index DELAY 90000 a 1; XSCHEDULE ADD s NAME index KEEPDUE DELAY 5 a 2");
    node.run("XSCHEDULE REPEAT s often NOOVERLAP g EVERY 1000 a 1; XSCHEDULE REPEAT s gone EVERY 5000 a 1");
    node.run("XSCHEDULE REPEAT s hourly TZ Etc/UTC CRON @hourly a 1");
    node.wait(3_000);
    node.wait(1_000);
    node.run("XSCHEDULE PAUSE s often; XSCHEDULE TRIGGER s hourly; XSCHEDULE DEL s gone; XSCHEDULE NAMES s");
    let mistake = node.run("DEL s").index;
    assert_eq!(node.undo(mistake), Ok(true));
    node.log
}

#[test]
fn schedules_of_version_13_stay_readable() {
    let now = || Fixture::stored(&story(), 5);
    let fixture = fixture("version-13-schedules", now);
    check(&fixture, &story());
    assert_eq!(fixture, now());
    assert!(fixture.rows.iter().any(|(key, _)| key[0] == 37));
}
