"""The calls for scheduled entries and recurring schedules."""

from datetime import datetime, timezone

from . import _convert as convert
from ._base import PAGE_ENTRIES_MAX, ClientBase
from ._errors import encoding, invalid
from ._types import Entry, EntryId, Fields, Ids, NamedSchedule, Scheduled
from .v1 import delivery_service_pb2 as delivery


def _from_schedule(message: delivery.NamedSchedule) -> NamedSchedule:
    recurrence = message.recurrence
    return NamedSchedule(
        name=message.name,
        fields=convert.from_fields(message.fields),
        next_times=tuple(datetime.fromtimestamp(ms / 1000, timezone.utc) for ms in message.next_unix_ms),
        every=recurrence.every_ms / 1000 or None,
        cron=recurrence.cron or None,
        time_zone=recurrence.time_zone or None,
        no_overlap_group=recurrence.no_overlap_group if recurrence.HasField("no_overlap_group") else None,
        paused=message.paused,
        last_id=convert.from_id(message.last_id) if message.HasField("last_id") else None,
        appended=message.appended,
        missed=message.missed,
        skipped_full=message.skipped_full,
        skipped_overlap=message.skipped_overlap,
    )


class ScheduleCalls(ClientBase):
    async def schedule(
        self,
        stream: str,
        fields: Fields,
        *,
        delay: float | None = None,
        at: datetime | None = None,
        name: str | None = None,
        keep_due: bool = False,
    ) -> EntryId:
        """Stores an entry that the server appends after `delay` seconds or at a time. Returns its ticket.

        It replaces the entry that waits with the same `name`. With `keep_due`, it is due when that one was.
        """
        with encoding(stream=stream, name=name):
            request = convert.to_schedule(stream, fields, delay, at, name, keep_due)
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

        This idempotency key is remembered for the stream's window after the entry is due.
        """
        with encoding(stream=stream):
            request = convert.to_schedule(stream, fields, delay, at)
            convert.set_idempotency(request.idempotency, producer, key, "key")
        response = await self.call(request, delivery.ScheduleResponse)
        return Scheduled(convert.from_id(response.ticket), response.duplicate)

    async def run_scheduled(self, stream: str, tickets: Ids) -> list[EntryId]:
        """Appends 1 to 10,000 scheduled entries now, and returns their ids. Unknown tickets are ignored."""
        with encoding(stream=stream):
            request = delivery.RunScheduledRequest(stream=stream, tickets=convert.to_ids("tickets", tickets))
        return [convert.from_id(entry_id) for entry_id in (await self.call(request, delivery.RunScheduledResponse)).ids]

    async def list_scheduled(self, stream: str, start: EntryId | str | None = None, *, count: int | None = None) -> list[Entry]:
        """Returns the scheduled entries from the ticket `start` on: all of them, or the first `count`. Each id is a ticket."""
        limit = 2**63 if count is None else convert.check_count("count", count, 2**63)
        with encoding(stream=stream):
            request = delivery.ListScheduledRequest(stream=stream, start=convert.to_bound(start))
        entries: list[Entry] = []
        while True:
            request.count = min(limit - len(entries), PAGE_ENTRIES_MAX)
            page = await self.call(request, delivery.ListScheduledResponse)
            entries.extend(Entry(convert.from_id(entry.ticket), convert.from_fields(entry.fields)) for entry in page.entries)
            if not page.HasField("next_start") or len(entries) == limit:
                return entries
            request.start.inclusive.CopyFrom(page.next_start)

    async def cancel_scheduled(self, stream: str, tickets: Ids) -> int:
        """Deletes 1 to 10,000 scheduled entries. Returns the number of those that were not appended yet."""
        with encoding(stream=stream):
            request = delivery.CancelScheduledRequest(stream=stream, tickets=convert.to_ids("tickets", tickets))
        return (await self.call(request, delivery.CancelScheduledResponse)).cancelled

    async def set_recurring_schedule(
        self,
        stream: str,
        name: str,
        fields: Fields,
        *,
        every: float | None = None,
        cron: str | None = None,
        time_zone: str | None = None,
        no_overlap_group: str | None = None,
    ) -> bool:
        """Appends an entry each `every` seconds, or as a cron expression says, by default in UTC.

        A tick is skipped while `no_overlap_group` has not finished the last entry. Returns False if the schedule was like this
        already, so each instance of a program can call this at its start.
        """
        if (every is None) == (cron is None):
            raise invalid("recurrence", "exactly one of every and cron is needed")
        with encoding(stream=stream, name=name, cron=cron, time_zone=time_zone, no_overlap_group=no_overlap_group):
            every_ms = None if every is None else convert.to_ms("every", every)
            recurrence = delivery.Recurrence(every_ms=every_ms, cron=cron, time_zone=time_zone, no_overlap_group=no_overlap_group)
            request = delivery.SetRecurringScheduleRequest(
                stream=stream, name=name, recurrence=recurrence, fields=convert.to_fields(fields)
            )
        return (await self.call(request, delivery.SetRecurringScheduleResponse)).changed

    async def list_schedules(self, stream: str) -> list[NamedSchedule]:
        """Returns the recurring schedules and the scheduled entries with names, in byte order of those."""
        with encoding(stream=stream):
            request = delivery.ListSchedulesRequest(stream=stream)
        schedules: list[NamedSchedule] = []
        while True:
            page = await self.call(request, delivery.ListSchedulesResponse)
            schedules.extend(map(_from_schedule, page.schedules))
            if not page.next_start:
                return schedules
            request.start = page.next_start

    async def pause_schedule(self, stream: str, name: str) -> bool:
        """Stops the ticks of a recurring schedule. They are not made up later. Returns False if it was paused already."""
        with encoding(stream=stream, name=name):
            request = delivery.PauseScheduleRequest(stream=stream, name=name)
        return (await self.call(request, delivery.PauseScheduleResponse)).changed

    async def resume_schedule(self, stream: str, name: str) -> bool:
        """Continues a schedule with its next tick. Returns False if it was not paused."""
        with encoding(stream=stream, name=name):
            request = delivery.ResumeScheduleRequest(stream=stream, name=name)
        return (await self.call(request, delivery.ResumeScheduleResponse)).changed

    async def trigger_schedule(self, stream: str, name: str) -> EntryId:
        """Appends the entry of a named schedule now, and returns its id. A recurring one keeps its next tick."""
        with encoding(stream=stream, name=name):
            request = delivery.TriggerScheduleRequest(stream=stream, name=name)
        return convert.from_id((await self.call(request, delivery.TriggerScheduleResponse)).id)

    async def delete_schedule(self, stream: str, name: str) -> bool:
        """Deletes a recurring schedule, or the entry that waits with this name. Returns False if there was none."""
        with encoding(stream=stream, name=name):
            request = delivery.DeleteScheduleRequest(stream=stream, name=name)
        return (await self.call(request, delivery.DeleteScheduleResponse)).deleted
