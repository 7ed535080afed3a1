package rqlitepp

import (
	"errors"
	"fmt"
	"strings"
)

// The values of Error.Name that are not SQLite's.
const (
	// TransactionAborted means that the transaction has no effect. Its statements fail until it is rolled back.
	TransactionAborted = "TRANSACTION_ABORTED"
	// OutcomeUnknown means that the write or the commit may have taken effect, or may still.
	OutcomeUnknown = "OUTCOME_UNKNOWN"
)

const (
	nameUnavailable = "SQLITE_CANTOPEN"
	nameInterrupted = "SQLITE_INTERRUPT"
	nameMisuse      = "SQLITE_MISUSE"
)

// Error is the failure of a statement or a transaction.
type Error struct {
	Name         string // SQLite's extended result code, such as SQLITE_CONSTRAINT_UNIQUE, or a constant above
	ExtendedCode int    // the number of Name for a violated constraint, which GORM translates; otherwise 0
	Cause        string // with TransactionAborted: failover, conflict, canceled and so on
	Message      string

	gaveUp  bool  // the driver has stopped trying, because of failover_timeout or the context
	stale   bool  // the token is too old for the server to rule out a duplicate
	isFinal bool  // the database has another edition, so the transaction can neither continue nor be replayed
	wrapped error // the context's, if any
}

func (e *Error) Error() string { return e.Message }

// Unwrap returns the error of a context that has ended the statement.
func (e *Error) Unwrap() error { return e.wrapped }

// IsRetryable reports whether nothing was committed, and running the whole transaction again can succeed.
func IsRetryable(err error) bool {
	var e *Error
	if !errors.As(err, &e) {
		return false
	}
	return strings.HasPrefix(e.Name, "SQLITE_BUSY") || isReplayed(e.Cause) || oneOf(e.Cause, "unavailable", "conflict")
}

var constraintCodes = map[string]int{
	"SQLITE_CONSTRAINT_CHECK":      275,
	"SQLITE_CONSTRAINT_FOREIGNKEY": 787,
	"SQLITE_CONSTRAINT_NOTNULL":    1299,
	"SQLITE_CONSTRAINT_PRIMARYKEY": 1555,
	"SQLITE_CONSTRAINT_UNIQUE":     2067,
}

func newError(name, message string) *Error {
	return &Error{Name: name, ExtendedCode: constraintCodes[name], Message: message}
}

func aborted(cause, message string) *Error {
	return &Error{Name: TransactionAborted, Cause: cause, Message: message}
}

func unknownOutcome(of string, why error) *Error {
	message := fmt.Sprintf("the outcome of %s is unknown: %v", of, why)
	return &Error{Name: OutcomeUnknown, Message: message, wrapped: errors.Unwrap(why)}
}

// lostError means that a node may have received the request, but there is no complete response.
type lostError string

func (e lostError) Error() string { return string(e) }

const errUnclaimed = lostError("the request has reached no node that responds")

func isLost(err error) bool {
	_, ok := err.(lostError)
	return ok
}

func gaveUp(err error) bool {
	e, ok := err.(*Error)
	return ok && e.gaveUp
}

func isStale(err error) bool {
	e, ok := err.(*Error)
	return ok && e.stale
}

func isFinal(err error) bool {
	e, ok := err.(*Error)
	return ok && e.isFinal
}

func isNamed(err error, name string) bool {
	e, ok := err.(*Error)
	return ok && e.Name == name
}

func oneOf(text string, choices ...string) bool {
	for _, choice := range choices {
		if text == choice {
			return true
		}
	}
	return false
}
