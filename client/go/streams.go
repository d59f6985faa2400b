package millstream

import (
	"context"

	"millstream/pb"
)

// Appended is the result of an append.
type Appended struct {
	ID ID
	// Duplicate tells that the key was used before, so nothing was appended. The entry with ID may have been deleted since.
	Duplicate bool
}

// Append returns when a majority of the nodes has stored the entry. It creates a missing stream, and takes the options [RequestKey],
// [IdempotencyKey], [IfLastID], [IfKeyLastID] and [MaxLength]. Concurrent calls have no order; a [Producer] keeps it, and is faster.
func (c *Client) Append(ctx context.Context, stream string, payload Payload, options ...Option) (Appended, error) {
	request, o, err := toAppend(stream, payload, options, "RequestKey", "IdempotencyKey", "IfLastID", "IfKeyLastID", "MaxLength")
	if err != nil {
		return Appended{}, err
	}
	if o.lastID == nil {
		request.Request = o.identity
		response, err := invoke[pb.AppendResponse](ctx, c, request)
		return Appended{fromID(response.Id), response.Duplicate}, err
	}
	operation := &pb.BatchOperation{Operation: &pb.BatchOperation_Append{Append: request}}
	batch := NewBatch().IfLastID(stream, fromID(o.lastID)).add(operation, nil).request()
	batch.Request = o.identity
	results, err := c.commit(ctx, batch)
	if err != nil {
		return Appended{}, err
	}
	return Appended{results[0].ID, results[0].Duplicate}, nil
}

// StreamInfo describes a stream.
type StreamInfo struct {
	// Length is the number of entries, and Bytes their size.
	Length, Bytes int64
	// LastID is that of the last append, also if that entry was deleted.
	LastID ID
	// EntriesAdded is the number of entries that were ever appended.
	EntriesAdded int64
	// Groups is the number of groups.
	Groups int64
}

// Info describes a stream. It fails with [ErrNotFound] for a missing one.
func (c *Client) Info(ctx context.Context, stream string) (StreamInfo, error) {
	info, err := invoke[pb.GetStreamResponse](ctx, c, &pb.GetStreamRequest{Stream: stream})
	return StreamInfo{int64(info.Length), int64(info.Bytes), fromID(info.LastId), int64(info.EntriesAdded), int64(info.Groups)}, err
}

// Trim deletes the oldest entries beyond a number, also if a group has not read them. It returns their number.
func (c *Client) Trim(ctx context.Context, stream string, maxLength uint64) (int64, error) {
	response, err := invoke[pb.TrimResponse](ctx, c, &pb.TrimRequest{Stream: stream, Policy: toMaxLength(maxLength)})
	return int64(response.Trimmed), err
}

// TrimBefore is [Client.Trim] for the entries before an id.
func (c *Client) TrimBefore(ctx context.Context, stream string, minID ID) (int64, error) {
	policy := &pb.TrimPolicy{Threshold: &pb.TrimPolicy_MinId{MinId: toID(minID)}}
	response, err := invoke[pb.TrimResponse](ctx, c, &pb.TrimRequest{Stream: stream, Policy: policy})
	return int64(response.Trimmed), err
}

// DeleteStream deletes a stream with its groups. It returns false if the stream did not exist.
func (c *Client) DeleteStream(ctx context.Context, stream string) (bool, error) {
	response, err := invoke[pb.DeleteStreamResponse](ctx, c, &pb.DeleteStreamRequest{Stream: stream})
	return response.Deleted, err
}

// SetKeyField lets a stream index its entries by a field, for [Client.History] and [IfKeyLastID]. "" removes the index. A missing stream
// is created, and existing entries are indexed after the call.
func (c *Client) SetKeyField(ctx context.Context, stream, field string) error {
	return c.call(ctx, &pb.SetKeyFieldRequest{Stream: stream, KeyField: []byte(field), CreateStream: true}, &pb.SetKeyFieldResponse{})
}

// GetKeyField returns the name of the key field, or "". It fails with [ErrNotFound] for a missing stream.
func (c *Client) GetKeyField(ctx context.Context, stream string) (string, error) {
	response, err := invoke[pb.GetKeyFieldResponse](ctx, c, &pb.GetKeyFieldRequest{Stream: stream})
	return string(response.KeyField), err
}

// SetCompaction makes a stream with a key field keep only the last entries of each key. nil keeps all entries from now on. The server
// deletes the others after the call, once all groups have finished them.
func (c *Client) SetCompaction(ctx context.Context, stream string, compaction *Compaction) error {
	request := &pb.SetCompactionRequest{Stream: stream}
	if compaction != nil {
		request.Compaction = &pb.Compaction{}
		if err := toMessage(*compaction, request.Compaction); err != nil {
			return err
		}
	}
	return c.call(ctx, request, &pb.SetCompactionResponse{})
}

// GetCompaction returns the compaction of a stream, and how far it has come. It fails with [ErrNotFound] for a missing stream.
func (c *Client) GetCompaction(ctx context.Context, stream string) (CompactionInfo, error) {
	response, err := invoke[pb.GetCompactionResponse](ctx, c, &pb.GetCompactionRequest{Stream: stream})
	return fromMessage[CompactionInfo](response), err
}

// EraseKey deletes all entries with this value in the key field, also retries, dead letters and scheduled ones, and returns their number.
// An error can leave a part of them deleted.
func (c *Client) EraseKey(ctx context.Context, stream, key string) (int64, error) {
	for erased := int64(0); ; {
		response, err := invoke[pb.EraseKeyResponse](ctx, c, &pb.EraseKeyRequest{Stream: stream, Key: []byte(key)})
		if erased += int64(response.Erased); !response.More {
			return erased, err
		}
	}
}
