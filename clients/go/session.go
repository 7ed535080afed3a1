package rqlitepp

import (
	"context"
	"errors"
	"strings"
	"time"
)

const (
	cleanupTime = 2 * time.Second
	repeat      = "&repeat" // marks a resend or a replay
)

func repeatIf(inDoubt bool) string {
	if inDoubt {
		return repeat
	}
	return ""
}

// session is one SQL session over POST /db/session, with the retries and replays of docs/design/0028-drivers.md.
// One goroutine uses it at a time. Invariants:
//  1. A statement of a transaction is never sent twice with the same transaction ID, except COMMIT.
//  2. A transaction is replayed only if its earlier copy can no longer commit.
//  3. While aborted is set, no statement reaches the server.
type session struct {
	*cluster
	link    link
	token   string
	tx      *transaction
	aborted *Error
}

func (s *session) inTransaction() bool { return s.tx != nil || s.aborted != nil }

// check fails unless some node accepts the user and the database.
func (s *session) check(ctx context.Context) error {
	p := &patience{ctx: ctx, timeout: s.failoverTimeout}
	for {
		r, err := s.request(p, nil, "", "", "")
		if err == nil && s.token == "" {
			s.token = r.token // it binds even the first statement to this database
		}
		if !isLost(err) {
			return err
		}
		if err := p.wait(err.Error()); err != nil {
			return err
		}
	}
}

// run executes a statement of the driver's own.
func (s *session) run(ctx context.Context, sql string) error {
	_, err := s.execute(ctx, examine(sql, strings.Fields(sql)), []byte(`["`+sql+`"]`))
	return err
}

func (s *session) execute(ctx context.Context, statement *statement, body []byte) (*reply, error) {
	if s.aborted != nil {
		return s.executeAfterAbort(statement)
	}
	if s.tx == nil && oneOf(statement.verb, "BEGIN", "SAVEPOINT") {
		s.tx = &transaction{id: randomID(), tokenBefore: s.token, canReplay: true, bySavepoint: statement.verb != "BEGIN"}
		if statement.isPlain {
			s.tx.hasBegun, s.tx.unsentBegin = true, body
			return &reply{}, nil
		}
	}
	if s.statementTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.statementTimeout)
		defer cancel()
	}
	switch p := (&patience{ctx: ctx, timeout: s.failoverTimeout}); {
	case s.tx == nil:
		return s.autocommit(p, statement, body)
	case s.tx.unsentBegin != nil && (statement.verb == "BEGIN" || !statement.isPlain):
		return s.inside(p, statement, body)
	case s.tx.unsentBegin != nil:
		s.tx = nil
		return &reply{}, nil
	case statement.verb == "ROLLBACK":
		return s.rollBack(body)
	case s.tx.isCommittedBy(statement):
		return s.commit(p, body)
	default:
		return s.inside(p, statement, body)
	}
}

func (s *session) request(p *patience, body []byte, token, query, key string) (*reply, error) {
	target := s.prefix + "/db/session?exact&raft_index&timeout=24h&level=" + s.level + query
	if token != "" {
		target += "&session=" + token
	}
	content, err := s.send(p, &s.link, target, body, key)
	if err != nil {
		return nil, err
	}
	r, err := parseReply(content)
	if err == nil && r.Code == OutcomeUnknown {
		return nil, lostError(r.Error)
	}
	return r, err
}

func (s *session) accept(r *reply) (*reply, error) {
	s.token = r.token
	if r.state == "none" {
		s.tx = nil
	}
	return r, r.err()
}

