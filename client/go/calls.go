package millstream

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/durationpb"

	"millstream/pb"
)

const (
	defaultTimeout = 10 * time.Second
	// The server refuses a sequence that is this far ahead of the lowest unfinished one.
	sessionWindow = 4096
	// A server that forgets each new session must not cause endless retries.
	sessionsLostMax = 3
	// The server keeps a request key for 5 minutes. A later retry could be applied again.
	keyRetryTimeMax = 4 * time.Minute
	// The wait for a full stream ends this long before the deadline. An attempt without time for its answer has an unknown outcome.
	answerTime = 500 * time.Millisecond
	closeTime  = time.Second
)

// method describes a unary call.
type method struct {
	path     string
	response protoreflect.FullName
	// The field for the identity of a request. Nil: the call changes no data.
	identity    protoreflect.FieldDescriptor
	returnsPage bool
}

// methods returns all of them by the names of their requests.
var methods = sync.OnceValue(func() map[protoreflect.FullName]*method {
	pages := []protoreflect.Name{"Range", "History", "Read", "ReadGroup", "ListScheduled", "GetString", "GetHashFields"}
	found := map[protoreflect.FullName]*method{}
	protoregistry.GlobalFiles.RangeFilesByPackage("millstream.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				if rpc := service.Methods().Get(j); !rpc.IsStreamingServer() {
					found[rpc.Input().FullName()] = &method{
						path:        "/" + string(service.FullName()) + "/" + string(rpc.Name()),
						response:    rpc.Output().FullName(),
						identity:    rpc.Input().Fields().ByName("request"),
						returnsPage: slices.Contains(pages, rpc.Name()),
					}
				}
			}
		}
		return true
	})
	return found
})

// timeLimit is that of a call with all its attempts.
type timeLimit struct {
	deadline time.Time
	// The default limit would be too short for a large message on a slow link. A chosen one is kept exactly.
	allowsOvertime bool
}

// calls makes unary calls with retries. Its writes without a request key share a session, which is opened with the first one.
type calls struct {
	transport *transport
	// Zero: the default.
	timeout time.Duration
	// It has an element while a call opens the session.
	opening chan struct{}

	mu      sync.Mutex
	session *session
}

type session struct {
	id, next, lowestUnfinished uint64
	finished                   map[uint64]bool
}

func newCalls(transport *transport, timeout time.Duration) *calls {
	return &calls{transport: transport, timeout: timeout, opening: make(chan struct{}, 1)}
}

// waitOf returns the time for which a request asks the node to wait for entries, or nil.
func waitOf(request proto.Message) *durationpb.Duration {
	if waiting, ok := request.(interface{ GetWait() *durationpb.Duration }); ok {
		return waiting.GetWait()
	}
	return nil
}

func (c *calls) limitOf(ctx context.Context, request proto.Message) timeLimit {
	if deadline, exists := ctx.Deadline(); exists {
		return timeLimit{deadline: deadline}
	}
	return timeLimit{time.Now().Add(cmp.Or(c.timeout, defaultTimeout) + waitOf(request).AsDuration()), c.timeout == 0}
}

// call repeats a write while a stream is full, each time with a new sequence.
func (c *calls) call(ctx context.Context, request, response proto.Message) error {
	limit := c.limitOf(ctx, request)
	lastStart := limit.deadline.Add(-min(answerTime, time.Until(limit.deadline)/2))
	for refusals := 0; ; refusals++ {
		err := c.callUnlessFull(ctx, request, response, limit)
		if !errors.Is(err, ErrStreamFull) {
			return err
		}
		if !sleep(ctx, min(fullPause(refusals), time.Until(lastStart))) || !time.Now().Before(lastStart) {
			details(err).cause = ctx.Err()
			return err
		}
	}
}

func (c *calls) callUnlessFull(ctx context.Context, request, response proto.Message, limit timeLimit) error {
	method := methods()[proto.MessageName(request)]
	if method == nil || !request.ProtoReflect().IsValid() || method.response != proto.MessageName(response) {
		return invalid("request", "must be that of a unary call of millstream.v1, with the matching response")
	}
	if method.identity == nil {
		return c.exchange(ctx, method, request, response, limit)
	}
	if hasRequestKey(request) {
		if last := time.Now().Add(keyRetryTimeMax); last.Before(limit.deadline) {
			limit.deadline = last
		}
		return c.exchange(ctx, method, request, response, limit)
	}
	for lost := 1; ; lost++ {
		session, identity, err := c.begin(ctx, limit)
		if err != nil {
			return err
		}
		request.ProtoReflect().Set(method.identity, protoreflect.ValueOfMessage(identity.ProtoReflect()))
		err = c.exchange(ctx, method, request, response, limit)
		isLost := err != nil && details(err).Reason == "SESSION_NOT_FOUND"
		c.finish(session, identity.Sequence, isLost)
		// Only a refusal proves that no attempt was applied.
		if !isLost || !errors.Is(err, ErrRefused) || lost == sessionsLostMax {
			return err
		}
	}
}

