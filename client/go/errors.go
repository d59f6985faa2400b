package millstream

import (
	"errors"
	"fmt"
)

// The kinds of errors, for [errors.Is].
var (
	// ErrRefused means that the call changed nothing, and that a retry would not help. The next five errors are also ErrRefused.
	ErrRefused = errors.New("millstream: refused")
	// ErrInvalidArgument means that an argument is invalid or exceeds a limit.
	ErrInvalidArgument = fmt.Errorf("%w: invalid argument", ErrRefused)
	// ErrNotFound means that the stream or group does not exist.
	ErrNotFound = fmt.Errorf("%w: not found", ErrRefused)
	// ErrAlreadyExists means that a request key belongs to another request, or that a batch was stored before. The metadata then has
	// "first_id", the id that its append with a condition got.
	ErrAlreadyExists = fmt.Errorf("%w: already exists", ErrRefused)
	// ErrConflict means that a condition does not hold. The metadata has the present id as "last_id" or "key_last_id".
	ErrConflict = fmt.Errorf("%w: conflict", ErrRefused)
	// ErrAccessDenied means that the user or password is wrong, or that the user lacks a permission.
	ErrAccessDenied = fmt.Errorf("%w: access denied", ErrRefused)

	// ErrUnavailable means that no node served the call in time. The call changed nothing.
	ErrUnavailable = errors.New("millstream: unavailable")
	// ErrStreamFull means that a stream stayed at its capacity or quota. It is also ErrUnavailable.
	ErrStreamFull = fmt.Errorf("%w: stream full", ErrUnavailable)
	// ErrOutcomeUnknown means that a write may or may not have been applied.
	ErrOutcomeUnknown = errors.New("millstream: outcome unknown")
	// ErrClosed means that the client or producer is closed. The call changed nothing.
	ErrClosed = errors.New("millstream: closed")
	// ErrDecode means that an entry does not fit the type in [Entry.Decode]. If a handler returns it, its entry becomes a dead letter.
	ErrDecode = errors.New("millstream: cannot decode")
)

// Error is the failure of a call. If the call's context has ended, it also matches the error of that context.
type Error struct {
	// Reason is the name of an ErrorReason in errors.proto, such as "GUARD_FAILED". It is empty if no node gave one.
	Reason string
	// Metadata has the details that errors.proto names for the reason.
	Metadata map[string]string

	message string
	kind    error
	cause   error
}

func (e *Error) Error() string {
	if e.kind == ErrOutcomeUnknown {
		return "outcome unknown: " + e.message
	}
	return e.message
}

// Unwrap returns the kind of the error, and its cause if it has one.
func (e *Error) Unwrap() []error {
	if e.cause == nil {
		return []error{e.kind}
	}
	return []error{e.kind, e.cause}
}

// TrimmedError reports that a tail has missed entries, because they were trimmed.
type TrimmedError struct {
	// TrimmedID is an id after which no entry is missing, so another tail can continue there.
	TrimmedID ID
}

func (e *TrimmedError) Error() string {
	return fmt.Sprintf("entries up to %v were trimmed before they were read", e.TrimmedID)
}

var refusalKinds = map[string]error{
	"INVALID_ARGUMENT":     ErrInvalidArgument,
	"LIMIT_EXCEEDED":       ErrInvalidArgument,
	"ID_ZERO":              ErrInvalidArgument,
	"STREAM_NOT_FOUND":     ErrNotFound,
	"GROUP_NOT_FOUND":      ErrNotFound,
	"ENTRY_NOT_FOUND":      ErrNotFound,
	"GROUP_EXISTS":         ErrAlreadyExists,
	"IDEMPOTENCY_CONFLICT": ErrAlreadyExists,
	"GUARD_FAILED":         ErrConflict,
	"UNAUTHENTICATED":      ErrAccessDenied,
	"PERMISSION_DENIED":    ErrAccessDenied,
}

// refusal returns the most specific error for a reason.
func refusal(message, reason string, metadata map[string]string) *Error {
	kind, isKnown := refusalKinds[reason]
	if !isKnown {
		kind = ErrRefused
	}
	return &Error{Reason: reason, Metadata: metadata, message: nameOption(message, metadata["field"]), kind: kind}
}

// invalid returns the error that a node gives for an invalid field.
func invalid(field, problem string) error {
	return refusal(field+": "+problem, "INVALID_ARGUMENT", map[string]string{"field": field, "problem": problem})
}

// details returns the Error in an error, or an empty one.
func details(err error) *Error {
	found := &Error{}
	errors.As(err, &found)
	return found
}
