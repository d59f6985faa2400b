//! The types of values.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    String,
    Hash,
    List,
    Set,
    SortedSet,
}

impl Kind {
    pub(crate) fn named(name: &[u8]) -> Option<Self> {
        [Kind::String, Kind::Hash, Kind::List, Kind::Set, Kind::SortedSet]
            .into_iter()
            .find(|it| it.name().as_bytes() == name)
    }

    /// As in the reply to TYPE.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::String => "string",
            Kind::Hash => "hash",
            Kind::List => "list",
            Kind::Set => "set",
            Kind::SortedSet => "zset",
        }
    }

    /// The number of strings that make up one element.
    pub(super) fn width(self) -> usize {
        if matches!(self, Kind::Hash | Kind::SortedSet) { 2 } else { 1 }
    }
}