func hasRequestKey(request proto.Message) bool {
	write, ok := request.(interface{ GetRequest() *pb.RequestIdentity })
	return ok && write.GetRequest().GetKey() != ""
}

// begin assigns a sequence, and opens a session if necessary.
func (c *calls) begin(ctx context.Context, limit timeLimit) (*session, *pb.RequestIdentity, error) {
	if session, identity := c.nextIdentity(); session != nil {
		return session, identity, nil
	}
	waiting, cancel := context.WithDeadline(ctx, limit.deadline)
	defer cancel()
	select {
	case c.opening <- struct{}{}:
		defer func() { <-c.opening }()
	case <-waiting.Done():
		return nil, nil, &Error{message: "the call ended while another one opened the session", kind: ErrUnavailable, cause: ctx.Err()}
	}
	for {
		if session, identity := c.nextIdentity(); session != nil {
			return session, identity, nil
		}
		opened := &pb.OpenSessionResponse{}
		if err := c.callUnlessFull(ctx, &pb.OpenSessionRequest{}, opened, limit); err != nil {
			return nil, nil, err
		}
		// An exhausted session is not closed, because calls still use it. It expires on the server.
		c.mu.Lock()
		c.session = &session{id: opened.SessionId, next: 1, lowestUnfinished: 1, finished: map[uint64]bool{}}
		c.mu.Unlock()
	}
}

// nextIdentity returns nil if there is no session with room.
func (c *calls) nextIdentity() (*session, *pb.RequestIdentity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.session
	if s == nil || s.next-s.lowestUnfinished >= sessionWindow {
		return nil, nil
	}
	s.next++
	return s, &pb.RequestIdentity{SessionId: s.id, Sequence: s.next - 1, CompletedBelow: s.lowestUnfinished}
}

func (c *calls) finish(s *session, sequence uint64, isLost bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.finished[sequence] = true
	for s.finished[s.lowestUnfinished] {
		delete(s.finished, s.lowestUnfinished)
		s.lowestUnfinished++
	}
	if isLost && c.session == s {
		c.session = nil
	}
}

// exchange repeats a request until it succeeds, is refused, or its time is up.
func (c *calls) exchange(ctx context.Context, method *method, request, response proto.Message, limit timeLimit) error {
	if ctx.Err() != nil || !time.Now().Before(limit.deadline) {
		return &Error{message: "the call ended before it was sent", kind: ErrUnavailable, cause: ctx.Err()}
	}
	body, err := proto.Marshal(request)
	if err != nil {
		return invalid("request", err.Error())
	}
	wait := waitOf(request)
	waitEnd := time.Now().Add(wait.AsDuration())
	maybeApplied := false
	var previous *failure
	for failures := 0; ; failures++ {
		attempt, err := c.transport.nextAttempt()
		if err != nil && maybeApplied {
			return &Error{message: "the client was closed during the call", kind: ErrOutcomeUnknown}
		} else if err != nil {
			return err
		}
		f := attempt.unary(ctx, method, body, response, limit)
		if f == nil {
			return nil
		}
		if f.repeatsAtOnce {
			continue
		}
		f.keepCause(previous)
		previous = f
		maybeApplied = maybeApplied || method.identity != nil && !f.noSideEffects
		// A session records this refusal for all attempts. A key does not, so a lost attempt may still be applied.
		if f.reason == "STREAM_FULL" && !(maybeApplied && hasRequestKey(request)) {
			return f.toError(ctx, false)
		}
		// An attempt without time for its answer would only make the outcome unknown. A stopped process can sleep for too long.
		pause := max(retryPause(failures), f.retryDelay)
		if !f.retryable || time.Until(limit.deadline) <= pause || !sleep(ctx, pause) || time.Until(limit.deadline) <= retryPause(0) {
			return f.toError(ctx, maybeApplied)
		}
		if wait != nil {
			// A retry that began the whole wait again would exceed the deadline.
			left := durationpb.New(max(time.Until(waitEnd), 0))
			wait.Seconds, wait.Nanos = left.Seconds, left.Nanos
			body, _ = proto.Marshal(request) // It has succeeded before.
		}
	}
}

// close closes the session. If that fails, the session expires on the server.
func (c *calls) close() {
	c.mu.Lock()
	s := c.session
	c.session = nil
	c.mu.Unlock()
	if s != nil {
		request, limit := &pb.CloseSessionRequest{SessionId: s.id}, timeLimit{deadline: time.Now().Add(closeTime)}
		_ = c.callUnlessFull(context.Background(), request, &pb.CloseSessionResponse{}, limit)
	}
}
