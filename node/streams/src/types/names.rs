//! Names of streams, groups and consumers. They are validated when they are created.

use std::borrow::Borrow;
use std::fmt;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use smol_str::SmolStr;

use crate::limits::NAME_BYTES_MAX;

/// Why a text is not a valid name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// Only the name of a stream must not be empty.
    #[error("a stream name must not be empty")]
    Empty,
    /// The name has too many bytes.
    #[error("a name of {bytes} bytes is longer than {max}")]
    TooLong { bytes: usize, max: usize },
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, may_be_empty: $may_be_empty:literal) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(SmolStr);

        impl $name {
            /// Validates a text as a name.
            pub fn new(name: impl AsRef<str>) -> Result<Self, NameError> {
                let name = name.as_ref();
                if name.is_empty() && !$may_be_empty {
                    return Err(NameError::Empty);
                }
                if name.len() > NAME_BYTES_MAX {
                    return Err(NameError::TooLong { bytes: name.len(), max: NAME_BYTES_MAX });
                }
                Ok(Self(SmolStr::new(name)))
            }

            pub fn as_str(&self) -> &str {
                &self.0
            }

            #[inline]
            pub fn as_bytes(&self) -> &[u8] {
                self.0.as_bytes()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl std::str::FromStr for $name {
            type Err = NameError;

            fn from_str(name: &str) -> Result<Self, Self::Err> {
                Self::new(name)
            }
        }

        impl<C> Encode<C> for $name {
            fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
                e.str(&self.0)?.ok()
            }
        }

        impl<'b, C> Decode<'b, C> for $name {
            fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
                Self::new(d.str()?).map_err(decode::Error::message)
            }
        }
    };
}

name! {
    /// The name of a stream: UTF-8, 1 to [`NAME_BYTES_MAX`] bytes, ordered by bytes. Cheap to clone.
    StreamName, may_be_empty: false
}

name! {
    /// The name of a consumer group: UTF-8, 0 to [`NAME_BYTES_MAX`] bytes, ordered by bytes. Cheap to clone.
    GroupName, may_be_empty: true
}

name! {
    /// The name of a consumer: UTF-8, 0 to [`NAME_BYTES_MAX`] bytes, ordered by bytes. Cheap to clone.
    ConsumerName, may_be_empty: true
}
