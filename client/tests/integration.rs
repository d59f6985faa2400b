//! The integration tests as one program, so that the library is linked once.

mod bulk;
mod calls;
mod consumer;
mod diagnostics;
mod full_stream;
mod policies;
mod producer;
mod results;
mod retries;
mod support;
mod tail;
