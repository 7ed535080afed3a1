package rqlitepp

import (
	"runtime"
	"strings"
	"sync"
)

// releasesConnection has the methods of database/sql that reach a statement of the driver. It is true for those whose
// connection returns to the pool after the statement.
var releasesConnection = map[string]bool{
	"(*DB).ExecContext":    true,
	"(*DB).QueryContext":   true,
	"(*DB).PrepareContext": true,
	// These prepare a statement of db.Prepare again, on another connection.
	"(*Stmt).ExecContext":  true,
	"(*Stmt).QueryContext": true,
	"(*Tx).StmtContext":    true,

	"(*Conn).ExecContext":    false,
	"(*Conn).QueryContext":   false,
	"(*Conn).PrepareContext": false,
	"(*Conn).Raw":            false,
	"(*Tx).ExecContext":      false,
	"(*Tx).QueryContext":     false,
	"(*Tx).PrepareContext":   false,
	// A connector or a wrapper of this driver can run statements of its own here.
	"(*DB).conn":      false,
	"(*DB).BeginTx":   false,
	"(*Conn).BeginTx": false,
}

// calledThroughPool reports whether the application has called sql.DB, and not a sql.Conn, a sql.Tx or the driver.
//
// database/sql makes the same calls to a driver in all these cases, so only the stack differs. When it reports that
// the connection has returned to the pool, the statement can no longer fail.
func calledThroughPool() bool {
	return releasesConnection[strings.TrimPrefix(poolCallers.nearest(), "database/sql.")]
}

// goroutineID takes the number from a stack trace, which begins with "goroutine 18 [running]". Go never reuses it.
func goroutineID() string {
	var trace [32]byte
	return strings.Fields(string(trace[:runtime.Stack(trace[:], false)]))[1]
}

var poolCallers = callerSearch{matches: func(function string) bool {
	_, found := releasesConnection[strings.TrimPrefix(function, "database/sql.")]
	return found
}}

// callerSearch finds functions on the stack. Any goroutine may use it.
type callerSearch struct {
	matches func(function string) bool

	// Finding a name costs more than walking the stack. The size of the program bounds the cache.
	mutex sync.Mutex
	found map[uintptr]string // by return address; empty if it does not match
}

// nearest returns the full name of the innermost function that matches, or an empty string.
func (s *callerSearch) nearest() string {
	var callers [64]uintptr // wrappers of the driver add a few frames each
	count := runtime.Callers(2, callers[:])
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.found == nil {
		s.found = map[uintptr]string{}
	}
	for _, address := range callers[:count] {
		function, isKnown := s.found[address]
		if !isKnown {
			function = s.resolve(address)
			s.found[address] = function
		}
		if function != "" {
			return function
		}
	}
	return ""
}

func (s *callerSearch) resolve(address uintptr) string {
	frames := runtime.CallersFrames([]uintptr{address})
	for more := true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); s.matches(frame.Function) {
			return frame.Function
		}
	}
	return ""
}
