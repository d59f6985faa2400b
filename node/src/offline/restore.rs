//! `millstream-node restore`: creates the first node of a new cluster from a backup.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::config::{Engine, LogOptions};
use crate::replica::{self, Restore, Restored};
use crate::world::World;

#[derive(Debug, Args)]
pub struct RestoreArguments {
    /// The backup file, as written by `millstream backup` or `millstream-node backup`
    pub file: PathBuf,
    /// The node's id in the new cluster
    #[arg(long, env = "MILLSTREAM_NODE_ID", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub node_id: u64,
    /// Address at which other nodes will reach this node; start it with the same --peer-advertise or --peer-listen
    #[arg(long, env = "MILLSTREAM_PEER_ADVERTISE", default_value = "127.0.0.1:7421")]
    pub peer_advertise: String,
    /// Storage engine of the state: sled, redb or memory [default: that of the node that made the backup; sled for a backup
    /// of a version before 0.4.0]
    #[arg(long, env = "MILLSTREAM_ENGINE")]
    pub engine: Option<Engine>,
    /// Restore without users and their passwords, for example if all administrators have lost theirs
    #[arg(long)]
    pub without_users: bool,
}

/// Restores a backup into an empty data directory, and returns a message with the next steps, or an error message.
pub async fn restore(world: &World, data_dir: &Path, arguments: RestoreArguments) -> Result<String, String> {
    let RestoreArguments { file, node_id, peer_advertise, engine, without_users } = arguments;
    let engine = match engine {
        Some(engine) => engine,
        None => Restore::engine_of(world, &file).map_err(|error| error.to_string())?.unwrap_or_default(),
    };
    let data_dir = data_dir.to_owned();
    let segment_bytes = LogOptions::default().segment_bytes;
    let asked = Restore { file, data_dir, node_id, peer_advertise, engine, segment_bytes, with_users: !without_users };
    let restored = replica::restore(world, &asked).await.map_err(|error| error.to_string())?;
    Ok(describe(&asked, &restored))
}

/// Describes the new node, and the steps that make it a cluster that tolerates failures.
fn describe(asked: &Restore, restored: &Restored) -> String {
    let Restore { data_dir, node_id, peer_advertise, engine, .. } = asked;
    let Restored { cluster_id, log_index, restored_at, rows } = restored;
    let engine = engine.name();
    format!(
        "restored {rows} rows up to log index {log_index} into {}, as node {node_id} of the new cluster {cluster_id}, with \
         the engine {engine}. Its log begins after index {restored_at}.\n\
         This node is the only voter: until others are promoted, a write is acknowledged when one disk has it.\n\
         1. Start it with --node-id {node_id} and --peer-advertise {peer_advertise}.\n\
         2. Start each further node with its own id, an empty directory and --join.\n\
         3. For each of them, run `millstream cluster add ID HOST:PORT` and then `millstream cluster promote ID`.\n\
         4. Check that `millstream cluster status` shows all nodes, and no learner.",
        data_dir.display()
    )
}
