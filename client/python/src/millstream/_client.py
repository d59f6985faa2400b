"""The asyncio client. The blocking client wraps it."""

import asyncio
import logging
import math
import time
from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Any

from . import _convert as convert
from ._base import PAGE_ENTRIES_MAX
from ._call_threads import on_loop
from ._dead_letters import DeadLetterCalls
from ._errors import AlreadyExistsError, TrimmedError, UnavailableError, encoding, invalid, is_interrupt
from ._event_sourcing import EventSourcingCalls
from ._failure import pauses
from ._fields import named_bytes
from ._schedules import ScheduleCalls
from ._types import (
    Appended,
    Capacity,
    CapacityInfo,
    Defaults,
    Delivery,
    Entry,
    EntryId,
    Fields,
    Ids,
    PendingEntry,
    Policy,
    PolicyInfo,
    Settlement,
    StreamChanges,
    StreamInfo,
    StreamSettings,
)
from .v1 import batch_service_pb2 as batches
from .v1 import common_pb2 as common
from .v1 import consumer_group_service_pb2 as groups
from .v1 import defaults_service_pb2 as patterns
from .v1 import delivery_service_pb2 as delivery
from .v1 import stream_service_pb2 as streams

log = logging.getLogger("millstream")

# A longer wait takes several calls, so that an outage is reported long before the wait ends.
CALL_WAIT_SECONDS_MAX = 10.0
IDEMPOTENCY_SECONDS_MAX = 86_400
IDEMPOTENCY_KEYS_MAX = 10_000


def _waits_ms(wait: float) -> Iterator[int]:
    """Yields the wait of each call, at least once, until `wait` seconds have passed."""
    end = time.monotonic() + convert.check_seconds("wait", wait, allow_zero=True)
    while wait >= 0:
        yield convert.to_ms("wait", min(wait, CALL_WAIT_SECONDS_MAX))
        wait = end - time.monotonic()


