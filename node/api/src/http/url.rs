//! The name of a stream and the parameters in `/streams/NAME?…`.

use std::collections::BTreeMap;

use bytes::Bytes;
use percent_encoding::percent_decode_str;

use crate::errors::{ApiError, Result};

pub(super) struct Url {
    pub(super) stream: String,
    parameters: BTreeMap<String, Bytes>,
}

impl Url {
    pub(super) fn read(name: &str, query: Option<&str>) -> Result<Self> {
        if name.ends_with('/') {
            // The slash would become part of the name, so webhooks would go to the wrong stream.
            return Err(ApiError::invalid("stream", "ends with a slash; remove it, or write %2F if the name has one"));
        }
        let stream = percent_decode_str(name).decode_utf8().map_err(|_| ApiError::invalid("stream", "is not UTF-8"))?;
        let decode = |text: &str| percent_decode_str(&text.replace('+', " ")).collect::<Vec<u8>>();
        let mut parameters = BTreeMap::new();
        for parameter in query.unwrap_or_default().split('&').filter(|parameter| !parameter.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            let name = String::from_utf8_lossy(&decode(name)).into_owned();
            if parameters.insert(name, decode(value).into()).is_some() {
                return Err(ApiError::invalid("query", "has a parameter twice"));
            }
        }
        Ok(Self { stream: stream.into_owned(), parameters })
    }

    /// The values of these parameters. Any other is refused, because a typing error would turn off what it was to ask for.
    pub(super) fn parameters<const N: usize>(&mut self, names: [&str; N]) -> Result<[Option<Bytes>; N]> {
        let values = names.map(|name| self.parameters.remove(name));
        match self.parameters.keys().next() {
            Some(other) => {
                Err(ApiError::invalid("query", format!("may have {}, but not {other:.100}", names.join(" and "))))
            }
            None => Ok(values),
        }
    }
}
