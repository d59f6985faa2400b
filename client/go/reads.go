package millstream

import (
	"context"
	"errors"
	"iter"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"millstream/pb"
)

const (
	pageItems = 1000
	// A longer wait would hide an outage for as long.
	callWaitMax = 10 * time.Second
)

// RangeOptions select entries. The zero value selects all.
type RangeOptions struct {
	// Start and End are inclusive, and After is an exclusive start. Zero: no bound.
	Start, After, End ID
	// Count is the maximum number of entries. Zero: all.
	Count int
	// Reverse begins with the greatest id.
	Reverse bool
}

// paged yields the items of pages, and ends after an error. Each iteration calls begin, whose result fetches the next page.
func paged[T any](begin func() func() (items []T, more bool, err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for fetch, more := begin(), true; more; {
			var items []T
			var err error
			if items, more, err = fetch(); err != nil {
				yield(*new(T), err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
		}
	}
}

// Range yields entries page by page, and ends after an error. A missing stream has none.
func (c *Client) Range(ctx context.Context, stream string, options RangeOptions) iter.Seq2[Entry, error] {
	return entries(ctx, c, stream, nil, options, func(entry Entry) (Entry, bool) { return entry, true })
}

// History yields the entries with this value in the key field, like [Client.Range]. It fails with [ErrInvalidArgument] if the stream has
// no index.
func (c *Client) History(ctx context.Context, stream, key string, options RangeOptions) iter.Seq2[Entry, error] {
	return entries(ctx, c, stream, &key, options, func(entry Entry) (Entry, bool) { return entry, true })
}

// entries yields those that convert accepts. With a key, it reads a history.
func entries[T any](
	ctx context.Context, c *Client, stream string, key *string, options RangeOptions, convert func(Entry) (T, bool),
) iter.Seq2[T, error] {
	return paged(func() func() ([]T, bool, error) {
		start, end, left := toBound(options.Start), toBound(options.End), options.Count
		if options.After != Start {
			start = exclusive(toID(options.After))
		}
		return func() (items []T, more bool, err error) {
			if options.Count < 0 || options.After != Start && options.Start != Start {
				return nil, false, invalid("options", "Count must not be negative, and After cannot be combined with Start")
			}
			count := uint32(pageItems)
			if options.Count > 0 {
				count = uint32(min(left, pageItems))
			}
			var page interface {
				GetEntries() []*pb.Entry
				GetMore() bool
			}
			if key == nil {
				request := &pb.RangeRequest{Stream: stream, Start: start, End: end, Reverse: options.Reverse, Count: count}
				page, err = invoke[pb.RangeResponse](ctx, c, request)
			} else {
				request := &pb.HistoryRequest{Stream: stream, Key: []byte(*key), Start: start, End: end, Reverse: options.Reverse, Count: count}
				page, err = invoke[pb.HistoryResponse](ctx, c, request)
			}
			found := page.GetEntries()
			if len(found) == 0 {
				return nil, false, err
			}
			for _, entry := range found {
				if item, isWanted := convert(fromEntry(entry)); isWanted {
					items = append(items, item)
				}
			}
			if beyond := exclusive(found[len(found)-1].Id); options.Reverse {
				end = beyond
			} else {
				start = beyond
			}
			left -= len(items)
			return items, page.GetMore() && (options.Count == 0 || left > 0), err
		}
	})
}

func toBound(id ID) *pb.IdBound {
	if id == Start {
		return nil
	}
	return inclusive(toID(id))
}

// TailOptions change a tail.
type TailOptions struct {
	// SkipTrims continues after entries that were trimmed before they were read.
	SkipTrims bool
}

// Tail yields the entries after an id, and waits for further ones until the context ends, which is an error. With [End], it starts at the
// end that the stream has when the iteration begins. Once a node has answered, it continues after an outage of any length.
//
// It ends with a [TrimmedError] if it has missed entries because they were trimmed. With [Start], it begins with whatever exists.
func (c *Client) Tail(ctx context.Context, stream string, after ID, options TailOptions) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		// The end of the iteration also ends a call that reads ahead.
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		position := &pb.ReadPosition{Stream: stream, Position: &pb.ReadPosition_After{After: toID(after)}}
		if after == End {
			position.Position = &pb.ReadPosition_NewEntries{NewEntries: true}
		}
		hasBegun := false
		read := func() (*pb.ReadResponse, error) {
			request := &pb.ReadRequest{Streams: []*pb.ReadPosition{position}}
			// The first call does not wait. It turns the end into an id, so that a retry skips no entry.
			if hasBegun {
				request.Wait = durationpb.New(callWaitMax)
			}
			return invoke[pb.ReadResponse](ctx, c, request)
		}
		for next := read; ; {
			response, err := next()
			next = read
			if hasBegun && errors.Is(err, ErrUnavailable) && details(err).cause == nil {
				c.logger.Warn("millstream: reading again", "stream", stream, "error", err)
				sleep(ctx, time.Second/5)
				continue
			}
			if err != nil {
				yield(Entry{}, err)
				return
			}
			if len(response.Streams) == 0 {
				return
			}
			page := response.Streams[0]
			if page.TrimmedId != nil && !options.SkipTrims {
				if hasBegun || after != Start {
					yield(Entry{}, &TrimmedError{fromID(page.TrimmedId)})
					return
				}
				if len(page.Entries) == 0 {
					// Otherwise the next call would report the trims from before the start.
					page.NextAfter = page.TrimmedId
				}
			}
			hasBegun, position.Position = true, &pb.ReadPosition_After{After: page.NextAfter}
			if page.More {
				// The next page arrives while the caller works on this one.
				next = sync.OnceValues(read)
				go next()
			}
			for _, entry := range page.Entries {
				if !yield(fromEntry(entry), nil) {
					return
				}
			}
			if ctx.Err() != nil {
				// This call fails at once, whereas a page that has arrived would hide the end of the context.
				next = read
			}
		}
	}
}

// GetString returns a string, and whether its key exists. A [Batch] sets it.
func (c *Client) GetString(ctx context.Context, key string) (value string, exists bool, err error) {
	response, err := invoke[pb.GetStringResponse](ctx, c, &pb.GetStringRequest{Key: key})
	return string(response.Value), response.Value != nil, err
}

// GetHash returns all fields of a hash. A missing one is empty. Each 1,000 fields take a call, so they can be from different times.
func (c *Client) GetHash(ctx context.Context, key string) (Map, error) {
	return c.readHash(ctx, &pb.GetHashFieldsRequest{Key: key})
}

// GetHashFields returns those of up to 10,000 named fields that a hash has.
func (c *Client) GetHashFields(ctx context.Context, key string, names ...string) (Map, error) {
	if len(names) == 0 {
		return Map{}, nil
	}
	return c.readHash(ctx, &pb.GetHashFieldsRequest{Key: key, Names: convertAll(names, toBytes)})
}

func (c *Client) readHash(ctx context.Context, request *pb.GetHashFieldsRequest) (Map, error) {
	for fields := (Map{}); ; {
		page, err := invoke[pb.GetHashFieldsResponse](ctx, c, request)
		if err != nil {
			return nil, err
		}
		for _, field := range page.Fields {
			fields[string(field.Name)] = string(field.Value)
		}
		if request.Cursor = page.NextCursor; request.Cursor == 0 {
			return fields, nil
		}
	}
}
