//! Very long and deeply nested inputs of the parsers and decoders, which a fuzzer rarely builds.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use std::convert::Infallible;

use bytes::Bytes;
use millstream_streams::redis::{describe as command_info, dispatch, table};
use millstream_streams::{Block, Proposal, RowKey, State, decode_applied, decode_outcome, describe};

use crate::merges::node::Node;

const LEVELS: usize = 100_000;

#[test]
fn each_command_parses_or_refuses_very_long_arguments() {
    let long = ["9".repeat(LEVELS), "[(".repeat(LEVELS), "1-".repeat(LEVELS)].map(Bytes::from);
    for spec in table::permissions() {
        let name: Vec<_> = spec.name.split('|').map(Bytes::from).collect();
        let count = (spec.arity.unsigned_abs() as usize).saturating_sub(name.len());
        let mut requests = vec![[name.clone(), vec![Bytes::from("1"); 20_000]].concat()];
        for position in name.len()..name.len() + count {
            for argument in &long {
                let mut request = [name.clone(), vec![Bytes::from("1"); count]].concat();
                request[position] = argument.clone();
                requests.push(request);
            }
        }
        for request in requests {
            let Ok(spec) = dispatch::find(&request) else { continue };
            assert!(command_info::keys_of(spec, &request).unwrap_or_default().len() < request.len(), "{}", spec.name);
            // An error must not grow beyond the argument that it repeats.
            if let Err(error) = dispatch::parse(spec, &request, 0) {
                assert!(error.text.len() < 3 * LEVELS, "{}: {:.100}", spec.name, error.text);
            }
        }
    }
}

/// Returns `start` followed by CBOR that never ends: arrays, maps and tags within each other, and the longest array.
fn endless(start: &[u8]) -> impl Iterator<Item = Bytes> {
    let levels = [0x81, 0x9f, 0xa1, 0xbf, 0xc1].map(|byte| vec![byte; LEVELS / 10]);
    let longest = [&[0x9b][..], &[0xff; 8]].concat();
    levels.into_iter().chain([longest]).map(move |rest| [start, &rest].concat().into())
}

#[test]
fn endless_nesting_at_any_place_of_a_row_or_a_command_is_an_error() {
    let mut node = Node::new();
    node.run("XADD s 1 f v; XGROUP CREATE s g 0; XGROUP POLICY s g FILTER f EXISTS; XREADGROUP GROUP g c STREAMS s >");
    for proposal in node.log.iter().map(Proposal::encode) {
        for bytes in (0..=proposal.len()).flat_map(|end| endless(&proposal[..end])) {
            assert!(Proposal::decode(&bytes).is_err() && Block::decode(bytes.clone()).is_err());
            assert!(decode_outcome(&bytes).is_err() && decode_applied(&bytes).is_err());
        }
    }
    node.restart();
    let rows: Vec<(RowKey, Bytes)> = node.store.rows.into_iter().filter(|(key, _)| !key.is_body()).collect();
    for (position, (key, value)) in rows.iter().enumerate() {
        for bytes in (0..=value.len()).flat_map(|end| endless(&value[..end])) {
            assert!(describe(key, &bytes).is_err(), "{key:?}");
            let mut damaged = rows.clone();
            damaged[position].1 = bytes;
            assert!(State::restore(damaged.into_iter().map(Ok::<_, Infallible>)).is_err(), "{key:?}");
        }
    }
}
