package millstream

import (
	"cmp"
	"context"
	"iter"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"millstream/pb"
)

// ReadGroupOptions change [Client.ReadGroup].
type ReadGroupOptions struct {
	// Count is the maximum number of entries, at most 10,000. Zero: 100.
	Count int
	// Wait is how long the call waits if there is no entry. It can exceed [Options.Timeout]. Zero: it returns at once.
	Wait time.Duration
	// PendingAfter selects the consumer's own pending entries after this id instead of new ones. The call then does not wait. Deleted
	// entries have no fields.
	PendingAfter *ID
}

// ReadGroup delivers entries of a group to a consumer, up to about 2 MiB. They stay pending until [Client.Ack] or [Client.Settle]. Unlike
// [Client.Consume], it extends no leases. It fails with [ErrNotFound] for a missing group.
func (c *Client) ReadGroup(ctx context.Context, stream, group, consumer string, options ReadGroupOptions) ([]Delivery, error) {
	if options.Count < 0 || options.Count > windowEntriesMax {
		return nil, invalid("Count", "must be from 0 to 10,000")
	}
	if options.Wait < 0 {
		return nil, invalid("Wait", "must not be negative")
	}
	position := &pb.GroupReadPosition{Stream: stream, Position: &pb.GroupReadPosition_NewEntries{NewEntries: true}}
	if options.PendingAfter != nil {
		position.Position, options.Wait = &pb.GroupReadPosition_PendingAfter{PendingAfter: toID(*options.PendingAfter)}, 0
	}
	streams := []*pb.GroupReadPosition{position}
	for end := time.Now().Add(options.Wait); ; {
		request := &pb.ReadGroupRequest{Group: group, Consumer: consumer, Streams: streams, Count: uint32(options.Count)}
		if left := time.Until(end); left > 0 {
			request.Wait = durationpb.New(fromMs(toMs(min(left, callWaitMax))))
		}
		response, err := invoke[pb.ReadGroupResponse](ctx, c, request)
		if err != nil {
			return nil, err
		}
		if len(response.Streams) > 0 && len(response.Streams[0].Entries) > 0 {
			return convertAll(response.Streams[0].Entries, fromDelivered), nil
		}
		if !time.Now().Before(end) {
			return nil, nil
		}
	}
}

func fromDelivered(delivered *pb.DeliveredEntry) Delivery {
	return Delivery{Entry: fromEntry(delivered.Entry), DeliveryCount: int64(delivered.DeliveryCount), Token: delivered.Token}
}

// Ack acknowledges up to 10,000 entries, whichever consumer has them. It returns the number of those that were pending.
func (c *Client) Ack(ctx context.Context, stream, group string, ids ...ID) (int64, error) {
	// A node refuses an empty list, which is the usual result of an idle read.
	if len(ids) == 0 {
		return 0, nil
	}
	response, err := invoke[pb.AckResponse](ctx, c, &pb.AckRequest{Stream: stream, Group: group, Ids: convertAll(ids, toID)})
	return int64(response.Acknowledged), err
}

// Action is what a [Settlement] does with a delivery.
type Action int32

const (
	// ActionAck says that the entry is processed.
	ActionAck = Action(pb.SettleAction_SETTLE_ACTION_ACK)
	// ActionExtend starts the lease again.
	ActionExtend = Action(pb.SettleAction_SETTLE_ACTION_EXTEND)
	// ActionRelease returns an entry that was not tried. The delivery does not count, and there is no backoff.
	ActionRelease = Action(pb.SettleAction_SETTLE_ACTION_RELEASE)
	// ActionFail lets the group's policy decide about a retry.
	ActionFail = Action(pb.SettleAction_SETTLE_ACTION_FAIL)
	// ActionReject is like [Reject].
	ActionReject = Action(pb.SettleAction_SETTLE_ACTION_REJECT)
	// ActionWait is like [Wait].
	ActionWait = Action(pb.SettleAction_SETTLE_ACTION_WAIT)
)

