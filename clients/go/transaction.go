package rqlitepp

import (
	"crypto/rand"
	"encoding/hex"
)

const recordedBytesMax = 16 << 20

// transaction is what a session remembers in order to replay it.
type transaction struct {
	identity    string   // as parameters of a request; new for each replay
	replayStart string   // the token with which the history begins
	tokenAfter  string   // the session continues with it if the transaction does not commit
	savepoints  []string // the open ones, if the first of them has begun the transaction
	bySavepoint bool
	unsentBegin []byte // the body of a BEGIN that goes with the first statement

	history       []step // complete if canReplay
	canReplay     bool
	recordedBytes int

	hasBegun, mayHaveWritten, isConcurrent, wasReopened bool

	// A READ COMMITTED transaction exists only in the token until its first write or FOR UPDATE.
	isPending bool
}

type step struct {
	statement *statement
	body      []byte
	seen      *reply
}

func (t *transaction) isCommittedBy(s *statement) bool {
	return s.verb == "COMMIT" || s.verb == "RELEASE" && t.newest(s.savepoint) == 0
}

// newest returns -1 if there is no such savepoint.
func (t *transaction) newest(savepoint string) int {
	at := len(t.savepoints) - 1
	for at >= 0 && t.savepoints[at] != savepoint {
		at--
	}
	return at
}

// isOnLeader is false while the next request may open the transaction there.
func (t *transaction) isOnLeader() bool { return t.hasBegun && t.unsentBegin == nil && !t.isPending }

func (t *transaction) record(s *statement, body []byte, r *reply, replay bool) {
	t.hasBegun, t.unsentBegin = true, nil
	if t.isPending = r.tokenAfter != ""; t.isPending {
		t.replayStart, t.tokenAfter = r.token, r.tokenAfter
		return
	}
	t.canReplay = t.canReplay && replay
	t.mayHaveWritten = t.mayHaveWritten || !s.onlyReads() && !s.controlsTransaction()
	r.isConcurrent = t.isConcurrent
	t.history = append(t.history, step{s, body, r})
	if t.recordedBytes += len(body) + r.size; !t.canReplay || t.recordedBytes > recordedBytesMax {
		t.history, t.canReplay = nil, false
	} else {
		r.values.digest() // before the application closes the rows
	}
	if !t.bySavepoint || r.Code != "" {
		return
	}
	switch at := t.newest(s.savepoint); {
	case s.verb == "SAVEPOINT":
		t.savepoints = append(t.savepoints, s.savepoint)
	case s.verb == "RELEASE" && at >= 0:
		t.savepoints = t.savepoints[:at]
	case s.verb == "ROLLBACK TO" && at >= 0:
		t.savepoints = t.savepoints[:at+1]
	}
}

func isReplayed(cause string) bool { return oneOf(cause, "failover", "disconnect") }

func randomID() string {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		panic(err) // a repeated ID would make one write pass for another
	}
	return hex.EncodeToString(id[:])
}
