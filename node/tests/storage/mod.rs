//! The data of a whole node: backups, damage, full and slow disks.

pub(crate) mod backup;
mod corruption;
mod disk_full;
mod earlier_clusters;
mod earlier_data;
mod restored_clients;
mod slow_checkpoints;
mod state_rebuild;
