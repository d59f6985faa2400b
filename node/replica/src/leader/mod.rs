//! Which node leads, whether it is in contact with a majority, and transfers of leadership.

pub(super) mod busy;
pub(super) mod contact;
pub(super) mod leadership;
pub(super) mod loss;
mod observe;
pub(super) mod placement;
pub(super) mod reach;
pub(super) mod transfer;
