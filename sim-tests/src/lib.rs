//! Deterministic simulation of a whole Millstream cluster in one thread.
//!
//! Real nodes and clients run on turmoil hosts. The `World` of a node is simulated: its network ([`net`], and faults of
//! single RPCs in [`rpc`]), disk ([`disk`]), object store ([`objects`]),
//! clock ([`clock`]) and randomness ([`entropy`]). A [`plan`], generated from
//! a seed, or a scenario ([`scenarios`]) injects faults between the steps of the simulation ([`cluster`]), while
//! clients work ([`workload`]) and record their calls ([`history`]). After each step, the [`invariants`] check Raft's
//! guarantees on the durable content of all disks. At the end, [`checks`] verifies the history, and the [`witness`]
//! replays the applied log through a model.
//!
//! The same seed gives the same run, byte for byte: [`trace`] hashes every event, and `sim meta` compares two
//! processes. Each simulation needs its own process, since tokio numbers its tasks per process, and the order in which
//! a crash drops them depends on these numbers.
//!
//! A module imports only from lower layers, which `node/tests/floors.rs` checks. The layers are, from the bottom:
//!
//! 1. [`checks`], [`history`] and [`workload`], from the package in `client/lab/workload`
//! 2. [`entropy`], `json`
//! 3. [`sample`], [`trace`]
//! 4. [`disk`], [`net`], [`objects`], [`rpc`]
//! 5. [`invariants`], [`plan`]
//! 6. [`clock`], `describe`, [`generate`], [`marks`]
//! 7. `recording`
//! 8. [`witness`]
//! 9. [`cluster`]
//! 10. [`nemesis`], [`scenarios`]
//! 11. [`run`]
//! 12. [`mutants`]
//!
//! The program `sim` uses this library. Only that program interposes the C library's clock and random source.
//!
//! The package in `node/process-tests` runs real processes, for what a simulation cannot show. It shares the clients and the checks,
//! which are in the package in `client/lab/workload`.

// The flag belongs to tokio, so cargo does not know it.
#![expect(unexpected_cfgs)]

// Without this flag turmoil does not seed tokio's random numbers, and a RUSTFLAGS variable in the environment silently
// replaces the flags of .cargo/config.toml. rustdoc has its own flags and runs no simulation.
#[cfg(not(any(tokio_unstable, doc)))]
compile_error!("build with --cfg tokio_unstable (see .cargo/config.toml; is RUSTFLAGS set in the environment?)");

pub mod clock;
pub mod cluster;
mod describe;
pub mod disk;
pub mod entropy;
pub mod generate;
pub mod invariants;
mod json;
pub mod marks;
pub mod mutants;
pub mod nemesis;
pub mod net;
pub mod objects;
pub mod plan;
mod recording;
pub mod rpc;
pub mod run;
pub mod sample;
pub mod scenarios;
pub mod trace;
pub mod witness;

pub use millstream_workload::{checks, clients as workload, history};
