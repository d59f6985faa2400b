package millstream

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"millstream/pb"
)

const batchEntriesMax = 1000

// batchBytesMax limits the operations that share a call with this time limit. A larger one is sent alone. Several calls in progress
// would carry more, but a session does not order them: a later one could succeed while a failover or a full stream stops the first.
func batchBytesMax(timeout time.Duration) int {
	if timeout < defaultTimeout {
		// Less than 5 s on a link of 1 Mbit/s.
		return 512 << 10
	}
	// With the rest of the request, this is below the 1 MiB that nginx accepts by default.
	return 1016 << 10
}

// ProducerOptions limit a producer. A value that is not positive stands for the default.
type ProducerOptions struct {
	// MaxEntries and MaxBytes limit the entries without a result. Default: 10,000 and 32 MiB.
	MaxEntries, MaxBytes int
	// Timeout limits a batch with all its retries, and the wait of [Client.Close]. Default: one minute.
	Timeout time.Duration
}

// Producer appends entries to one stream in the order of [Producer.Send], each at most once, also across a failover. One batch is in
// progress at a time, and the entries that arrive meanwhile form the next one. A failed entry does not stop later ones.
//
// While the stream is full, the entries wait without a time limit. [Client.Close] ends that wait after the timeout.
type Producer struct {
	client               *Client
	calls                *calls
	stream               string
	maxEntries, maxBytes int

	mu sync.Mutex
	// The entries without a result, beginning with those of the batch in progress. A goroutine sends them while there are any.
	queue []*PendingAppend
	bytes int
	// It is closed and replaced when entries get their results.
	progress   chan struct{}
	firstError error
	isClosed   bool
}

// PendingAppend is an entry of a producer. It is appended even if no one waits for it.
type PendingAppend struct {
	operation *pb.BatchOperation
	bytes     int
	done      chan struct{}
	appended  Appended
	err       error
}

// Wait returns the result, as [Client.Append] does. If the context ends first, the entry stays queued, so its outcome is unknown.
func (p *PendingAppend) Wait(ctx context.Context) (Appended, error) {
	select {
	case <-p.done:
		return p.appended, p.err
	case <-ctx.Done():
		return Appended{}, &Error{message: "the entry is still queued", kind: ErrOutcomeUnknown, cause: ctx.Err()}
	}
}

// NewProducer returns a producer. Keep it for many entries, because each one opens a session. The user needs the permission multi.
func (c *Client) NewProducer(stream string, options ProducerOptions) *Producer {
	return &Producer{
		client: c,
		// In a session of its own, each batch declares all earlier ones complete. The server then refuses a late attempt of an abandoned
		// batch, which would break the order.
		calls:      newCalls(c.transport, cmp.Or(max(options.Timeout, 0), time.Minute)),
		stream:     stream,
		maxEntries: cmp.Or(max(options.MaxEntries, 0), 10_000),
		maxBytes:   cmp.Or(max(options.MaxBytes, 0), 32<<20),
		progress:   make(chan struct{}),
	}
}

// Send queues an entry, and waits while the queue is full. It takes the option [IdempotencyKey]. After an error, the entry is not queued.
func (p *Producer) Send(ctx context.Context, payload Payload, options ...Option) (*PendingAppend, error) {
	request, _, err := toAppend(p.stream, payload, options, "IdempotencyKey")
	if err != nil {
		return nil, err
	}
	if p.client.tracer != nil {
		p.client.traceEntries(ctx, "create", request)(nil)
	}
	operation := &pb.BatchOperation{Operation: &pb.BatchOperation_Append{Append: request}}
	entry := &PendingAppend{operation: operation, bytes: proto.Size(operation), done: make(chan struct{})}
	for ctx.Err() == nil {
		progress, err := p.enqueue(entry)
		if err != nil {
			return nil, err
		}
		if progress == nil {
			return entry, nil
		}
		select {
		case <-progress:
		case <-ctx.Done():
		}
	}
	return nil, &Error{message: "the call ended before the entry was queued", kind: ErrUnavailable, cause: ctx.Err()}
}

// enqueue returns what to wait for if the queue is full.
func (p *Producer) enqueue(entry *PendingAppend) (<-chan struct{}, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed {
		return nil, &Error{message: "the producer is closed", kind: ErrClosed}
	}
	if !p.client.producers.add(p) {
		return nil, errClientClosed
	}
	if len(p.queue) == 0 {
		go p.sendAll()
	} else if len(p.queue) >= p.maxEntries || p.bytes+entry.bytes > p.maxBytes {
		return p.progress, nil
	}
	p.queue, p.bytes = append(p.queue, entry), p.bytes+entry.bytes
	return nil, nil
}