class AsyncClient(ScheduleCalls, DeadLetterCalls, EventSourcingCalls):
    """A client for one event loop. It connects with the first call.

    A call is retried at the other nodes until `Options.timeout`, and a write is applied at most once. Each call can raise
    RefusedError or UnavailableError, and a write also OutcomeUnknownError. A cancelled write may still be applied.
    A write that adds to a full stream waits for room, and raises StreamFullError near the end of that time.
    """

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(self, *exception: object) -> None:
        try:
            await self.close()
        except Exception as error:
            if not is_interrupt(exception):
                raise
            log.warning("a producer of the interrupted client has failed entries: %s", error)

    async def close(self) -> None:
        """Stores what the producers have queued, each within its `timeout`, and closes the connections.

        Consumers take no further entries, but this does not wait for their handlers.
        Raises the first error of an entry that no `flush` has reported. The client is closed in any case.
        """
        self._closing = True
        for consumer in list(self._consumers):
            consumer._stop_for_close()
        try:
            outcomes = await asyncio.gather(*(it._close_in_time() for it in list(self._producers)), return_exceptions=True)
            await self._calls.close(self.options.timeout)
        finally:
            self._transport.close()
        for outcome in outcomes:
            if outcome is not None:
                raise outcome

    async def append(
        self,
        stream: str,
        fields: Fields,
        *,
        max_length: int | None = None,
        key: str | None = None,
        if_last_id: EntryId | str | None = None,
        if_key_last_id: EntryId | str | None = None,
    ) -> EntryId:
        """Appends an entry, and creates a missing stream. With `max_length`, it then trims the stream to that length.

        `key` is a request key of 1 to 1,024 bytes. For at least 5 minutes, a call with the same key has the first call's result,
        or raises AlreadyExistsError if its arguments differ. A user's keys cover all streams. `append_once` reports repetitions.

        With `if_last_id`, it raises ConflictError unless that is the stream's last id; "0-0" means that it never had an entry.
        The user then also needs the permissions `multi` and `watch`.
        `if_key_last_id` is the same condition on the entries with this entry's value in the key field; see `set_key_field`.
        """
        append = streams.AppendRequest()
        with encoding(stream=stream):
            convert.set_append(append, stream, fields, max_length, if_key_last_id)
            request_key = None if key is None else convert.check_key(key)
        return convert.from_id((await self._append(append, request_key, if_last_id)).id)

    async def append_once(
        self,
        stream: str,
        fields: Fields,
        *,
        request_key: str | None = None,
        producer: str | bytes | None = None,
        idempotency_key: str | bytes | None = None,
        max_length: int | None = None,
        if_last_id: EntryId | str | None = None,
        if_key_last_id: EntryId | str | None = None,
    ) -> Appended:
        """Like `append`, but needs either `request_key` or `producer`, and tells whether the entry was appended before.

        `request_key` is the `key` of `append`.

        With `producer`, nothing is appended if that producer has used `idempotency_key` within the stream's window. See
        `set_idempotency_window`.
        """
        if (request_key is None) == (producer is None):
            raise invalid("key", "exactly one of request_key and producer is needed")
        append = streams.AppendRequest()
        with encoding(stream=stream):
            convert.set_append(append, stream, fields, max_length, if_key_last_id)
            convert.set_producer(append, producer, idempotency_key)
            if request_key is not None:
                convert.check_key(request_key, "request_key")
        response = await self._append(append, request_key, if_last_id)
        return Appended(convert.from_id(response.id), response.duplicate)

    async def _append(
        self, append: streams.AppendRequest, request_key: str | None, if_last_id: EntryId | str | None
    ) -> streams.AppendResponse:
        request: streams.AppendRequest | batches.BatchRequest = append
        if if_last_id is not None:
            with encoding("if_last_id"):
                guard = batches.Guard(stream=append.stream, last_id=convert.to_id(if_last_id))
            request = batches.BatchRequest(operations=[batches.BatchOperation(append=append)], guards=[guard])
        if request_key is not None:
            request.request.key = request_key
        if request is append:
            return await self.call(request, streams.AppendResponse)
        batch = await self.call(request, batches.BatchResponse)
        batch.results[0].append.duplicate |= batch.receipt.repeated
        return batch.results[0].append

    async def set_idempotency_window(self, stream: str, *, duration: float, max_keys: int) -> None:
        """Lets a stream remember idempotency keys for `duration` (up to a day), and `max_keys` (up to 10,000) of each producer.

        The defaults are 100 s and 10,000 keys. A change discards the remembered keys. It creates a missing stream.
        """
        # A node would name the fields of its request.
        if convert.check_seconds("duration", duration) > IDEMPOTENCY_SECONDS_MAX:
            raise invalid("duration", f"must be at most {IDEMPOTENCY_SECONDS_MAX} seconds")
        with encoding(stream=stream):
            request = streams.ConfigureStreamRequest(
                stream=stream,
                create_stream=True,
                idempotency_duration_s=math.ceil(duration),
                idempotency_keys_max=convert.check_count("max_keys", max_keys, IDEMPOTENCY_KEYS_MAX),
            )
        await self.call(request, streams.ConfigureStreamResponse)

    async def range(
        self,
        stream: str,
        start: EntryId | str | None = None,
        end: EntryId | str | None = None,
        *,
        count: int | None = None,
        reverse: bool = False,
        after: EntryId | str | None = None,
    ) -> list[Entry]:
        """Returns the entries from `start` to `end` inclusive: all of them, or the first `count`. A missing stream has none.

        `after` is an exclusive start.
        """
        with encoding(stream=stream):
            request = streams.RangeRequest(
                stream=stream, start=convert.to_start(start, after), end=convert.to_bound(end), reverse=reverse
            )
        return await self._entries(request, count)

    async def read(self, stream: str, after: EntryId | str | None = None, *, count: int = 1000, wait: float = 0) -> list[Entry]:
        """Returns the next entries after an id, by default from the start: at most `count` (up to 10,000), and about 2 MiB.

        If there is none, it waits up to `wait` seconds, which may exceed `Options.timeout`. A missing stream has no entries.
        """
        if not isinstance(stream, str | bytes):
            raise invalid("stream", f"must be the name of one stream, not {type(stream).__name__}")
        with encoding(stream=stream):
            position = streams.ReadPosition(stream=stream, after=convert.to_id(EntryId(0) if after is None else after))
            request = streams.ReadRequest(streams=[position], count=convert.check_count("count", count, PAGE_ENTRIES_MAX))
        for wait_ms in _waits_ms(wait):
            request.wait.FromMilliseconds(wait_ms)
            if entries := (await self.call(request, streams.ReadResponse)).streams[0].entries:
                return [convert.from_entry(entry) for entry in entries]
        return []

    async def tail(self, stream: str, after: EntryId | str | None = None, *, report_trims: bool = True) -> AsyncIterator[Entry]:
        """Yields the entries after an id without end; by default those that are appended after the iteration begins.

        Raises UnavailableError only if the first call fails. Later it reconnects without a time limit, and repeats or skips no
        entry. It raises TrimmedError if entries were trimmed before it read them, or skips those with `report_trims=False`.
        After "0-0", it begins with the first entry that the stream still has.
        """
        entries, last_id = await self._start_tail(stream, after, report_trims)
        while True:
            for entry in entries:
                yield entry
            entries, last_id = await self._continue_tail(stream, last_id, report_trims)

    async def _start_tail(self, stream: str, after: EntryId | str | None, report_trims: bool) -> tuple[list[Entry], EntryId]:
        """Does not wait: the retry of a call that waits for new entries would skip those between the attempts."""
        with encoding(stream=stream):
            position = streams.ReadPosition(stream=stream, new_entries=True)
            if after is not None:
                position.after.CopyFrom(convert.to_id(after))
        is_beginning = after is not None and convert.from_id(position.after) == EntryId(0)
        return await self._read_for_tail(streams.ReadRequest(streams=[position]), report_trims and not is_beginning)

    async def _read_for_tail(self, request: streams.ReadRequest, report_trims: bool) -> tuple[list[Entry], EntryId]:
        [page] = (await self.call(request, streams.ReadResponse)).streams
        if page.HasField("trimmed_id"):
            trimmed_id = convert.from_id(page.trimmed_id)
            if report_trims:
                message = f"entries of the stream {page.stream!r} up to {trimmed_id} were trimmed before they were read"
                raise TrimmedError(message, metadata={"trimmed_id": str(trimmed_id)})
            if not page.entries:
                # Otherwise the next read would report this trim.
                return [], trimmed_id
        return [convert.from_entry(entry) for entry in page.entries], convert.from_id(page.next_after)

    async def _continue_tail(self, stream: str, after: EntryId, report_trims: bool) -> tuple[list[Entry], EntryId]:
        request = streams.ReadRequest(streams=[streams.ReadPosition(stream=stream, after=convert.to_id(after))])
        request.wait.FromMilliseconds(convert.to_ms("wait", CALL_WAIT_SECONDS_MAX))
        delays = pauses()
        while True:
            try:
                entries, last_id = await self._read_for_tail(request, report_trims)
                if entries:
                    return entries, last_id
            except UnavailableError as error:
                log.warning("reading %s again after: %s", stream, error)
                await on_loop(asyncio.sleep(next(delays)))

    async def trim(self, stream: str, *, max_length: int | None = None, min_id: EntryId | str | None = None) -> int:
        """Deletes the oldest entries beyond `max_length`, or those before `min_id`, even unread ones. Returns their number."""
        if (max_length is None) == (min_id is None):
            raise invalid("threshold", "exactly one of max_length and min_id is needed")
        with encoding("max_length", stream=stream):
            policy = common.TrimPolicy(max_length=max_length, min_id=None if min_id is None else convert.to_id(min_id))
            request = streams.TrimRequest(stream=stream, policy=policy)
        return (await self.call(request, streams.TrimResponse)).trimmed

    async def info(self, stream: str) -> StreamInfo:
        """Describes a stream and then, in further calls, its groups. Raises NotFoundError for a missing stream."""
        with encoding(stream=stream):
            request = groups.ListGroupsRequest(stream=stream, page_size=PAGE_ENTRIES_MAX)
        description = await self.call(streams.GetStreamRequest(stream=stream), streams.GetStreamResponse)
        its_groups: list[groups.GroupInfo] = []
        while True:
            page = await self.call(request, groups.ListGroupsResponse)
            its_groups.extend(page.groups)
            if not page.next_page_token:
                return convert.from_stream_info(description, its_groups)
            request.page_token = page.next_page_token

    async def configure_stream(self, stream: str, changes: StreamChanges, *, create_stream: bool = False) -> StreamSettings:
        """Changes at least one setting, keeps the others, and returns all. A missing stream needs `create_stream`."""
        with encoding("changes", stream=stream):
            request = convert.to_configure(stream, changes, create_stream)
        return StreamSettings(**convert.from_message((await self.call(request, streams.ConfigureStreamResponse)).config))

    async def get_stream_settings(self, stream: str) -> StreamSettings:
        """Returns the settings that `configure_stream` changes. Raises NotFoundError for a missing stream."""
        with encoding(stream=stream):
            request = streams.GetStreamRequest(stream=stream)
        return StreamSettings(**convert.from_message((await self.call(request, streams.GetStreamResponse)).config))

    async def set_defaults(self, pattern: str | bytes, defaults: Defaults) -> bool:
        """Replaces the defaults for a pattern of 1 to 256 bytes, such as "jobs:*". Returns True if it had defaults before.

        Existing streams and groups keep their settings. All calls for defaults need administrative rights.
        """
        with encoding("defaults"):
            request = patterns.SetDefaultsRequest(pattern=named_bytes("pattern", pattern), defaults=convert.to_defaults(defaults))
        return (await self.call(request, patterns.SetDefaultsResponse)).replaced

    async def delete_defaults(self, pattern: str | bytes) -> bool:
        """Deletes the defaults for a pattern. Returns False if it had none."""
        request = patterns.DeleteDefaultsRequest(pattern=named_bytes("pattern", pattern))
        return (await self.call(request, patterns.DeleteDefaultsResponse)).deleted

    async def list_defaults(self) -> dict[str | bytes, Defaults]:
        """Returns the defaults of all patterns, in byte order. A pattern is text if it is UTF-8."""
        request = patterns.ListDefaultsRequest()
        found: dict[str | bytes, Defaults] = {}
        while True:
            page = await self.call(request, patterns.ListDefaultsResponse)
            for item in page.patterns:
                found[convert.from_bytes(item.pattern)] = Defaults(**convert.from_message(item.defaults))
            if not page.next_page_token:
                return found
            request.page_token = page.next_page_token

    async def set_capacity(self, stream: str, capacity: Capacity | None) -> None:
        """Replaces the limits at which a stream refuses new entries. None removes them.

        Raises NotFoundError for a missing stream.
        """
        with encoding("capacity", stream=stream):
            message = None if capacity is None else convert.to_capacity(capacity)
            request = streams.SetCapacityRequest(stream=stream, capacity=message)
        await self.call(request, streams.SetCapacityResponse)

    async def get_capacity(self, stream: str) -> CapacityInfo:
        """Returns the capacity of a stream, and how full it is. Raises NotFoundError for a missing stream."""
        with encoding(stream=stream):
            request = streams.GetCapacityRequest(stream=stream)
        return convert.from_capacity_info(await self.call(request, streams.GetCapacityResponse))

    async def delete_stream(self, stream: str) -> bool:
        """Deletes a stream with its groups. Returns False if it did not exist."""
        with encoding(stream=stream):
            request = streams.DeleteStreamRequest(stream=stream)
        return (await self.call(request, streams.DeleteStreamResponse)).deleted

    async def declare_queue(self, /, stream: str, group: str, *, delete_finished: bool = False, **options: Any) -> bool:
        """Makes a stream and a group a queue of jobs. Returns False if they were like this already, so call it at each start.

        It creates a missing stream, and a missing group that begins with the first entry. `options` are those of `Policy`, such
        as `lease=60`, and the others keep their values. A policy that lacks them gets a lease of 30 s, a backoff of 1 s to
        1 min, at most 20 deliveries, and the stream's name with ":dead" as its dead-letter stream.

        `delete_finished` replaces the stream's retention with one that deletes an entry when all groups have finished it.
        """
        with encoding(stream=stream, group=group):
            request = convert.to_queue(stream, group, delete_finished, options)
        return (await self.call(request, delivery.DeclareQueueResponse)).changed

    async def create_group(self, stream: str, group: str, *, after: EntryId | str | None = None, exist_ok: bool = False) -> bool:
        """Creates a group, and a missing stream. The group reads the entries after the id `after`: by default all, and with "$"
        only new ones.

        If the group exists, this raises AlreadyExistsError, or returns False with `exist_ok`.
        """
        with encoding(stream=stream, group=group):
            position = convert.to_position(after)
            request = groups.CreateGroupRequest(stream=stream, group=group, position=position, create_stream=True)
        try:
            await self.call(request, groups.CreateGroupResponse)
        except AlreadyExistsError:
            if not exist_ok:
                raise
            return False
        return True

    async def set_group_position(self, stream: str, group: str, after: EntryId | str) -> None:
        """Moves a group, so that it reads the entries after an id next. "0-0" is the start, and "$" the end.

        If a group with a policy is moved back, the results of its earlier deliveries are refused.
        """
        with encoding(stream=stream, group=group):
            request = groups.SetGroupPositionRequest(stream=stream, group=group, position=convert.to_position(after))
        await self.call(request, groups.SetGroupPositionResponse)

    async def delete_group(self, stream: str, group: str) -> bool:
        """Deletes a group with its pending entries. Returns False if it did not exist."""
        with encoding(stream=stream, group=group):
            request = groups.DeleteGroupRequest(stream=stream, group=group)
        return (await self.call(request, groups.DeleteGroupResponse)).deleted

    async def read_group(
        self,
        stream: str,
        group: str,
        consumer: str,
        *,
        count: int = 100,
        wait: float = 0,
        pending_after: EntryId | str | None = None,
    ) -> list[Delivery]:
        """Delivers entries of a group, with `count` and `wait` as in `read`. They stay pending until `ack` or `settle`.

        With `pending_after`, it returns the consumer's own pending entries after that id, and never waits; deleted ones have no
        fields. Raises NotFoundError for a missing group.
        """
        convert.check_count("count", count, PAGE_ENTRIES_MAX)
        with encoding(stream=stream, group=group, consumer=consumer):
            position = groups.GroupReadPosition(stream=stream, new_entries=True)
            if pending_after is not None:
                position.pending_after.CopyFrom(convert.to_id(pending_after))
            request = groups.ReadGroupRequest(group=group, consumer=consumer, streams=[position], count=count)
        for wait_ms in _waits_ms(wait):
            request.wait.FromMilliseconds(wait_ms)
            entries = (await self.call(request, groups.ReadGroupResponse)).streams[0].entries
            if entries or pending_after is not None:
                return [convert.from_delivery(entry) for entry in entries]
        return []

    async def ack(self, stream: str, group: str, ids: Ids) -> int:
        """Acknowledges up to 10,000 entries, whichever consumer has them. Returns the number of those that were pending."""
        with encoding(stream=stream, group=group):
            request = groups.AckRequest(stream=stream, group=group, ids=convert.to_ids("ids", ids))
        # A node refuses an empty list, which is the usual result of an idle read.
        return (await self.call(request, groups.AckResponse)).acknowledged if request.ids else 0

    async def pending(
        self,
        stream: str,
        group: str,
        start: EntryId | str | None = None,
        *,
        count: int | None = None,
        consumer: str | None = None,
        min_idle: float = 0,
    ) -> list[PendingEntry]:
        """Returns the pending entries from the id `start` on: all of them, or the first `count`.

        `consumer` and `min_idle`, the seconds since the last delivery, select entries. Raises NotFoundError for a missing group.
        """
        limit = 2**63 if count is None else convert.check_count("count", count, 2**63)
        with encoding(stream=stream, group=group, consumer=consumer):
            request = groups.ListPendingRequest(stream=stream, group=group, start=convert.to_bound(start), consumer=consumer)
        request.min_idle_ms = convert.to_ms("min_idle", min_idle)
        entries: list[PendingEntry] = []
        while True:
            request.count = min(limit - len(entries), PAGE_ENTRIES_MAX)
            page = await self.call(request, groups.ListPendingResponse)
            entries.extend(map(convert.from_pending, page.entries))
            if not page.more or len(entries) == limit:
                return entries
            if page.HasField("next_start"):
                request.start.inclusive.CopyFrom(page.next_start)
            else:
                request.start.exclusive.CopyFrom(page.entries[-1].id)

    async def set_policy(self, stream: str, group: str, policy: Policy | None) -> None:
        """Replaces the whole policy of a group. None removes it."""
        with encoding("policy", stream=stream, group=group):
            message = None if policy is None else convert.to_policy(policy)
            request = delivery.SetPolicyRequest(stream=stream, group=group, policy=message)
        await self.call(request, delivery.SetPolicyResponse)

    async def update_policy(self, stream: str, group: str, changes: Policy | None = None, *, remove: Iterable[str] = ()) -> None:
        """Sets the options that `changes` has, removes those named in `remove`, such as "filter", and keeps the others.

        An option is replaced as a whole.
        """
        changes = Policy() if changes is None else changes
        with encoding("changes", stream=stream, group=group):
            update = convert.to_update(changes, remove)
            request = delivery.SetPolicyRequest(stream=stream, group=group, policy=convert.to_policy(changes), update=update)
        await self.call(request, delivery.SetPolicyResponse)

    async def get_policy(self, stream: str, group: str) -> PolicyInfo:
        """Returns the policy of a group with its counters."""
        with encoding(stream=stream, group=group):
            request = delivery.GetPolicyRequest(stream=stream, group=group)
        return convert.from_policy_info(await self.call(request, delivery.GetPolicyResponse))

    async def pause_group(self, stream: str, group: str) -> bool:
        """Stops the deliveries of a group. Returns False if it was paused already."""
        with encoding(stream=stream, group=group):
            request = delivery.PauseGroupRequest(stream=stream, group=group)
        return (await self.call(request, delivery.PauseGroupResponse)).changed

    async def resume_group(self, stream: str, group: str) -> bool:
        """Continues the deliveries of a group, and closes its circuit breaker. Returns False if it was not paused."""
        with encoding(stream=stream, group=group):
            request = delivery.ResumeGroupRequest(stream=stream, group=group)
        return (await self.call(request, delivery.ResumeGroupResponse)).changed

    async def settle(self, stream: str, group: str, consumer: str, settlements: Iterable[Settlement]) -> list[bool]:
        """Applies 1 to 10,000 settlements. A result is False if the consumer did not have that delivery."""
        with encoding(stream=stream, group=group, consumer=consumer):
            request = delivery.SettleRequest(stream=stream, group=group, consumer=consumer)
        with encoding("settlements"):
            for settlement in settlements:
                convert.add_settlement(request, settlement)
        return [result.accepted for result in (await self.call(request, delivery.SettleResponse)).results]
