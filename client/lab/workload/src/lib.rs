//! Clients that record their calls, and the checks of that history.
//!
//! The simulation, the tests with real processes and `millstream dev chaos` share this crate. It knows a cluster only through
//! gRPC and RESP.

pub mod checks;
pub mod clients;
pub mod entropy;
pub mod history;
pub mod load;
pub mod marks;
pub mod trace;
