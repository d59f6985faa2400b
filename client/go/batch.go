package millstream

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"millstream/pb"
)

// Batch has up to 9,999 operations that are applied in their order, all or none. Pass it to [Client.Commit], or return it from a [Handler].
// Each method adds an operation and returns the batch. An invalid argument fails the whole batch when it is used.
type Batch struct {
	operations []*pb.BatchOperation
	guards     []*pb.Guard
	err        error
}

// NewBatch returns a batch without operations.
func NewBatch() *Batch {
	return &Batch{}
}

func (b *Batch) add(operation *pb.BatchOperation, err error) *Batch {
	b.operations, b.err = append(b.operations, operation), cmp.Or(b.err, err)
	return b
}

// IfLastID fails the batch with [ErrConflict] unless the stream has this last id before it. [Start]: it has never had an entry.
func (b *Batch) IfLastID(stream string, id ID) *Batch {
	b.guards = append(b.guards, &pb.Guard{Stream: stream, Condition: &pb.Guard_LastId{LastId: toID(id)}})
	return b
}

// Append takes the options [IfKeyLastID], [IdempotencyKey] and [MaxLength].
func (b *Batch) Append(stream string, payload Payload, options ...Option) *Batch {
	request, _, err := toAppend(stream, payload, options, "IfKeyLastID", "IdempotencyKey", "MaxLength")
	return b.add(&pb.BatchOperation{Operation: &pb.BatchOperation_Append{Append: request}}, err)
}

// Schedule takes the options [Name], [KeepDue] and [IdempotencyKey].
func (b *Batch) Schedule(stream string, payload Payload, due Due, options ...Option) *Batch {
	request, err := toSchedule(stream, payload, due, options)
	return b.add(&pb.BatchOperation{Operation: &pb.BatchOperation_Schedule{Schedule: request}}, err)
}

// Ack acknowledges entries. A handler must not add its own entry.
func (b *Batch) Ack(stream, group string, ids ...ID) *Batch {
	request := &pb.AckRequest{Stream: stream, Group: group, Ids: convertAll(ids, toID)}
	return b.add(&pb.BatchOperation{Operation: &pb.BatchOperation_Ack{Ack: request}}, nil)
}

// SetGroupPosition moves a group, as [Client.SetGroupPosition] does.
func (b *Batch) SetGroupPosition(stream, group string, after ID) *Batch {
	request := &pb.SetGroupPositionRequest{Stream: stream, Group: group, Position: toPosition(after)}
	return b.add(&pb.BatchOperation{Operation: &pb.BatchOperation_SetGroupPosition{SetGroupPosition: request}}, nil)
}

// SetString sets a string, which is deleted after ttl unless that is 0. A key of another type is refused.
func (b *Batch) SetString(key, value string, ttl time.Duration) *Batch {
	var err error
	if ttl != 0 && ttl < time.Millisecond {
		err = invalid("ttl", "must be 0 or at least 1 ms")
	}
	request := &pb.SetStringRequest{Key: key, Value: []byte(value), TtlMs: toMs(ttl)}
	return b.add(&pb.BatchOperation{Operation: &pb.BatchOperation_SetString{SetString: request}}, err)
}

// SetHashFields sets up to 10,000 fields of a hash, and keeps the others.
func (b *Batch) SetHashFields(key string, payload Payload) *Batch {
	if value, isJSON := payload.(jsonPayload); isJSON {
		payload = jsonPayload{value: value.value, storesNull: true}
	}
	fields, err := toFields(payload)
	request := &pb.SetHashFieldsRequest{Key: key, Fields: fields}
	return b.add(&pb.BatchOperation{Operation: &pb.BatchOperation_SetHashFields{SetHashFields: request}}, err)
}

// DeleteHashFields deletes fields of a hash, and ignores unknown ones.
func (b *Batch) DeleteHashFields(key string, names ...string) *Batch {
	request := &pb.DeleteHashFieldsRequest{Key: key, Names: convertAll(names, toBytes)}
	return b.add(&pb.BatchOperation{Operation: &pb.BatchOperation_DeleteHashFields{DeleteHashFields: request}}, nil)
}

// DeleteKey deletes a key of any type, also a stream.
func (b *Batch) DeleteKey(key string) *Batch {
	request := &pb.DeleteStreamRequest{Stream: key}
	return b.add(&pb.BatchOperation{Operation: &pb.BatchOperation_DeleteStream{DeleteStream: request}}, nil)
}

// Equal reports whether two valid batches have the same conditions and operations. It is for the tests of handlers.
func (b *Batch) Equal(other *Batch) bool {
	if b == nil || other == nil {
		return b == other
	}
	return b.err == nil && other.err == nil && proto.Equal(b.request(), other.request())
}

// String returns the conditions and operations as text, for people.
func (b *Batch) String() string {
	if b == nil {
		return "no batch"
	}
	if b.err != nil {
		return "invalid batch: " + b.err.Error()
	}
	return "Batch{" + strings.TrimSpace(prototext.MarshalOptions{}.Format(b.request())) + "}"
}

func (b *Batch) request() *pb.BatchRequest {
	return &pb.BatchRequest{Operations: slices.Clip(b.operations), Guards: b.guards}
}

// Result is that of one operation.
type Result struct {
	// ID is the id of an appended entry, or the ticket of a scheduled one.
	ID ID
	// Duplicate tells that the request key or the entry's idempotency key was used before.
	Duplicate bool
	// Count is the number of acknowledged entries, of new or deleted hash fields, or of deleted keys.
	Count int64
}

// Commit applies a batch, and returns one result for each operation. It takes the option [RequestKey]. In a refusal, the metadata
// "operation" is the index of its cause.
func (c *Client) Commit(ctx context.Context, batch *Batch, options ...Option) ([]Result, error) {
	if batch == nil {
		return nil, invalid("batch", "must not be nil")
	}
	o, err := collect(options, "RequestKey")
	if err := cmp.Or(batch.err, err); err != nil {
		return nil, err
	}
	request := batch.request()
	request.Request = o.identity
	return c.commit(ctx, request)
}

func (c *Client) commit(ctx context.Context, request *pb.BatchRequest) ([]Result, error) {
	response, err := invoke[pb.BatchResponse](ctx, c, request)
	if err != nil {
		return nil, err
	}
	if len(response.Results) != len(request.Operations) {
		return nil, errResultsMissing
	}
	return convertAll(response.Results, fromResult), nil
}

var errResultsMissing = &Error{message: "the response does not have one result for each operation", kind: ErrOutcomeUnknown}

func fromResult(result *pb.BatchResult) Result {
	count := result.GetAck().GetAcknowledged() + result.GetSetHashFields().GetAdded() + result.GetDeleteHashFields().GetDeleted()
	if result.GetDeleteStream().GetDeleted() {
		count = 1
	}
	return Result{
		ID:        fromID(cmp.Or(result.GetAppend().GetId(), result.GetSchedule().GetTicket())),
		Duplicate: result.GetAppend().GetDuplicate() || result.GetSchedule().GetDuplicate(),
		Count:     int64(count),
	}
}
