package rqlitepp

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"
)

const (
	cleanupTime = 2 * time.Second
	repeat      = "&repeat" // marks a resend or a replay

	// The server can check a write for at least five minutes after it has issued the token.
	tokenRenewalTime, recordTime = time.Minute, 4 * time.Minute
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
//  4. A write whose outcome was reported as unknown cannot take effect after a later one.
//  5. A pending transaction has no history and has not written, so it can end without a request.
type session struct {
	*cluster
	link    link
	level   string // that of the URL, except during Ping
	token   string
	tx      *transaction
	aborted *Error

	tokenIssued   time.Time
	term          uint64 // of the latest response
	requestNumber uint64
	unsettled     func(*patience) error // keeps a write with an unknown outcome from arriving later; may be nil
}

func (s *session) inTransaction() bool { return s.tx != nil || s.aborted != nil }

// newSession begins with a random number, so that its requests also differ from those of other sessions.
func newSession(c *cluster) *session {
	first, _ := strconv.ParseUint(randomID()[:12], 16, 64)
	return &session{cluster: c, level: c.level + c.lease, requestNumber: first}
}

// check fails unless some node accepts the user, the database and the edition.
func (s *session) check(ctx context.Context) error {
	return s.renewToken(&patience{ctx: ctx, timeout: s.failoverTimeout})
}

// Ping fails unless a quorum confirms a read. With level=none, which is for reading without a quorum, one node is
// enough. It sends no token, so it is not part of an open transaction.
func (s *session) Ping(ctx context.Context) error {
	if s.level != "none" {
		s.level = "linearizable"
		defer func() { s.level = s.settings.level + s.lease }()
	}
	ctx, cancel := s.withStatementTimeout(ctx)
	defer cancel()
	p := &patience{ctx: ctx, timeout: s.failoverTimeout}
	for {
		r, err := s.request(p, []byte(`["SELECT 1"]`), "", "", "")
		if err == nil {
			return r.err()
		}
		if !isLost(err) {
			return err
		}
		if err := p.wait(err.Error()); err != nil {
			return err
		}
	}
}

func (s *session) withStatementTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.statementTimeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, s.statementTimeout)
}

func (s *session) renewToken(p *patience) error {
	token := s.token
	if s.tx != nil {
		token = "" // it keeps its own
	}
	for {
		r, err := s.request(p, nil, token, "", "")
		if err == nil && s.tx == nil {
			_, err = s.accept(r)
		}
		if err == nil && s.edition == "2" && r.edition != 2 { // Release 6 ignores the parameter
			return newError(nameUnavailable, "the server is too old for edition=2; upgrade every node, or remove the option")
		}
		if !isLost(err) {
			return err
		}
		if err := p.wait(err.Error()); err != nil {
			return err
		}
	}
}

func (s *session) newIdentity() string {
	return "&transaction_id=" + randomID() + "&transaction_term=" + strconv.FormatUint(s.term, 10)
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
	if s.tx == nil || !s.tx.isOnLeader() {
		s.link.pinned = false
	}
	ctx, cancel := s.withStatementTimeout(ctx)
	defer cancel()
	p := &patience{ctx: ctx, timeout: s.failoverTimeout}
	if !statement.onlyReads() || oneOf(s.settings.level, "linearizable", "strong") {
		if err := s.settle(p); err != nil {
			return nil, err
		}
	}
	if s.tx == nil && oneOf(statement.verb, "BEGIN", "SAVEPOINT") {
		s.tx = &transaction{replayStart: s.token, tokenAfter: s.token, canReplay: true,
			bySavepoint: statement.verb != "BEGIN"}
	}
	if s.tx != nil && statement.isConcurrent {
		s.tx.isConcurrent = true
	}
	switch {
	case s.tx == nil:
		return s.autocommit(p, statement, body)
	case statement.isPlain && !s.tx.hasBegun:
		s.tx.hasBegun, s.tx.unsentBegin = true, body
		return &reply{}, nil
	case s.tx.hasBegun && !s.tx.isOnLeader():
		if statement.verb == "BEGIN" || !statement.isPlain {
			return s.inside(p, statement, body)
		}
		s.tx, s.token = nil, s.tx.tokenAfter
		return &reply{}, nil
	case statement.verb == "ROLLBACK":
		return s.rollBack(ctx, body)
	case s.tx.isCommittedBy(statement):
		return s.commit(p, body)
	default:
		return s.inside(p, statement, body)
	}
}

