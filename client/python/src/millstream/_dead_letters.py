"""The calls for jobs that will not be processed: dead letters, and cancelled entries."""

from . import _convert as convert
from ._base import ClientBase
from ._errors import encoding
from ._json import DEAD_LETTER_FIELDS
from ._types import DeadLetter, Entry, EntryId, Ids, Redriven
from .v1 import common_pb2 as common
from .v1 import delivery_service_pb2 as delivery
from .v1 import stream_service_pb2 as streams

# The last fields of a dead letter.
_ORIGIN = [name.encode() for name in DEAD_LETTER_FIELDS]


def _to_dead_letter(entry: Entry) -> DeadLetter | None:
    own, origin = entry.fields[: -len(_ORIGIN)], entry.fields[-len(_ORIGIN) :]
    if [name for name, _ in origin] != _ORIGIN:
        return None
    stream, entry_id, group, consumer, deliveries, reason = (value.decode(errors="replace") for _, value in origin)
    try:
        original_id, count = EntryId.parse(entry_id), int(deliveries)
    except ValueError:
        return None
    return DeadLetter(
        entry.id, own, stream=stream, original_id=original_id, group=group, consumer=consumer, delivery_count=count, reason=reason
    )


class DeadLetterCalls(ClientBase):
    async def dead_letters(
        self, dead_letter_stream: str, *, after: EntryId | str | None = None, count: int | None = None
    ) -> list[DeadLetter]:
        """Returns the dead letters after an id in their stream: all of them, or the first `count`. It skips other entries."""
        with encoding(dead_letter_stream=dead_letter_stream):
            request = streams.RangeRequest(stream=dead_letter_stream, start=convert.to_start(None, after))
        letters: list[DeadLetter] = []
        while entries := await self._entries(request, count):
            letters.extend(filter(None, map(_to_dead_letter, entries)))
            if count is None or len(letters) >= count:
                break
            request.start.exclusive.CopyFrom(convert.to_id(entries[-1].id))
        return letters[:count]

    async def redrive(
        self,
        stream: str,
        group: str,
        dead_letter_stream: str,
        start: EntryId | str | None = None,
        end: EntryId | str | None = None,
    ) -> Redriven:
        """Returns the group's dead letters to it: all that exist now, or those with ids from `start` to `end` inclusive.

        Each 1,000 dead letters are one command, so an error can leave a part of them returned.
        """
        # Without an end, entries that fail again at once could keep this method running.
        last = []
        if end is None:
            with encoding(dead_letter_stream=dead_letter_stream):
                newest = streams.RangeRequest(stream=dead_letter_stream, reverse=True)
            last = await self._entries(newest, 1)
        with encoding(stream=stream, group=group, dead_letter_stream=dead_letter_stream):
            request = delivery.RedriveRequest(
                stream=stream,
                group=group,
                dead_letter_stream=dead_letter_stream,
                start=convert.to_bound(start),
                end=convert.to_bound(last[0].id if last else end),
            )
        redriven = skipped = 0
        while True:
            page = await self.call(request, delivery.RedriveResponse)
            redriven, skipped = redriven + page.redriven, skipped + page.skipped
            if not page.HasField("next_start"):
                return Redriven(redriven, skipped)
            request.start.inclusive.CopyFrom(page.next_start)

    async def discard_dead_letters(self, dead_letter_stream: str, ids: Ids) -> int:
        """Deletes up to 10,000 dead letters by their ids in that stream. Returns the number of those that existed."""
        return await self.cancel(dead_letter_stream, ids)

    async def cancel(self, stream: str, ids: Ids) -> int:
        """Cancels up to 10,000 jobs in all groups, by deleting their entries. Returns the number of those that existed.

        Their dead letters are deleted too. A running handler sees `Delivery.cancelled`, and its result is not stored.
        """
        with encoding(stream=stream):
            request = streams.DeleteEntriesRequest(stream=stream, ids=convert.to_ids("ids", ids))
        request.references = common.REFERENCES_DELETE
        return (await self.call(request, streams.DeleteEntriesResponse)).deleted if request.ids else 0
