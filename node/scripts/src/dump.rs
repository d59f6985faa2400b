//! The payload of FUNCTION DUMP: a header with the version, the code of each library after its length, and a SHA-1 of
//! all that.

use bytes::{Buf, BufMut, Bytes};

use crate::digest::{Sha, sha1};
use crate::failure::{Failure, Outcome};
use crate::host::Host;

const HEADER: &[u8] = b"millstream-functions-1\n";

pub(crate) fn encode(codes: impl Iterator<Item = Bytes>, host: &mut dyn Host) -> Outcome<Bytes> {
    let mut payload = HEADER.to_vec();
    for code in codes {
        payload.put_u64(code.len() as u64);
        payload.put(code);
    }
    payload.extend(sha1(&payload, || host.poll())?);
    Ok(payload.into())
}

pub(crate) fn decode(payload: &Bytes, host: &mut dyn Host) -> Outcome<Vec<Bytes>> {
    let invalid = || Failure::err("DUMP payload version or checksum are wrong");
    let (content, checksum): (_, &Sha) = payload.split_last_chunk().ok_or_else(invalid)?;
    let mut rest = content.strip_prefix(HEADER).ok_or_else(invalid)?;
    if sha1(content, || host.poll())? != *checksum {
        return Err(invalid());
    }
    let mut codes = Vec::new();
    while !rest.is_empty() {
        let length = rest.try_get_u64().ok().and_then(|length| usize::try_from(length).ok());
        codes.push(payload.slice_ref(length.and_then(|length| rest.split_off(..length)).ok_or_else(invalid)?));
    }
    Ok(codes)
}
