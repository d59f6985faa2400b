//! The integration tests as one program, so that the libraries are linked once.

mod generated;
mod libraries;
mod reasons;
mod service_config;
