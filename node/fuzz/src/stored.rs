//! The decoders of stored bytes. They are called directly, because the checksums before them would refuse nearly every input.

#[allow(dead_code, reason = "only its decoder is needed")]
#[path = "../../storage/src/store/packed/compression.rs"]
mod compression;
#[allow(dead_code, reason = "only its decoder is needed")]
#[path = "../../storage/src/store/packed/pack.rs"]
mod pack;

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use millstream_streams::rows::{self, Garbage, NewCluster};
use millstream_streams::{
    Block, Part, Proposal, RowKey, State, decode_applied, decode_outcome, describe, describe_proposal,
};

use crate::support::Store;

/// Unlike a length, it stays right when a mutation inserts a byte.
const SEPARATOR: &[u8] = b"~~~~";

fn split(mut input: &[u8]) -> Vec<Bytes> {
    let mut parts = Vec::new();
    while let Some(end) = memchr::memmem::find(input, SEPARATOR) {
        parts.push(Bytes::copy_from_slice(&input[..end]));
        input = &input[end + SEPARATOR.len()..];
    }
    parts.push(Bytes::copy_from_slice(input));
    parts
}

/// The input has the keys and values of a store in turn.
pub(crate) fn rows(input: &[u8]) {
    let mut store = Store::default();
    let mut new_cluster = NewCluster::new("new", 1 << 50, true);
    for [key, value] in split(input).as_chunks().0 {
        let key = RowKey::from_bytes(key.to_vec());
        let _ = describe(&key, value);
        let _ = rows::body_rows(&key, value);
        let _ = rows::body_of(&key, value);
        let _ = Garbage::read(&key, value);
        let _ = new_cluster.convert(&key, value.clone());
        store.rows.insert(key, value.clone());
    }
    let heads = store.rows.clone().into_iter().filter(|(key, _)| !key.is_body());
    if let Ok(state) = State::restore(heads.map(Ok::<_, Infallible>)) {
        let _ = state.all_rows(&store);
    }
}

/// The input is a block and its next part, or a pack and its description.
pub(crate) fn block(input: &[u8]) {
    let parts = split(input);
    let (first, second) = (parts[0].clone(), parts.get(1).cloned().unwrap_or_default());
    if let Ok(mut block) = Block::decode(first.clone()) {
        assert_eq!(block.encode(), first);
        if let Ok(part) = Block::decode(second.clone()) {
            let _ = block.append_part(block.len() as u32, &part);
        }
        let block = Arc::new(block);
        let _ = rows::describes(&second, &block);
        for copy in [block.with_blanks(0b1011), Block::clone(&block.cut(1).expect("a block has an entry"))] {
            assert_eq!(Block::decode(copy.encode()).map(|decoded| decoded.packed_len()), Ok(copy.packed_len()));
        }
    }
    if let Ok(described) = minicbor::decode::<pack::PackRef>(&second) {
        let expanded = compression::expand(&first, described.bytes as usize).unwrap_or(first);
        if let Some(pack) = pack::Pack::decode(&described, expanded) {
            for position in 0..described.rows.into() {
                pack.value(position);
                pack.rows_before(pack.key(position));
            }
        }
    }
}

/// The input is a log entry, or an outcome that a session keeps or a peer sends.
pub(crate) fn log_entry(input: &[u8]) {
    let bytes = Bytes::copy_from_slice(input);
    let _ = describe_proposal(&bytes);
    let _ = decode_outcome(input);
    let _ = decode_applied(input);
    Part::decode(&bytes);
    if let Ok(proposal) = Proposal::decode(&bytes) {
        let _ = proposal.command.check();
        assert!(Proposal::decode(&proposal.encode()).is_ok(), "{proposal:?}");
    }
}
