//! The Millstream server. The map and its floors are in `ARCHITECTURE.md`.

mod http;
pub mod server;
pub use millstream_node_world as world;
pub use millstream_node_types as types;
pub use millstream_node_watch as watch;
pub use millstream_node_access as access;
pub use millstream_node_config as config;
pub use millstream_node_metrics as metrics;
pub use millstream_node_storage as storage;
pub use millstream_node_network as network;
pub use millstream_node_transport as transport;
pub use millstream_node_archive as archive;
pub use millstream_node_replica as replica;
pub use millstream_node_service as service;
pub use millstream_node_api as api;
pub use millstream_node_resp as resp;
pub use millstream_node_console as console;
pub use millstream_node_offline as offline;
