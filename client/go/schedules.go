package millstream

import (
	"context"
	"iter"
	"time"

	"millstream/pb"
)

// Schedule stores an entry that the server appends when it is due, and returns a ticket that identifies it until then. It takes the
// options [Name], [KeepDue], [IdempotencyKey] and [RequestKey].
func (c *Client) Schedule(ctx context.Context, stream string, payload Payload, due Due, options ...Option) (ID, error) {
	request, err := toSchedule(stream, payload, due, options, "RequestKey")
	if err != nil {
		return ID{}, err
	}
	response, err := invoke[pb.ScheduleResponse](ctx, c, request)
	return fromID(response.Ticket), err
}

// Scheduled yields the scheduled entries in the order in which they are due. Each id is a ticket.
func (c *Client) Scheduled(ctx context.Context, stream string) iter.Seq2[Entry, error] {
	convert := func(entry *pb.ScheduledEntry) Entry { return Entry{fromID(entry.Ticket), fromFields(entry.Fields)} }
	return paged(func() func() ([]Entry, bool, error) {
		request := &pb.ListScheduledRequest{Stream: stream}
		return func() ([]Entry, bool, error) {
			page, err := invoke[pb.ListScheduledResponse](ctx, c, request)
			request.Start = inclusive(page.NextStart)
			return convertAll(page.Entries, convert), page.NextStart != nil, err
		}
	})
}

// RunScheduled appends 1 to 10,000 scheduled entries now, and returns their ids. Unknown tickets are ignored.
func (c *Client) RunScheduled(ctx context.Context, stream string, tickets ...ID) ([]ID, error) {
	response, err := invoke[pb.RunScheduledResponse](ctx, c, &pb.RunScheduledRequest{Stream: stream, Tickets: convertAll(tickets, toID)})
	return convertAll(response.Ids, fromID), err
}

// CancelScheduled deletes 1 to 10,000 scheduled entries. It returns the number of those that were not appended yet.
func (c *Client) CancelScheduled(ctx context.Context, stream string, tickets ...ID) (int64, error) {
	request := &pb.CancelScheduledRequest{Stream: stream, Tickets: convertAll(tickets, toID)}
	response, err := invoke[pb.CancelScheduledResponse](ctx, c, request)
	return int64(response.Cancelled), err
}

// Recurrence says when a recurring schedule has its ticks. Exactly one of Every and Cron is needed.
type Recurrence struct {
	// Every means at the multiples of this time since the Unix epoch: one second to ten years.
	Every time.Duration
	// Cron has five fields, or six that begin with the second.
	Cron string
	// TimeZone is that of Cron, such as "Europe/Berlin". Empty: UTC.
	TimeZone string
	// NoOverlapGroup names a group. A tick is skipped while it has not finished the schedule's last entry.
	NoOverlapGroup string
}

// SetRecurringSchedule appends an entry at each tick. It returns false if the schedule was like this already, so each instance of a
// program can call it at its start.
func (c *Client) SetRecurringSchedule(ctx context.Context, stream, name string, payload Payload, recurrence Recurrence) (bool, error) {
	if (recurrence.Every == 0) == (recurrence.Cron == "") {
		return false, invalid("recurrence", "exactly one of Every and Cron is needed")
	}
	fields, err := toFields(payload)
	if err != nil {
		return false, err
	}
	times := &pb.Recurrence{Times: &pb.Recurrence_EveryMs{EveryMs: toMs(recurrence.Every)}, TimeZone: recurrence.TimeZone}
	if recurrence.Cron != "" {
		times.Times = &pb.Recurrence_Cron{Cron: recurrence.Cron}
	}
	if recurrence.NoOverlapGroup != "" {
		times.NoOverlapGroup = &recurrence.NoOverlapGroup
	}
	request := &pb.SetRecurringScheduleRequest{Stream: stream, Name: name, Recurrence: times, Fields: fields}
	response, err := invoke[pb.SetRecurringScheduleResponse](ctx, c, request)
	return response.Changed, err
}

// NamedSchedule is a recurring schedule, or a scheduled entry with a [Name].
type NamedSchedule struct {
	Name   string
	Fields Fields
	// Recurrence is zero for a scheduled entry.
	Recurrence Recurrence
	// NextTimes says when up to three next entries are due. It is empty during a pause.
	NextTimes []time.Time
	Paused    bool
	// LastID is the last entry that it has appended. Zero: none.
	LastID ID
	// Each tick is in exactly one of these counters. A missed tick has no entry, because a later one had passed too.
	Appended, Missed, SkippedFull, SkippedOverlap int64
}

// Schedules yields the named schedules of a stream, in byte order of their names.
func (c *Client) Schedules(ctx context.Context, stream string) iter.Seq2[NamedSchedule, error] {
	return paged(func() func() ([]NamedSchedule, bool, error) {
		request := &pb.ListSchedulesRequest{Stream: stream}
		return func() ([]NamedSchedule, bool, error) {
			page, err := invoke[pb.ListSchedulesResponse](ctx, c, request)
			request.Start = page.NextStart
			return convertAll(page.Schedules, fromSchedule), page.NextStart != "", err
		}
	})
}

func fromSchedule(schedule *pb.NamedSchedule) NamedSchedule {
	times := schedule.Recurrence
	return NamedSchedule{
		Name:           schedule.Name,
		Fields:         fromFields(schedule.Fields),
		Recurrence:     Recurrence{fromMs(times.GetEveryMs()), times.GetCron(), times.GetTimeZone(), times.GetNoOverlapGroup()},
		NextTimes:      convertAll(schedule.NextUnixMs, func(ms uint64) time.Time { return time.UnixMilli(int64(ms)) }),
		Paused:         schedule.Paused,
		LastID:         fromID(schedule.LastId),
		Appended:       int64(schedule.Appended),
		Missed:         int64(schedule.Missed),
		SkippedFull:    int64(schedule.SkippedFull),
		SkippedOverlap: int64(schedule.SkippedOverlap),
	}
}

// PauseSchedule stops the ticks of a recurring schedule. They are not made up later. It returns false if it was paused already.
func (c *Client) PauseSchedule(ctx context.Context, stream, name string) (bool, error) {
	response, err := invoke[pb.PauseScheduleResponse](ctx, c, &pb.PauseScheduleRequest{Stream: stream, Name: name})
	return response.Changed, err
}

// ResumeSchedule continues a schedule with its next tick. It returns false if it was not paused.
func (c *Client) ResumeSchedule(ctx context.Context, stream, name string) (bool, error) {
	response, err := invoke[pb.ResumeScheduleResponse](ctx, c, &pb.ResumeScheduleRequest{Stream: stream, Name: name})
	return response.Changed, err
}

// TriggerSchedule appends the entry of a named schedule now, and returns its id. A recurring one keeps its next tick.
func (c *Client) TriggerSchedule(ctx context.Context, stream, name string) (ID, error) {
	response, err := invoke[pb.TriggerScheduleResponse](ctx, c, &pb.TriggerScheduleRequest{Stream: stream, Name: name})
	return fromID(response.Id), err
}

// DeleteSchedule deletes a recurring schedule, or the entry that waits with this name. It returns false if there was none.
func (c *Client) DeleteSchedule(ctx context.Context, stream, name string) (bool, error) {
	response, err := invoke[pb.DeleteScheduleResponse](ctx, c, &pb.DeleteScheduleRequest{Stream: stream, Name: name})
	return response.Deleted, err
}
