//! The way of a command into the log: [`propose`] takes it through [`admission`] to the [`proposer`], which passes it
//! to openraft. [`sandbox`] tries commands before they are proposed, and [`timers`] proposes the timers that are due.

pub(super) mod admission;
pub(super) mod propose;
pub(super) mod proposer;
pub(super) mod sandbox;
pub(super) mod timers;
