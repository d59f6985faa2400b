package millstream

import (
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"millstream/pb"
)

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
}

type queuedResult struct {
	operations []*pb.BatchOperation
	bytes      int
	outcome    chan error
}

// errSendAlone is the outcome of a result that has waited too long, and of each in a refused call with several, as any may be the cause.
var errSendAlone = errors.New("the result needs its own call")

// store applies a request like call. Its last operation acknowledges the job.
func (r *results) store(request *pb.BatchRequest) error {
	result := &queuedResult{request.Operations, proto.Size(request), make(chan error, 1)}
	ofHandler := request.Operations[:len(request.Operations)-1]
	// Large results would only take turns.
	if len(request.Guards) > 0 || slices.ContainsFunc(ofHandler, needsOwnCall) || result.bytes > r.bytesMax/2 {
		return r.call(request)
	}
	r.mu.Lock()
	if r.queue = append(r.queue, result); !r.isSending {
		r.isSending = true
		go r.sendAll()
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
		err := r.call(request)
		if len(shared) > 1 && (errors.Is(err, ErrRefused) || errors.Is(err, ErrStreamFull)) {
			err = errSendAlone
		}
		for _, result := range shared {
			result.outcome <- err
		}
	}
}

func (r *results) nextCall() ([]*queuedResult, *pb.BatchRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	request, bytes, count := &pb.BatchRequest{}, 0, 0
	for _, result := range r.queue {
		if bytes += result.bytes; count > 0 && (bytes > r.bytesMax || len(request.Operations)+len(result.operations) > batchEntriesMax) {
			break
		}
		request.Operations = append(request.Operations, result.operations...)
		count++
	}
	shared := slices.Clone(r.queue[:count])
	r.queue, r.isSending = slices.Delete(r.queue, 0, count), count > 0
	return shared, request
}
