//! Builds the results of operations within the limit of a reply.

use crate::types::blob::Blob;
use crate::types::budget::Budget;
use crate::types::datum::{Datum, Measured, Size};
use crate::types::refusal::{Refusal, ValueError};
use crate::value::string::Text;

/// The bytes that a result may still have. An operation must count its result before it changes anything.
pub(super) struct Limit {
    bytes_left: u64,
    element_bytes: u64,
    /// A result of more encoded bytes is [omitted](Datum::Omitted).
    kept_bytes_max: u64,
}

impl Limit {
    pub(super) fn of(budget: &Budget) -> Limit {
        Limit {
            bytes_left: budget.value_bytes_left(),
            element_bytes: budget.element_bytes(),
            kept_bytes_max: budget.kept_bytes_left(),
        }
    }

    /// Refuses a result before it is built, if this many elements with this many bytes together cannot fit. It counts nothing.
    pub(super) fn check(&self, elements: usize, bytes: usize) -> Result<(), Refusal> {
        let needed = (elements as u64).saturating_mul(self.element_bytes).saturating_add(bytes as u64);
        if needed <= self.bytes_left { Ok(()) } else { Err(ValueError::ReplyTooLarge.into()) }
    }

    pub(super) fn count(&mut self, bytes: usize) -> Result<(), Refusal> {
        self.bytes_left =
            self.bytes_left.checked_sub(self.element_bytes + bytes as u64).ok_or(ValueError::ReplyTooLarge)?;
        Ok(())
    }

    pub(super) fn take(&mut self, bytes: &[u8]) -> Result<Blob, Refusal> {
        self.count(bytes.len()).map(|()| bytes.into())
    }

    pub(super) fn optional(&mut self, bytes: Option<&[u8]>) -> Result<Datum, Refusal> {
        bytes.map_or(Ok(Datum::Null), |bytes| self.take(bytes).map(Datum::Bytes))
    }

    /// Counts a string before it is copied.
    pub(super) fn string(&mut self, string: Option<Text<'_>>) -> Result<Datum, Refusal> {
        let Some(string) = string else { return Ok(Datum::Null) };
        let len = string.len();
        self.count(len)?;
        Ok(self.omitted(Size::of_string(len)).unwrap_or_else(|| Datum::Bytes(string.range(0..len))))
    }

    pub(super) fn array<'a>(&mut self, items: impl Iterator<Item = &'a [u8]>) -> Result<Datum, Refusal> {
        self.check(items.size_hint().0, 0)?;
        self.collect(items, |limit, item| limit.take(item).map(Datum::Bytes), Datum::Array)
    }

    /// Builds a result of many items, each of which `convert` must count. It keeps no further items once the result will be omitted.
    pub(super) fn collect<I, T: Measured>(
        &mut self,
        items: impl Iterator<Item = I>,
        mut convert: impl FnMut(&mut Limit, I) -> Result<T, Refusal>,
        finish: fn(Vec<T>) -> Datum,
    ) -> Result<Datum, Refusal> {
        let mut kept = Vec::new();
        // Each item has at least one encoded byte.
        let may_be_kept = items.size_hint().0 as u64 <= self.kept_bytes_max;
        let mut size = Size::default();
        for item in items {
            let item = convert(self, item)?;
            size = size.plus(item.size());
            if may_be_kept && size.encoded_bytes_min <= self.kept_bytes_max {
                kept.push(item);
            }
        }
        Ok(self.omitted(size).unwrap_or_else(|| finish(kept)))
    }

    fn omitted(&self, size: Size) -> Option<Datum> {
        (self.kept_bytes_max < size.encoded_bytes_min).then(|| Datum::Omitted(Box::new(size)))
    }
}

/// Charges a budget for a result, and returns what must be kept of it.
pub(super) fn spend_on(result: Datum, budget: &mut Budget) -> Datum {
    let size = result.size();
    let kept = match result {
        // The digest and the sessions depend on these.
        Datum::Ok | Datum::Null | Datum::NullArray | Datum::Integer(_) => result,
        _ => Limit::of(budget).omitted(size).unwrap_or(result),
    };
    budget.spend_on_result(size);
    kept
}
