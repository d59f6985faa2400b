//! The check whether a user may execute a command.

use std::hint::black_box;

use millstream_node_access::Users;
use millstream_streams::UserRecord;
use millstream_streams::redis::table::find;

use crate::{OPERATIONS, counted};

/// XADD by a user who may write to two groups of streams.
pub(crate) fn check() {
    let rules = ["on", ">password", "~returns:*", "~orders:*", "+@stream", "-@dangerous"];
    let user = Users::new(0, [].into_iter()).changed("shop", &rules).expect("valid rules");
    let users = Users::new(1, [UserRecord { user, created_at: 1 }].into_iter());
    let caller = users.authenticate("shop", b"password").expect("the right password");
    counted(|| {
        for _ in 0..OPERATIONS {
            let action = find(black_box(b"xadd"), None).expect("a known command");
            let stream: &[u8] = black_box(b"orders:2026");
            assert!(black_box(&caller).check(action, [stream].into_iter()).is_ok());
        }
    });
}
