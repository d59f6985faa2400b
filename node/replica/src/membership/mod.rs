//! Which nodes belong to the cluster: its formation, changes of its members, and what the members know about each other.

pub(super) mod bootstrap;
pub(super) mod change;
pub(super) mod feature_levels;
pub(super) mod formation;
pub(super) mod identity;
pub(super) mod join;
pub(super) mod other_clusters;
pub(super) mod removed;
mod supported;
pub(super) mod upgrade;
