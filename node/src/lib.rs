//! The Millstream server: [`server`] puts the crates of a node together and starts it. `ARCHITECTURE.md` has their layers.
//!
//! The crates that the program, the tests and the simulation use are exported under short names.

mod bug_report;
mod http;
mod rotation;
pub mod server;

pub use millstream_node_archive as archive;
pub use millstream_node_archiver as archiver;
pub use millstream_node_config as config;
pub use millstream_node_network as network;
pub use millstream_node_offline as offline;
pub use millstream_node_replica as replica;
pub use millstream_node_storage as storage;
pub use millstream_node_transport as transport;
pub use millstream_node_types as types;
pub use millstream_node_watch as watch;
pub use millstream_node_world as world;