func (s *session) autocommit(p *patience, statement *statement, body []byte) (*reply, error) {
	key, inDoubt := randomID(), false
	r, err := s.request(p, body, s.token, "", key)
	for isLost(err) {
		inDoubt = !statement.onlyReads()
		if err = p.wait(err.Error()); err == nil {
			r, err = s.request(p, body, s.token, repeatIf(inDoubt), key)
		}
	}
	if err == nil && inDoubt && !r.wasLogged { // only an error from the log is that of the earlier attempt, too
		err = r.err()
	}
	switch {
	case err != nil && inDoubt:
		return nil, unknownOutcome("the statement", err)
	case err != nil:
		return nil, err
	case r.Code == "RESPONSE_TOO_LARGE" && r.Effect == "none" && r.wasLogged:
		return s.inOwnTransaction(p, statement, body)
	}
	return s.accept(r)
}

// inOwnTransaction runs a write whose response is too large to be stored with its key.
func (s *session) inOwnTransaction(p *patience, statement *statement, body []byte) (r *reply, err error) {
	for {
		if err = s.run(p.ctx, "BEGIN IMMEDIATE"); err == nil {
			r, err = s.execute(p.ctx, statement, body)
		}
		if err == nil {
			err = s.run(p.ctx, "COMMIT")
		}
		if s.inTransaction() {
			_ = s.run(p.ctx, "ROLLBACK")
		}
		if !isNamed(err, TransactionAborted) || !IsRetryable(err) {
			return r, err
		}
		if err := p.wait(err.Error()); err != nil {
			return nil, err
		}
	}
}

func (s *session) inside(p *patience, statement *statement, body []byte) (*reply, error) {
	begin := s.tx.unsentBegin
	if begin != nil {
		body = []byte(string(begin[:len(begin)-1]) + "," + string(body[1:]))
	}
	for {
		query := ""
		if !s.tx.hasBegun || begin != nil {
			query = "&transaction_id=" + s.tx.id
		}
		r, err := s.request(p, body, s.token, query, "")
		switch {
		case isLost(err):
			err = s.replayAfter(p, "", err.Error())
		case err != nil && !gaveUp(err):
			if !s.tx.hasBegun {
				s.tx = nil
			}
			return nil, err
		case err != nil:
		case r.Code == TransactionAborted:
			err = s.replayAfter(p, r.causeOr("other"), r.Error)
		case begin != nil && r.count == 1:
			err = aborted("other", "the transaction could not begin: "+r.Error)
		case r.state == "aborted": // a concurrent transaction has conflicted
			s.abort(aborted(r.causeOr("conflict"), r.Error))
			return nil, newError(r.Code, r.Error)
		default:
			s.tx.record(statement, body, r, s.replay)
			if r.state == "none" && s.tx.mayHaveWritten { // its later statements must not commit without the earlier ones
				s.aborted = aborted("other", "the transaction was rolled back: "+r.Error)
			}
			return s.accept(r)
		}
		if err != nil {
			return nil, s.abort(err)
		}
	}
}

func (s *session) commit(p *patience, body []byte) (*reply, error) {
	tx, inDoubt := s.tx, false
	for {
		r, err := s.request(p, body, s.token, repeatIf(inDoubt), "")
		switch {
		case isLost(err):
			inDoubt, err = true, p.wait(err.Error())
		case err != nil && !inDoubt && !gaveUp(err):
			return nil, err
		case err != nil:
		case r.Code == "TRANSACTION_COMMITTED":
			r.Code = ""
			return s.accept(r)
		case r.Code == TransactionAborted && isReplayed(r.cause) && !tx.mayHaveWritten:
			s.tx, s.token = nil, tx.tokenBefore
			return &reply{}, nil
		case r.Code == TransactionAborted:
			inDoubt, err = false, s.replayAfter(p, r.causeOr("other"), r.Error)
		case inDoubt && r.state == "open": // the first COMMIT could arrive after the application has changed it
			var cause string
			if cause, err = s.discard(p, tx); err == nil {
				inDoubt, err = false, s.replayAfter(p, cause, r.Error)
			}
		default:
			return s.accept(r)
		}
		if err == nil {
			continue
		}
		failure := s.abort(err)
		if s.aborted = nil; !inDoubt {
			return nil, failure
		}
		if tx.mayHaveWritten {
			return nil, unknownOutcome("COMMIT", err)
		}
		return &reply{}, nil
	}
}

