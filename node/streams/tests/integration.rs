//! The integration tests as one program, so that the generic code that they share is compiled once.

mod bounds;
mod calendar;
mod checkpoint_sizes;
mod compaction;
mod earlier_logs;
mod formats;
mod goldenscripts;
mod jobs;
mod key_field;
mod large_inputs;
mod laws;
mod merges;
mod model;
mod policies;
mod pubsub;
mod queues;
mod quotas;
mod read_ahead;
mod request_keys;
mod restored;
mod sample;
mod schedules;
mod stored_values;
mod support;
mod values;
mod webhooks;
