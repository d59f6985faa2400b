//! Whether a stream remembers enough idempotency keys to recognise a repeated `append --jsonl --producer`.

use millstream_client::Client;

/// The number of keys that a new stream remembers for each producer.
const KEYS_DEFAULT: u32 = 100;

/// The idempotency keys of a stream before an import.
pub(crate) struct RememberedKeys {
    /// For each producer.
    keys_max: u32,
    /// Some keys have expired or were evicted. The stream does not record whose they were.
    has_forgotten: bool,
}

impl RememberedKeys {
    /// Assumes a new stream after any error, because a user who may only append must still be able to import.
    pub(crate) async fn of(client: &Client, stream: &str) -> Self {
        match client.get_stream(stream).await {
            Ok(info) => Self {
                keys_max: info.config.idempotency_keys_max,
                has_forgotten: info.producers.keys < info.producers.keys_added,
            },
            Err(_) => Self { keys_max: KEYS_DEFAULT, has_forgotten: false },
        }
    }

    /// The warning for an import that has so far appended and skipped these numbers of lines, if it needs one.
    pub(crate) fn warning(&self, appended: u64, duplicates: u64) -> Option<String> {
        let Self { keys_max, has_forgotten } = *self;
        if u64::from(keys_max) < appended + duplicates {
            // Each repeated line evicts the key of a later one, so not even the last lines are recognised.
            return Some(format!(
                "the input has more lines than the {keys_max} keys that the stream remembers for a producer, so a repeated \
                 import stores all lines again. After an interruption, import only the remaining lines. `millstream configure \
                 --idempotency-keys` raises the limit for later imports"
            ));
        }
        (has_forgotten && 0 < appended).then(|| {
            "the stream has forgotten the keys of earlier appends, so lines that were imported before may now be stored twice. \
             `millstream configure --idempotency-duration` keeps the keys of later imports for longer"
                .to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_that_of_the_store() {
        assert_eq!(KEYS_DEFAULT, millstream_streams::limits::IDEMPOTENCY_KEYS_DEFAULT);
    }

    #[test]
    fn only_an_import_that_the_keys_do_not_cover_gets_a_warning() {
        let complete = RememberedKeys { keys_max: 500, has_forgotten: false };
        assert_eq!(complete.warning(200, 300), None);
        assert!(complete.warning(201, 300).expect("a warning").contains("the 500 keys"));
        let expired = RememberedKeys { has_forgotten: true, ..complete };
        assert_eq!(expired.warning(0, 300), None);
        assert!(expired.warning(1, 0).expect("a warning").contains("has forgotten"));
    }
}
