package millstream

import (
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"millstream/pb"
)

// The longest pause between two calls while results wait.
const gatherTimeMax = time.Millisecond

// results stores the batches of a worker's handlers. One call is in progress at a time, and the batches that arrive meanwhile share
// the next one, and so one entry of the log.
type results struct {
	call func(*pb.BatchRequest) error
	// The limit for a shared call.
	bytesMax int
	// A result that has waited this long for the next call is sent alone.
	waitMax time.Duration

	mu sync.Mutex
	// The results that wait for the next call.
	queue []*queuedResult
	// A goroutine sends the queue until it is empty.
	isSending bool
	// Unless it is nil, it is closed when the queue has the expected length.
	gathered chan struct{}
	expected int
	// The last call had no room for all results, so the next one need not wait.
	isFull bool
}

type queuedResult struct {
	operations []*pb.BatchOperation
	ack        *pb.SettleRequest
	bytes      int
	outcome    chan error
}

// errSendAlone is the outcome of a result that has waited too long, and of each in a refused call with several, as any may be the cause.
var errSendAlone = errors.New("the result needs its own call")

// store applies a request like call. Its last operation acknowledges the jobs.
func (r *results) store(request *pb.BatchRequest) error {
	last := len(request.Operations) - 1
	result := &queuedResult{request.Operations[:last], request.Operations[last].GetSettle(), proto.Size(request), make(chan error, 1)}
	// Large results would only take turns.
	if len(request.Guards) > 0 || slices.ContainsFunc(result.operations, needsOwnCall) || result.bytes > r.bytesMax/2 {
		return r.call(request)
	}
	r.mu.Lock()
	if r.queue = append(r.queue, result); !r.isSending {
		r.isSending = true
		go r.sendAll()
	}
	if r.gathered != nil && len(r.queue) >= r.expected {
		close(r.gathered)
		r.gathered = nil
	}
	r.mu.Unlock()
	defer time.AfterFunc(r.waitMax, func() { r.withdraw(result) }).Stop()
	if err := <-result.outcome; err != errSendAlone {
		return err
	}
	return r.call(request)
}

// withdraw removes a result from the queue, unless its call has begun.
func (r *results) withdraw(result *queuedResult) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(r.queue, result); i >= 0 {
		r.queue = slices.Delete(r.queue, i, i+1)
		result.outcome <- errSendAlone
	}
}

// needsOwnCall tells whether the effect of an operation can depend on the others in its call.
func needsOwnCall(operation *pb.BatchOperation) bool {
	switch it := operation.Operation.(type) {
	case *pb.BatchOperation_Append:
		// A node checks only at the start of a call whether a batch with a condition was stored before. Trims share a limit of work.
		return it.Append.IfKeyLastId != nil || it.Append.Trim != nil
	case *pb.BatchOperation_Schedule, *pb.BatchOperation_SetString, *pb.BatchOperation_SetHashFields, *pb.BatchOperation_DeleteHashFields:
		return false
	}
	// An acknowledgement, for example, would let the others append to its stream even if that is full.
	return true
}

func (r *results) sendAll() {
	for shared, request := r.nextCall(); len(shared) > 0; shared, request = r.nextCall() {
		startedAt := time.Now()
		err := r.call(request)
		if len(shared) > 1 && (errors.Is(err, ErrRefused) || errors.Is(err, ErrStreamFull)) {
			err = errSendAlone
		}
		gathered := r.expect(len(shared))
		for _, result := range shared {
			result.outcome <- err
		}
		// Fast handlers return their next results at once. Without this wait, they would form two groups that take turns.
		select {
		case <-gathered:
		case <-time.After(min(time.Since(startedAt)/2, gatherTimeMax)):
		}
	}
}

// expect returns a channel that is closed when this many further results have arrived.
func (r *results) expect(count int) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	gathered := make(chan struct{})
	if r.isFull {
		close(gathered)
	} else {
		r.gathered, r.expected = gathered, len(r.queue)+count
	}
	return gathered
}

func (r *results) nextCall() ([]*queuedResult, *pb.BatchRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	request, bytes, operations, count := &pb.BatchRequest{}, 0, 0, 0
	var settlements []*pb.Settlement
	for _, result := range r.queue {
		bytes, operations = bytes+result.bytes, operations+len(result.operations)+len(result.ack.Settlements)
		if count > 0 && (bytes > r.bytesMax || operations > batchEntriesMax) {
			break
		}
		request.Operations = append(request.Operations, result.operations...)
		settlements = append(settlements, result.ack.Settlements...)
		count++
	}
	if count > 0 {
		// One operation for all jobs costs the nodes less than one for each.
		first := r.queue[0].ack
		acks := &pb.SettleRequest{Stream: first.Stream, Group: first.Group, Consumer: first.Consumer, Settlements: settlements}
		request.Operations = append(request.Operations, &pb.BatchOperation{Operation: &pb.BatchOperation_Settle{Settle: acks}})
	}
	shared := slices.Clone(r.queue[:count])
	r.isSending, r.isFull = count > 0, count < len(r.queue)
	r.queue = slices.Delete(r.queue, 0, count)
	return shared, request
}
