package millstream

import (
	"slices"
	"time"

	"millstream/pb"
)

// Option changes a write. A call refuses the options that it does not name with [ErrInvalidArgument].
type Option struct {
	name  string
	apply func(*writeOptions)
}

type writeOptions struct {
	identity            *pb.RequestIdentity
	idempotency         *pb.Idempotency
	lastID, keyLastID   *pb.EntryId
	trim                *pb.TrimPolicy
	scheduleName        *string
	keepsDue, isInvalid bool
	deletesFinished     bool
}

// RequestKey makes a write safe to repeat from another process. For at least 5 minutes, the same request of this user with this key
// returns the first result. Another request with the key fails with [ErrAlreadyExists]. The key has 1 to 1,024 bytes.
func RequestKey(key string) Option {
	return Option{"RequestKey", func(o *writeOptions) { o.identity, o.isInvalid = &pb.RequestIdentity{Key: key}, key == "" }}
}

// IdempotencyKey stores an entry only if the stream does not remember this key of this producer; see [StreamSettings].
func IdempotencyKey(producer, key string) Option {
	return Option{"IdempotencyKey", func(o *writeOptions) {
		o.idempotency = &pb.Idempotency{ProducerId: []byte(producer), KeyChoice: &pb.Idempotency_Key{Key: []byte(key)}}
	}}
}

// IfLastID fails an append with [ErrConflict] unless this is the last id of the stream. [Start]: it has never had an entry.
func IfLastID(id ID) Option {
	return Option{"IfLastID", func(o *writeOptions) { o.lastID = toID(id) }}
}

// IfKeyLastID is the same condition on the entries with the new entry's value in the key field; see [Client.SetKeyField].
func IfKeyLastID(id ID) Option {
	return Option{"IfKeyLastID", func(o *writeOptions) { o.keyLastID = toID(id) }}
}

// MaxLength trims the stream to this number of entries after an append, also if a group has not read the others.
func MaxLength(entries uint64) Option {
	return Option{"MaxLength", func(o *writeOptions) { o.trim = toMaxLength(entries) }}
}

// Name lets a scheduled entry replace the one that waits with this name.
func Name(name string) Option {
	return Option{"Name", func(o *writeOptions) { o.scheduleName, o.isInvalid = &name, name == "" }}
}

// KeepDue makes an entry with a [Name] due when the replaced one was, so that constant updates cannot postpone it forever.
func KeepDue() Option {
	return Option{"KeepDue", func(o *writeOptions) { o.keepsDue = true }}
}

// DeleteFinished gives a queue the retention that deletes an entry when all groups have finished it.
func DeleteFinished() Option {
	return Option{"DeleteFinished", func(o *writeOptions) { o.deletesFinished = true }}
}

func collect(options []Option, allowed ...string) (writeOptions, error) {
	var collected writeOptions
	for _, option := range options {
		if !slices.Contains(allowed, option.name) {
			return collected, invalid("options", "this call does not take "+option.name)
		}
		if option.apply(&collected); collected.isInvalid {
			return collected, invalid(option.name, "must not be empty")
		}
	}
	return collected, nil
}

// Due says when a scheduled entry is appended: at most ten years from now.
type Due struct {
	delay time.Duration
	at    *time.Time
}

// After is due after a delay.
func After(delay time.Duration) Due {
	return Due{delay: delay}
}

// At is due at a time. A time in the past is due at once.
func At(when time.Time) Due {
	return Due{at: &when}
}

func toMaxLength(entries uint64) *pb.TrimPolicy {
	return &pb.TrimPolicy{Threshold: &pb.TrimPolicy_MaxLength{MaxLength: entries}}
}

func toAppend(stream string, payload Payload, options []Option, allowed ...string) (*pb.AppendRequest, writeOptions, error) {
	o, err := collect(options, allowed...)
	if err != nil {
		return nil, o, err
	}
	fields, err := toFields(payload)
	return &pb.AppendRequest{Stream: stream, Fields: fields, Trim: o.trim, Idempotency: o.idempotency, IfKeyLastId: o.keyLastID}, o, err
}

func toSchedule(stream string, payload Payload, due Due, options []Option, alsoAllowed ...string) (*pb.ScheduleRequest, error) {
	o, err := collect(options, append(alsoAllowed, "IdempotencyKey", "Name", "KeepDue")...)
	if err != nil {
		return nil, err
	}
	request := &pb.ScheduleRequest{Stream: stream, Due: &pb.ScheduleRequest_DelayMs{DelayMs: toMs(due.delay)}, KeepDue: o.keepsDue}
	request.Request = o.identity
	if due.at != nil {
		request.Due = &pb.ScheduleRequest_UnixMs{UnixMs: uint64(max(due.at.UnixMilli(), 0))}
	}
	if o.scheduleName != nil {
		request.Name = *o.scheduleName
	}
	if o.idempotency != nil {
		key := &pb.ScheduleIdempotency_Key{Key: o.idempotency.GetKey()}
		request.Idempotency = &pb.ScheduleIdempotency{ProducerId: o.idempotency.ProducerId, KeyChoice: key}
	}
	request.Fields, err = toFields(payload)
	return request, err
}