// Settlement is the result of a delivery.
type Settlement struct {
	ID ID
	// Token is that of the [Delivery]. Zero: any delivery of the entry that the consumer has.
	Token  uint64
	Action Action
	// Reason is for ActionFail, ActionReject and ActionWait. It is shortened to 1,024 bytes.
	Reason string
	// Delay is for ActionFail: the entry waits for this time instead of its backoff, at most 30 days. Zero: the backoff. For
	// ActionWait, it is the time of the wait.
	Delay time.Duration
	// HoldTenant is for ActionWait, and like the function [HoldTenant].
	HoldTenant bool
}

// Settle applies up to 10,000 settlements in their order. A result is false if the consumer did not have that delivery.
func (c *Client) Settle(ctx context.Context, stream, group, consumer string, settlements ...Settlement) ([]bool, error) {
	if len(settlements) == 0 {
		return nil, nil
	}
	request := &pb.SettleRequest{Stream: stream, Group: group, Consumer: consumer}
	for _, it := range settlements {
		if it.Delay < 0 {
			return nil, invalid("Delay", "must not be negative")
		}
		settlement := &pb.Settlement{Id: toID(it.ID), Token: it.Token, Action: pb.SettleAction(it.Action), Reason: toReason(it.Reason)}
		settlement.HoldTenant = it.HoldTenant
		if delay := toMs(it.Delay); delay > 0 || it.Action == ActionWait {
			settlement.DelayMs = &delay
		}
		request.Settlements = append(request.Settlements, settlement)
	}
	response, err := invoke[pb.SettleResponse](ctx, c, request)
	return convertAll(response.Results, (*pb.SettlementResult).GetAccepted), err
}

func toReason(text string) string {
	text = strings.ToValidUTF8(text, "?")
	// The cut can split a character.
	return strings.ToValidUTF8(text[:min(len(text), reasonBytesMax)], "")
}

// PendingOptions select pending entries. The zero value selects all.
type PendingOptions struct {
	// Start is inclusive.
	Start ID
	// Consumer selects the entries of one consumer.
	Consumer string
	// MinIdle selects the entries whose last delivery is at least this long ago.
	MinIdle time.Duration
}

// PendingEntry is an entry that a group has read, and that is not acknowledged.
type PendingEntry struct {
	ID ID
	// Consumer is empty if none has the entry, as after a release.
	Consumer string
	// Idle is the time since the last delivery. It is zero if no consumer has the entry.
	Idle          time.Duration
	DeliveryCount int64
}

// Pending yields the pending entries of a group in the order of their ids. It fails with [ErrNotFound] for a missing group.
func (c *Client) Pending(ctx context.Context, stream, group string, options PendingOptions) iter.Seq2[PendingEntry, error] {
	return paged(func() func() ([]PendingEntry, bool, error) {
		request := &pb.ListPendingRequest{Stream: stream, Group: group, Start: toBound(options.Start), MinIdleMs: toMs(options.MinIdle)}
		if options.Consumer != "" {
			request.Consumer = &options.Consumer
		}
		return func() ([]PendingEntry, bool, error) {
			if options.MinIdle < 0 {
				return nil, false, invalid("MinIdle", "must not be negative")
			}
			page, err := invoke[pb.ListPendingResponse](ctx, c, request)
			if count := len(page.Entries); count > 0 {
				request.Start = exclusive(page.Entries[count-1].Id)
			}
			request.Start = cmp.Or(inclusive(page.NextStart), request.Start)
			return convertAll(page.Entries, fromPending), page.More, err
		}
	})
}

func fromPending(entry *pb.PendingEntry) PendingEntry {
	return PendingEntry{fromID(entry.Id), entry.GetConsumer(), fromMs(entry.GetIdleMs()), int64(entry.DeliveryCount)}
}