// Flush waits for the results of all entries sent before. It returns the first error of an entry since the last flush.
func (p *Producer) Flush(ctx context.Context) error {
	p.mu.Lock()
	if len(p.queue) > 0 {
		last := p.queue[len(p.queue)-1]
		p.mu.Unlock()
		select {
		case <-last.done:
		case <-ctx.Done():
			return &Error{message: "entries are still queued", kind: ErrOutcomeUnknown, cause: ctx.Err()}
		}
		p.mu.Lock()
	}
	defer p.mu.Unlock()
	err := p.firstError
	p.firstError = nil
	p.leaveIfIdle()
	return err
}

// Close refuses further entries, flushes, and closes the session. [Client.Close] does that too.
func (p *Producer) Close(ctx context.Context) error {
	p.mu.Lock()
	p.isClosed = true
	p.mu.Unlock()
	err := p.Flush(ctx)
	if ctx.Err() == nil {
		p.calls.close()
	}
	return err
}

func (p *Producer) sendAll() {
	limit, refusals, hasWarned := batchEntriesMax, 0, false
	for {
		batch := p.nextBatch(limit)
		finished := p.send(batch)
		if !p.finish(finished) {
			return
		}
		if finished > 0 {
			refusals = 0
		}
		if finished == len(batch) {
			limit = min(2*limit, batchEntriesMax)
			continue
		}
		if !hasWarned {
			p.client.logger.Warn("millstream: the stream is full; the producer waits", "stream", p.stream)
			hasWarned = true
		}
		// A refused batch also takes space in the log, so the next one is only as large as what had room.
		limit = max(finished, 1)
		time.Sleep(fullPause(refusals))
		refusals++
	}
}

func (p *Producer) nextBatch(limit int) []*PendingAppend {
	p.mu.Lock()
	defer p.mu.Unlock()
	count, bytes, bytesMax := 1, p.queue[0].bytes, batchBytesMax(p.calls.timeout)
	for count < min(limit, len(p.queue)) && bytes+p.queue[count].bytes <= bytesMax {
		bytes += p.queue[count].bytes
		count++
	}
	return p.queue[:count]
}

// finish publishes the results of the first entries, and reports whether others are left.
func (p *Producer) finish(count int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, entry := range p.queue[:count] {
		p.bytes -= entry.bytes
		p.firstError = cmp.Or(p.firstError, entry.err)
		entry.operation = nil
		close(entry.done)
	}
	p.queue = p.queue[count:]
	close(p.progress)
	p.progress = make(chan struct{})
	p.leaveIfIdle()
	return len(p.queue) > 0
}

// leaveIfIdle lets the client forget a producer that has nothing to store or to report, so that an abandoned one can be collected.
func (p *Producer) leaveIfIdle() {
	if len(p.queue) == 0 && p.firstError == nil {
		p.client.producers.remove(p)
	}
}

// send sets the results of the entries before the first one for which the stream has no room, and returns their number.
func (p *Producer) send(batch []*PendingAppend) int {
	operations := convertAll(batch, func(entry *PendingAppend) *pb.BatchOperation { return entry.operation })
	request, response := &pb.BatchRequest{Operations: operations, Mode: pb.BatchMode_BATCH_MODE_CONTINUE_ON_ERROR}, &pb.BatchResponse{}
	err := p.calls.call(context.Background(), request, response)
	if errors.Is(err, ErrInvalidArgument) && len(batch) > 1 {
		// One malformed entry makes the node refuse the whole batch. Halving finds that entry.
		half := len(batch) / 2
		if finished := p.send(batch[:half]); finished < half {
			return finished
		}
		return half + p.send(batch[half:])
	}
	if err == nil && len(response.Results) != len(batch) {
		err = errResultsMissing
	}
	for i, entry := range batch {
		if entry.err = err; err != nil {
			continue
		}
		result := response.Results[i]
		if refused := result.GetError(); refused.GetReason() == pb.ErrorReason_ERROR_REASON_STREAM_FULL {
			// Nothing in the batch makes room, so no later entry was appended.
			return i
		} else if refused != nil {
			entry.err = refusal(refused.Message, strings.TrimPrefix(refused.Reason.String(), "ERROR_REASON_"), refused.Metadata)
		}
		entry.appended = Appended{fromID(result.GetAppend().GetId()), result.GetAppend().GetDuplicate()}
	}
	return len(batch)
}
