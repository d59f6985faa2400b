package millstream

import (
	"errors"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"millstream/pb"
)

// results stores the batches of a worker's handlers. One call is in progress at a time, and the batches that arrive meanwhile share
// the next one, and so one entry of the log.
type results struct {
	call func(*pb.BatchRequest) error
	// The limit for a shared call.
	bytesMax int

	mu sync.Mutex
	// The results without an outcome, beginning with those of the call in progress. A goroutine sends them while there are any.
	queue []*queuedResult
}

type queuedResult struct {
	operations []*pb.BatchOperation
	bytes      int
	outcome    chan error
}

// errShared is the outcome of each result in a refused call with several. The cause may be any of them.
var errShared = errors.New("a shared call was refused")

// store applies a request like call.
func (r *results) store(request *pb.BatchRequest) error {
	result := &queuedResult{request.Operations, proto.Size(request), make(chan error, 1)}
	if len(request.Guards) > 0 || slices.ContainsFunc(request.Operations, needsOwnCall) || result.bytes > r.bytesMax {
		return r.call(request)
	}
	r.mu.Lock()
	if r.queue = append(r.queue, result); len(r.queue) == 1 {
		go r.sendAll()
	}
	r.mu.Unlock()
	if err := <-result.outcome; err != errShared {
		return err
	}
	return r.call(request)
}

// needsOwnCall tells whether the effect of an operation can depend on the others in its call.
func needsOwnCall(operation *pb.BatchOperation) bool {
	switch it := operation.Operation.(type) {
	case *pb.BatchOperation_Append:
		// A node checks only at the start of a call whether a batch with a condition was stored before. Trims share a limit of work.
		return it.Append.IfKeyLastId != nil || it.Append.Trim != nil
	case *pb.BatchOperation_Settle, *pb.BatchOperation_Ack, *pb.BatchOperation_Schedule, *pb.BatchOperation_SetString,
		*pb.BatchOperation_SetHashFields, *pb.BatchOperation_DeleteHashFields:
		return false
	}
	return true
}

func (r *results) sendAll() {
	for isLeft := true; isLeft; {
		shared, request := r.nextCall()
		err := r.call(request)
		if len(shared) > 1 && (errors.Is(err, ErrRefused) || errors.Is(err, ErrStreamFull)) {
			err = errShared
		}
		for _, result := range shared {
			result.outcome <- err
		}
		r.mu.Lock()
		r.queue = slices.Delete(r.queue, 0, len(shared))
		isLeft = len(r.queue) > 0
		r.mu.Unlock()
	}
}

func (r *results) nextCall() ([]*queuedResult, *pb.BatchRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	request, bytes := &pb.BatchRequest{}, 0
	for i, result := range r.queue {
		if bytes += result.bytes; i > 0 && (bytes > r.bytesMax || len(request.Operations)+len(result.operations) > batchEntriesMax) {
			return r.queue[:i], request
		}
		request.Operations = append(request.Operations, result.operations...)
	}
	return r.queue, request
}
