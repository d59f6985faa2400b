"""The asyncio client. The blocking client wraps it."""

from collections.abc import Iterable, Sequence
from datetime import datetime

from google.protobuf.message import Message

from . import _convert as convert
from ._calls import Calls, Response
from ._errors import AlreadyExistsError, OutcomeUnknownError, Reason, RefusedError, UnavailableError, encoding, invalid
from ._options import Options
from ._transport import Transport
from ._types import Entry, EntryId, Fields, Policy, PolicyInfo, Redriven, Scheduled, Settlement
from .v1 import common_pb2 as common
from .v1 import consumer_group_service_pb2 as groups
from .v1 import delivery_service_pb2 as delivery
from .v1 import stream_service_pb2 as streams

PAGE_ENTRIES_MAX = 10_000


class AsyncClient:
    """A client for one event loop. It connects with the first call.

    A call is retried at the other nodes until `Options.timeout`, and a write is applied at most once. Each call can raise
    RefusedError or UnavailableError, and a write also OutcomeUnknownError. A cancelled write may still be applied.
    """

    def __init__(self, options: Options | str | Sequence[str] | None = None) -> None:
        """Takes the options, or only the endpoints. Without an argument it uses `Options.from_env`."""
        if options is None:
            options = Options.from_env()
        self.options = options if isinstance(options, Options) else Options(endpoints=options)
        self._transport = Transport(self.options)
        self._calls = Calls(self._transport)

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the session and the connections. Stop consumers and close producers first."""
        try:
            await self._calls.close(self.options.timeout)
        finally:
            self._transport.close()

    async def call(self, request: Message, response_type: type[Response], *, timeout: float | None = None) -> Response:
        """Makes any unary call of `millstream.v1`, with retries. The client fills the field `request` of a write.

        `timeout` replaces `Options.timeout`; it must exceed the `wait` of a request.
        """
        seconds = self.options.timeout if timeout is None else convert.check_seconds("timeout", timeout)
        return await self._calls.call(request, response_type, seconds)

    async def append(self, stream: str, fields: Fields, *, max_length: int | None = None) -> EntryId:
        """Appends an entry, and creates a missing stream. With `max_length`, it then trims the stream to that length."""
        with encoding():
            trim = None if max_length is None else common.TrimPolicy(max_length=max_length)
            request = streams.AppendRequest(stream=stream, fields=convert.to_fields(fields), trim=trim)
        return convert.from_id((await self.call(request, streams.AppendResponse)).id)

    async def range(
        self,
        stream: str,
        start: EntryId | None = None,
        end: EntryId | None = None,
        *,
        count: int | None = None,
        reverse: bool = False,
    ) -> list[Entry]:
        """Returns the entries from `start` to `end` inclusive: all of them, or the first `count`. A missing stream has none."""
        limit = 2**63 if count is None else convert.check_count("count", count, 2**63)
        with encoding():
            request = streams.RangeRequest(
                stream=stream, start=convert.to_bound(start), end=convert.to_bound(end), reverse=reverse
            )
        entries: list[Entry] = []
        while True:
            request.count = min(limit - len(entries), PAGE_ENTRIES_MAX)
            page = await self.call(request, streams.RangeResponse)
            entries.extend(map(convert.from_entry, page.entries))
            if not page.more or not page.entries or len(entries) == limit:
                return entries
            (request.end if reverse else request.start).exclusive.CopyFrom(page.entries[-1].id)

    async def delete_stream(self, stream: str) -> bool:
        """Deletes a stream with its groups. Returns False if it did not exist."""
        with encoding():
            request = streams.DeleteStreamRequest(stream=stream)
        return (await self.call(request, streams.DeleteStreamResponse)).deleted

    async def create_group(self, stream: str, group: str, *, after: EntryId | None = None, exist_ok: bool = False) -> bool:
        """Creates a group, and a missing stream. The group reads the entries after the id `after`; by default all.

        If the group exists, this raises AlreadyExistsError, or returns False with `exist_ok`.
        """
        with encoding():
            position = groups.GroupPosition(after=convert.to_id(EntryId(0) if after is None else after))
            request = groups.CreateGroupRequest(stream=stream, group=group, position=position, create_stream=True)
        try:
            await self.call(request, groups.CreateGroupResponse)
        except AlreadyExistsError:
            if not exist_ok:
                raise
            return False
        return True

    async def delete_group(self, stream: str, group: str) -> bool:
        """Deletes a group with its pending entries. Returns False if it did not exist."""
        with encoding():
            request = groups.DeleteGroupRequest(stream=stream, group=group)
        return (await self.call(request, groups.DeleteGroupResponse)).deleted

    async def set_policy(self, stream: str, group: str, policy: Policy | None) -> None:
        """Replaces the whole policy of a group. None removes it. Options of version 0.4.0 are refused with older nodes."""
        with encoding():
            message = None if policy is None else convert.to_policy(policy)
            request = delivery.SetPolicyRequest(stream=stream, group=group, policy=message)
        if policy is not None and any(option >= delivery.POLICY_OPTION_JITTER for option in convert.options_of(policy)):
            await self._require_0_4("policy")
        await self.call(request, delivery.SetPolicyResponse)

    async def update_policy(self, stream: str, group: str, changes: Policy | None = None, *, remove: Iterable[str] = ()) -> None:
        """Sets the options that `changes` has, removes those named in `remove`, such as "filter", and keeps the others.

        An option is replaced as a whole. Raises InvalidArgumentError if the node is older than version 0.4.0.
        """
        changes = Policy() if changes is None else changes
        with encoding():
            update = convert.to_update(changes, remove)
            request = delivery.SetPolicyRequest(stream=stream, group=group, policy=convert.to_policy(changes), update=update)
        await self._require_0_4("update")
        await self.call(request, delivery.SetPolicyResponse)

    async def _require_0_4(self, field: str) -> None:
        """Refuses `field` if the node is older than 0.4.0: it would ignore what it does not know, and store another policy.

        The version in the status needs a permission of its own. An empty request for a call of 0.4.0 needs none, and changes
        nothing.
        """
        try:
            await self.call(delivery.RunScheduledRequest(), delivery.RunScheduledResponse)
        except OutcomeUnknownError as error:
            raise UnavailableError(str(error), error.reason, error.metadata) from None
        except RefusedError as error:
            if error.reason is Reason.UNSPECIFIED and ": UNIMPLEMENTED: " in str(error):
                raise invalid(field, "needs version 0.4.0 or later on all nodes") from None
            if error.reason not in (Reason.INVALID_ARGUMENT, Reason.LIMIT_EXCEEDED, Reason.PERMISSION_DENIED):
                raise

    async def get_policy(self, stream: str, group: str) -> PolicyInfo:
        """Returns the policy of a group with its counters."""
        with encoding():
            request = delivery.GetPolicyRequest(stream=stream, group=group)
        return convert.from_policy_info(await self.call(request, delivery.GetPolicyResponse))

    async def pause_group(self, stream: str, group: str) -> bool:
        """Stops the deliveries of a group. Returns False if it was paused already."""
        with encoding():
            request = delivery.PauseGroupRequest(stream=stream, group=group)
        return (await self.call(request, delivery.PauseGroupResponse)).changed

    async def resume_group(self, stream: str, group: str) -> bool:
        """Continues the deliveries of a group, and closes its circuit breaker. Returns False if it was not paused."""
        with encoding():
            request = delivery.ResumeGroupRequest(stream=stream, group=group)
        return (await self.call(request, delivery.ResumeGroupResponse)).changed

    async def settle(self, stream: str, group: str, consumer: str, settlements: Iterable[Settlement]) -> list[bool]:
        """Applies 1 to 10,000 settlements. A result is False if the consumer did not have that delivery."""
        with encoding():
            messages = [convert.to_settlement(settlement) for settlement in settlements]
            request = delivery.SettleRequest(stream=stream, group=group, consumer=consumer, settlements=messages)
        return [result.accepted for result in (await self.call(request, delivery.SettleResponse)).results]

    async def redrive(
        self, stream: str, group: str, dead_letter_stream: str, start: EntryId | None = None, end: EntryId | None = None
    ) -> Redriven:
        """Returns the group's dead letters to it: all that exist now, or those with ids from `start` to `end` inclusive.

        Each 1,000 dead letters are one command, so an error can leave a part of them returned.
        """
        # Without an end, entries that fail again at once could keep this method running.
        last = await self.range(dead_letter_stream, count=1, reverse=True) if end is None else []
        with encoding():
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

    async def schedule(self, stream: str, fields: Fields, *, delay: float | None = None, at: datetime | None = None) -> EntryId:
        """Stores an entry that the server appends after `delay` seconds or at a time. Returns its ticket."""
        with encoding():
            request = convert.to_schedule(stream, fields, delay, at)
        return convert.from_id((await self.call(request, delivery.ScheduleResponse)).ticket)

    async def schedule_once(
        self,
        stream: str,
        fields: Fields,
        *,
        producer: str | bytes,
        key: str | bytes | None = None,
        delay: float | None = None,
        at: datetime | None = None,
    ) -> Scheduled:
        """Like `schedule`, unless `producer` has scheduled an entry with this key, or without a key one with these fields.

        The key is remembered until the stream's idempotency duration after the entry is due. Nodes before 0.4.0 ignore it.
        """
        with encoding():
            request = convert.to_schedule(stream, fields, delay, at)
            request.idempotency.producer_id = convert.to_bytes(producer)
            if key is None:
                request.idempotency.from_fields = True
            else:
                request.idempotency.key = convert.to_bytes(key)
        response = await self.call(request, delivery.ScheduleResponse)
        return Scheduled(convert.from_id(response.ticket), response.duplicate)

    async def run_scheduled(self, stream: str, tickets: Iterable[EntryId]) -> list[EntryId]:
        """Appends 1 to 10,000 scheduled entries now, and returns their ids. Unknown tickets are ignored."""
        with encoding():
            request = delivery.RunScheduledRequest(stream=stream, tickets=[convert.to_id(ticket) for ticket in tickets])
        return [convert.from_id(entry_id) for entry_id in (await self.call(request, delivery.RunScheduledResponse)).ids]

    async def list_scheduled(self, stream: str, start: EntryId | None = None, *, count: int | None = None) -> list[Entry]:
        """Returns the scheduled entries from the ticket `start` on: all of them, or the first `count`. Each id is a ticket."""
        limit = 2**63 if count is None else convert.check_count("count", count, 2**63)
        with encoding():
            request = delivery.ListScheduledRequest(stream=stream, start=convert.to_bound(start))
        entries: list[Entry] = []
        while True:
            request.count = min(limit - len(entries), PAGE_ENTRIES_MAX)
            page = await self.call(request, delivery.ListScheduledResponse)
            entries.extend(Entry(convert.from_id(entry.ticket), convert.from_fields(entry.fields)) for entry in page.entries)
            if not page.HasField("next_start") or len(entries) == limit:
                return entries
            request.start.inclusive.CopyFrom(page.next_start)

    async def cancel_scheduled(self, stream: str, tickets: Iterable[EntryId]) -> int:
        """Deletes 1 to 10,000 scheduled entries. Returns the number of those that were not appended yet."""
        with encoding():
            request = delivery.CancelScheduledRequest(stream=stream, tickets=[convert.to_id(ticket) for ticket in tickets])
        return (await self.call(request, delivery.CancelScheduledResponse)).cancelled