func (s *session) request(p *patience, body []byte, token, query, key string) (*reply, error) {
	if s.edition != "" {
		query += "&edition=" + s.edition
	}
	for {
		r, err := s.requestInAnyEdition(p, body, token, query, key)
		if err != errUnclaimed || s.tx == nil { // the leader runs each step of a transaction only once
			return r, err
		}
		if err := p.wait(err.Error()); err != nil {
			return nil, err
		}
	}
}

// requestInAnyEdition is for ending a transaction, and for learning how it has ended.
func (s *session) requestInAnyEdition(p *patience, body []byte, token, query, key string) (*reply, error) {
	s.requestNumber++
	tokenName := "&session="
	if token == "" {
		tokenName = ""
	}
	target := s.prefix + "/db/session?exact&raft_index&timeout=24h&level=" + s.level + query +
		"&request_number=" + strconv.FormatUint(s.requestNumber, 10) + tokenName + token
	content, err := s.send(p, &s.link, target, body, key)
	if isStale(err) {
		s.leave(p.node, &s.link)
	}
	if err != nil {
		return nil, err
	}
	r, err := parseReply(content, s.requestNumber)
	if err != nil {
		content.values.close()
		s.link.close()
		return nil, err
	}
	s.observe(p.node, r.term)
	s.link.pinned = s.tx != nil && s.link.node != ""
	if s.term = r.term; r.Code == OutcomeUnknown || r.cause == "unavailable" {
		s.leave(p.node, &s.link)
	}
	if r.Code == OutcomeUnknown {
		return nil, lostError(r.Error)
	}
	return r, nil
}

func (s *session) accept(r *reply) (*reply, error) {
	s.token = r.token
	if r.state == "none" {
		s.tx, s.tokenIssued = nil, time.Now()
	}
	return r, r.err()
}

