//! A cluster of real nodes on this machine, with injected faults. `millstream dev` is its command line, and `docs/guide/chaos.md` its
//! manual.
//!
//! The nodes have no switch for faults. A [`Cluster`] sends signals to its own child processes, and passes their connections through
//! proxies. Other processes request faults through [`control`], and [`chaos`] runs a program and a checked workload under them.

mod archive;
pub mod chaos;
mod cluster;
pub mod control;
mod directory;
mod error;
mod fault;
mod guard;
mod network;
mod node;
mod options;
mod processes;
mod program;

pub use cluster::Cluster;
pub use cluster::status::{NodeSummary, Status};
pub use error::Error;
pub use fault::{DELAY_DEFAULT, Fault, Targets, parse_delay};
pub use guard::run_if_guard;
pub use options::Options;
pub use program::{Program, Signals};