// rollBack succeeds even if no node hears of it, because no COMMIT was sent.
func (s *session) rollBack(body []byte) (*reply, error) {
	p, cancel := s.briefPatience()
	defer cancel()
	r, err := s.request(p, body, s.token, "", "")
	if err == nil {
		return s.accept(r)
	}
	s.abort(err)
	s.aborted = nil
	return &reply{}, nil
}

func (s *session) executeAfterAbort(statement *statement) (*reply, error) {
	failure := s.aborted
	if oneOf(statement.verb, "ROLLBACK", "COMMIT") {
		s.aborted = nil
	}
	if statement.verb == "ROLLBACK" {
		return &reply{}, nil
	}
	return nil, failure
}

// briefPatience is for a rollback, which must happen even if the application's context has ended.
func (s *session) briefPatience() (*patience, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTime)
	return &patience{ctx: ctx, timeout: s.failoverTimeout}, cancel
}

// abort ends the transaction, and returns the error for the application.
func (s *session) abort(why error) *Error {
	failure, _ := why.(*Error)
	if !isNamed(why, TransactionAborted) {
		failure = aborted("other", "the transaction was rolled back: "+why.Error())
		if failure.wrapped = errors.Unwrap(why); failure.wrapped != nil {
			failure.Cause = "canceled"
		} else if gaveUp(why) {
			failure.Cause = "unavailable"
		}
	}
	tx := s.tx
	s.tx, s.token = nil, tx.tokenBefore
	if tx.hasBegun {
		s.aborted = failure
	}
	p, cancel := s.briefPatience()
	defer cancel()
	_, _ = s.discard(p, tx) // the leader also ends it when another write waits
	return failure
}

// discard rolls the transaction back, even if its BEGIN has not arrived yet. It returns why it had ended.
func (s *session) discard(p *patience, tx *transaction) (cause string, err error) {
	for {
		r, err := s.request(p, nil, tx.tokenBefore, "&close&transaction_id="+tx.id, "")
		switch {
		case isLost(err):
			err = p.wait(err.Error())
		case err != nil:
		case oneOf(r.cause, "unavailable", "locked"):
			err = p.wait("there is no leader")
		default:
			return r.causeOr("disconnect"), nil
		}
		if err != nil {
			return "", err
		}
	}
}

// replayAfter opens the transaction again with all that it has done. The cause is empty if it may still be open.
func (s *session) replayAfter(p *patience, cause, why string) (err error) {
	tx := s.tx
attempts:
	for {
		if cause == "" {
			if cause, err = s.discard(p, tx); err != nil {
				return err
			}
		}
		switch {
		case !isReplayed(cause):
			return aborted(cause, "the transaction was aborted ("+cause+"): "+why)
		case !tx.canReplay:
			return aborted(cause, "the transaction was lost and cannot be replayed; retry it ("+why+")")
		}
		if err := p.wait(why); err != nil {
			return err
		}
		tx.id, s.token = randomID(), tx.tokenBefore
		query := "&transaction_id=" + tx.id
		for _, step := range tx.history {
			r, err := s.request(p, step.body, s.token, query+repeat, "")
			switch {
			case isLost(err):
				cause, why = "", err.Error()
				continue attempts
			case gaveUp(err):
				return err
			case err != nil:
				return aborted(cause, "the transaction was lost, and its replay failed: "+err.Error())
			case r.Code == TransactionAborted:
				cause, why = r.causeOr("other"), r.Error
				continue attempts
			case !step.seen.adopt(r, step.statement.changesRows()):
				return aborted(cause, "the transaction was lost, and its replay gave other results; retry it")
			}
			s.token, query = r.token, ""
		}
		return nil
	}
}
