//! The changes of role between a cluster and its [standby](super::standby).
//!
//! The nodes of a standby reach an [`agreement`] on their [`release`], and keep it in their [`record`]. In a planned [`switch`], the
//! cluster has stopped its writes before, and can become the standby afterwards. Both changes end with a restart, at which the node
//! [converts](convert) its data directory. A released standby tells the [`other`] site, which stops its writes when it finds
//! that it was [`replaced`].
//! The nodes of a standby also check each other's [`presence`], because a release needs a majority of them.

mod agreement;
pub(crate) mod convert;
pub(crate) mod hold_file;
pub(crate) mod other;
pub(crate) mod presence;
pub(crate) mod record;
pub(crate) mod release;
pub(crate) mod replaced;
pub(crate) mod switch;
