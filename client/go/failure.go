package millstream

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"millstream/pb"
)

// Status codes without a reason that prove that the call was not executed.
var notExecuted = []codes.Code{
	codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.PermissionDenied, codes.Unauthenticated,
	codes.FailedPrecondition, codes.Unimplemented,
}

// A node gives these refusals without looking up the result of an earlier attempt.
var inconclusive = []string{
	"", "INVALID_ARGUMENT", "LIMIT_EXCEEDED", "SESSION_NOT_FOUND", "SEQUENCE_OUT_OF_WINDOW", "SEQUENCE_REUSED", "UNAUTHENTICATED",
	"PERMISSION_DENIED",
}

// failure is a failed attempt. It does not leave the library: toError converts it.
type failure struct {
	message       string
	reason        string
	metadata      map[string]string
	retryable     bool
	noSideEffects bool
	retryDelay    time.Duration
	// It tells only that the time is up.
	isTimeout bool
	// The node has named its cluster, and expects the call again.
	repeatsAtOnce bool
	// The leader to which a follower has sent a call of Consume.
	redirection string
	// What the last answer of a node says about the failed connections after it.
	lastingCause string
}

func (f *failure) Error() string {
	return f.message
}

// classify uses the annotations in errors.proto.
func classify(address string, err error, wasSent bool) *failure {
	ended := status.Convert(err)
	f := &failure{message: ended.Message(), isTimeout: ended.Code() == codes.DeadlineExceeded || ended.Code() == codes.Canceled}
	for _, detail := range ended.Details() {
		switch detail := detail.(type) {
		case *errdetails.ErrorInfo:
			value := pb.ErrorReason(0).Descriptor().Values().ByName(protoreflect.Name("ERROR_REASON_" + detail.Reason))
			if detail.Domain == "millstream" && value != nil {
				traits, _ := proto.GetExtension(value.Options(), pb.E_Traits).(*pb.ErrorTraits)
				f.reason, f.metadata = detail.Reason, detail.Metadata
				f.retryable, f.noSideEffects = traits.GetRetryable(), traits.GetNoSideEffects()
			}
		case *errdetails.RetryInfo:
			f.retryDelay = detail.RetryDelay.AsDuration()
		}
	}
	switch {
	case f.reason == "NO_LEADER":
		// Without a majority, most connections fail, and only the other nodes name the cause.
		f.lastingCause = "a node knew no leader: check that a majority of the nodes runs"
	case f.metadata["other_cluster"] != "":
		f.message = address + ": " + f.message
		f.lastingCause = f.message
	case f.reason != "":
	case strings.Contains(f.message, "HTTP status code received from server: 413"):
		f.message = address + ": a proxy refused the request as too large (HTTP 413); raise its limit for bodies"
		f.reason, f.noSideEffects = "LIMIT_EXCEEDED", true
	default:
		f.message = fmt.Sprintf("%s: %v: %s", address, ended.Code(), f.message)
		f.retryable = !slices.Contains(notExecuted, ended.Code())
		f.noSideEffects = !f.retryable || !wasSent
	}
	return f
}

// keepCause adds the cause of the previous attempt, if this one says less.
func (f *failure) keepCause(previous *failure) {
	switch {
	case previous == nil:
	case f.isTimeout && previous.isTimeout:
		f.message = previous.message
	case f.isTimeout:
		f.message += "; before that: " + previous.message
	case f.reason == "" && previous.lastingCause != "":
		f.lastingCause = previous.lastingCause
		f.message += "; " + f.lastingCause
	}
}

// toError returns the error of a call that ends with this attempt. maybeApplied: any attempt may have changed data.
func (f *failure) toError(ctx context.Context, maybeApplied bool) error {
	err := refusal(f.message, f.reason, f.metadata)
	if f.retryable {
		err.kind, err.cause = ErrUnavailable, ctx.Err()
		if deadline, exists := ctx.Deadline(); exists && err.cause == nil {
			// The call ends a little early if there is no time for another attempt.
			if time.Until(deadline) <= max(f.retryDelay, answerTime) {
				err.cause = context.DeadlineExceeded
			}
		}
	}
	if maybeApplied && (f.retryable || slices.Contains(inconclusive, f.reason)) {
		err.kind = ErrOutcomeUnknown
	} else if f.reason == "STREAM_FULL" {
		err.kind = ErrStreamFull
	}
	return err
}

// pause returns the time before the next attempt. It is random, so that clients do not retry together.
func pause(earlierFailures int, longest time.Duration) time.Duration {
	limit := min(10*time.Millisecond<<min(earlierFailures, 10), longest)
	return limit/2 + rand.N(limit/2)
}

// retryPause is shorter than an election.
func retryPause(earlierFailures int) time.Duration {
	return pause(earlierFailures, 200*time.Millisecond)
}

// fullPause is for a full stream, where each attempt can be an entry of the log.
func fullPause(earlierRefusals int) time.Duration {
	return pause(earlierRefusals, 500*time.Millisecond)
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