func (s *session) autocommit(p *patience, statement *statement, body []byte) (r *reply, err error) {
	key, inDoubt, begun := randomID(), false, time.Now()
	needsToken := !statement.onlyReads() && begun.Sub(s.tokenIssued) > tokenRenewalTime
	for err == nil {
		if needsToken {
			if err = s.renewToken(p); err != nil {
				break
			}
		}
		r, err = s.request(p, body, s.token, repeatIf(inDoubt), key)
		inDoubt = inDoubt || isLost(err) && !statement.onlyReads() || isStale(err) && time.Since(begun) > recordTime
		wasRenewed := needsToken
		if needsToken = isStale(err) && !inDoubt; !needsToken && !isLost(err) {
			break
		}
		if needsToken && !wasRenewed { // nothing has failed yet
			err = nil
		} else {
			err = p.wait(err.Error())
		}
	}
	if err == nil && inDoubt && !r.wasLogged { // only an error from the log is that of the earlier attempt, too
		err = r.err()
	}
	switch {
	case err != nil && (inDoubt || p.endedInDoubt() && !statement.onlyReads()):
		s.unsettled = func(p *patience) error { // any other request with its key excludes it
			s.requestNumber++
			target := s.prefix + "/db/execute?timeout=1s&repeat&request_number=" + strconv.FormatUint(s.requestNumber, 10)
			_, err := s.send(p, &s.link, target, []byte(`["SELECT 1"]`), key)
			return err
		}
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
	if !s.tx.isOnLeader() { // an earlier statement may have used the ID in a wait for the lock
		s.tx.identity = s.newIdentity()
	}
	for {
		query := s.replayable()
		if !s.tx.isOnLeader() {
			query += s.tx.identity
		}
		r, err := s.request(p, body, s.token, query, "")
		switch {
		case isLost(err):
			err = s.replayAfter(p, "", err.Error())
		case err != nil && !gaveUp(err) && !isFinal(err):
			if p.endedInDoubt() {
				s.abort(p.ctx, err)
			} else if !s.tx.hasBegun {
				s.tx = nil
			}
			return nil, err
		case err != nil:
		case r.Code == TransactionAborted:
			err = s.replayAfter(p, r.causeOr("other"), r.Error)
		case begin != nil && r.count == 1:
			err = aborted("other", "the transaction could not begin: "+r.Error+beginAdvice(r))
		case r.state == "aborted": // a concurrent transaction has conflicted
			s.abort(p.ctx, aborted(r.causeOr("conflict"), r.Error))
			return nil, newError(r.Code, r.Error)
		default:
			s.tx.record(statement, body, r, s.replay)
			if r.state == "none" && s.tx.mayHaveWritten { // its later statements must not commit without the earlier ones
				s.aborted = aborted("other", "the transaction was rolled back: "+r.Error)
			}
			return s.accept(r)
		}
		if err != nil {
			return nil, s.abort(p.ctx, err)
		}
	}
}

func (s *session) replayable() string {
	if s.replay {
		return "&replayable"
	}
	return ""
}

// beginAdvice explains the failure of a well-formed BEGIN.
func beginAdvice(r *reply) string {
	if r.Code == "SQLITE_ERROR" {
		return "; READ COMMITTED needs Release 6 on every node, so upgrade them or use transaction_mode=immediate"
	}
	return ""
}

func (s *session) commit(p *patience, body []byte) (*reply, error) {
	tx, inDoubt := s.tx, false
	for {
		r, err := s.requestInAnyEdition(p, body, s.token, repeatIf(inDoubt), "")
		switch {
		case isLost(err):
			inDoubt, err = true, p.wait(err.Error())
		case err != nil && p.endedInDoubt():
			inDoubt = true
		case err != nil && !inDoubt && !gaveUp(err):
			return nil, err
		case err != nil:
		case r.Code == "TRANSACTION_COMMITTED":
			r.Code = ""
			return s.accept(r)
		case r.Code == TransactionAborted && isReplayed(r.cause) && !tx.mayHaveWritten:
			s.tx, s.token = nil, tx.tokenAfter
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
		failure := s.abort(p.ctx, err)
		if s.aborted = nil; !inDoubt {
			return nil, failure
		}
		if tx.mayHaveWritten {
			s.unsettled = func(p *patience) error {
				_, err := s.discard(p, tx)
				return err
			}
			return nil, unknownOutcome("COMMIT", err)
		}
		return &reply{}, nil
	}
}

// rollBack succeeds even if no node hears of it, because no COMMIT was sent.
func (s *session) rollBack(ctx context.Context, body []byte) (*reply, error) {
	p, cancel := s.briefPatience(ctx)
	defer cancel()
	r, err := s.requestInAnyEdition(p, body, s.token, "", "")
	if err == nil && r.cause != "unavailable" {
		return s.accept(r)
	}
	s.abort(ctx, aborted("unavailable", "")) // another node may still reach the leader, and release the lock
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

// briefPatience is for a rollback.
func (s *session) briefPatience(ctx context.Context) (*patience, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, cleanupTime)
	return &patience{ctx: ctx, timeout: s.failoverTimeout}, cancel
}

// abort ends the transaction, and returns the error for the application. If the context ends first, the rollback
// continues in the background.
func (s *session) abort(ctx context.Context, why error) *Error {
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
	s.tx, s.token = nil, tx.tokenAfter
	if tx.hasBegun {
		s.aborted = failure
	}
	if s.tryToDiscard(ctx, tx) != nil && ctx.Err() != nil {
		go func(other *session) {
			defer other.link.close()
			_ = other.tryToDiscard(context.Background(), tx)
		}(newSession(s.cluster))
	}
	if isFinal(why) {
		return why.(*Error)
	}
	return failure
}

// tryToDiscard may fail, because the leader also ends the transaction when another write waits.
func (s *session) tryToDiscard(ctx context.Context, tx *transaction) error {
	p, cancel := s.briefPatience(ctx)
	defer cancel()
	_, err := s.discard(p, tx)
	return err
}

// settle returns when a write with an unknown outcome has taken effect, or never will.
func (s *session) settle(p *patience) error {
	for s.unsettled != nil {
		switch err := s.unsettled(p); {
		case gaveUp(err) || p.endedInDoubt():
			return err
		case !isLost(err): // after an error, the write has used its key or would be refused as well
			s.unsettled = nil
		default:
			if err := p.wait(err.Error()); err != nil {
				return err
			}
		}
	}
	return nil
}

// discard rolls the transaction back, even if its BEGIN has not arrived yet. It returns why it had ended.
func (s *session) discard(p *patience, tx *transaction) (cause string, err error) {
	for {
		r, err := s.requestInAnyEdition(p, nil, tx.tokenAfter, "&close"+tx.identity, "")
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
		if len(tx.history) > 0 || tx.wasReopened { // an idle session's first ID can have an old term
			if err := p.wait(why); err != nil {
				return err
			}
		}
		tx.wasReopened, tx.identity, s.token = true, s.newIdentity(), tx.replayStart
		query := tx.identity
		for _, step := range tx.history {
			if step.seen.replayContext != "" {
				query += "&replay_context=" + step.seen.replayContext
			}
			r, err := s.request(p, step.body, s.token, query+s.replayable()+repeat, "")
			if err == nil {
				r.values.digest() // nothing else of the rows is compared
				r.values.close()
			}
			switch {
			case isLost(err):
				cause, why = "", err.Error()
				continue attempts
			case gaveUp(err) || isFinal(err):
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
