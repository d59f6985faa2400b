//! Plans the way back from a mistake, from the states and commands of a replayed log.
//!
//! [`damage`] finds what a log entry has destroyed. [`losses`] keeps each damaged key as it was before, and follows what clients did
//! with it afterwards. [`removal`] and [`values`] do the same for the elements of values. [`plan`] compares that with the newest
//! state, and [`copy`] divides the result into the steps of an [`Import`](crate::Import). Only those steps are replicated, so this
//! module may change between releases.

mod copy;
mod damage;
mod entries;
mod groups;
mod losses;
mod plan;
mod removal;
mod settings;
mod values;

pub use crate::limits::TEMPORARY_PREFIX;
pub use copy::KeyCopy;
pub use damage::{Damage, Effect, Replayed};
pub use entries::{EntryReader, Page};
pub use losses::{Loss, Losses, Selection};
pub use plan::{Plan, Planner};
pub use removal::key_named_by;
pub use settings::describe_retention;
