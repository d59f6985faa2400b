//! Keeps the message of the first panic.
//!
//! turmoil reports a panic in a detached task as a panic of its own, without the original message.

use parking_lot::Mutex;

static FIRST: Mutex<Option<String>> = Mutex::new(None);

/// Installs a panic hook that keeps the first message.
pub(super) fn keep_first() {
    std::panic::set_hook(Box::new(|panic| {
        let mut first = FIRST.lock();
        first.get_or_insert_with(|| {
            // The backtrace is empty unless RUST_BACKTRACE is set.
            let problem = format!("{panic}\n{}", std::backtrace::Backtrace::capture());
            // Printed at once, since a panic in a destructor may end the process.
            eprintln!("{problem}");
            problem
        });
    }));
}

pub(super) fn first() -> String {
    let first = FIRST.lock();
    first.clone().unwrap_or_else(|| "unknown panic".into())
}
