package rqlitepp

import "reflect"

// result is that of one statement: its element of "results" together with that of "statements".
type result struct {
	Columns  []string
	Types    []string
	Error    string
	Code     string
	Effect   string
	Affected int64
	InsertID int64
}

// reply is the response to a statement, which a BEGIN may precede. It is the driver.Result of that statement.
type reply struct {
	result              // the last one
	values              *spool
	token, state, cause string
	tokenAfter          string // empty unless the transaction is pending
	replayContext       string // gives a replay the same times and random values
	wasLogged           bool
	size, count         int // of bytes and of results
	insertIDWasRead     bool
	isConcurrent        bool // its transaction is
	term, edition       uint64
}

func parseReply(body *content, requestNumber uint64) (*reply, error) {
	r, s := &reply{size: body.size, values: body.values}, &scanner{data: body.envelope}
	var results [2]result
	var echoed uint64 // Release 4 does not echo the number
	for more := s.first('{', '}'); more; more = s.next('}') {
		switch key := s.key(); string(key) {
		case "results":
			r.count = scanResults(s, &results)
		case "statements":
			scanResults(s, &results)
		case "request_number":
			echoed = s.unsigned()
		default:
			r.scanField(s, key)
		}
	}
	if !s.isComplete() || r.state == "" {
		return nil, lostError("the response is not from rqlite++")
	}
	if echoed != 0 && echoed != requestNumber {
		return nil, lostError("the response belongs to another request")
	}
	if r.count > 0 {
		r.result = results[r.count-1]
	}
	return r, nil
}

func (r *reply) scanField(s *scanner, key []byte) {
	switch string(key) {
	case "session":
		r.token = string(s.text())
	case "transaction":
		r.state = string(s.text())
	case "cause":
		r.cause = string(s.text())
	case "session_after":
		r.tokenAfter = string(s.text())
	case "replay_context":
		r.replayContext = string(s.text())
	case "raft_index":
		r.wasLogged = s.unsigned() > 0
	case "edition":
		r.edition = s.unsigned()
	case "term":
		r.term = s.unsigned()
	default:
		s.skip()
	}
}

// scanResults adds the fields of each element to its result, and returns how many results it has filled.
func scanResults(s *scanner, results *[2]result) (count int) {
	for more := s.first('[', ']'); more; more = s.next(']') {
		if count < len(results) {
			results[count].scan(s)
			count++
		} else {
			s.skip()
		}
	}
	return count
}

func (r *result) scan(s *scanner) {
	for more := s.first('{', '}'); more; more = s.next('}') {
		switch string(s.key()) {
		case "columns":
			r.Columns = s.texts()
		case "types":
			r.Types = s.texts()
		case "error":
			r.Error = string(s.text())
		case "code":
			r.Code = string(s.text())
		case "effect":
			r.Effect = string(s.text())
		case "rows_affected":
			r.Affected = s.signed()
		case "last_insert_id":
			r.InsertID = s.signed()
		default:
			s.skip()
		}
	}
}

func (r *reply) err() error {
	if r.Code == "" {
		return nil
	}
	return newError(r.Code, r.Error)
}

func (r *reply) causeOr(fallback string) string {
	if r.cause == "" {
		return fallback
	}
	return r.cause
}

// adopt reports whether the application could not tell the two apart. It then gets the new insert ID.
func (r *reply) adopt(replayed *reply, countsRows bool) bool {
	same := r.state == replayed.state && r.Code == replayed.Code && r.Error == replayed.Error &&
		reflect.DeepEqual(r.Columns, replayed.Columns) && r.values.digest() == replayed.values.digest() &&
		(!countsRows || r.Affected == replayed.Affected) && (!r.insertIDWasRead || r.InsertID == replayed.InsertID)
	if same {
		r.InsertID = replayed.InsertID
	}
	return same
}

// LastInsertId binds a replay of the transaction to produce the same ID.
func (r *reply) LastInsertId() (int64, error) {
	if r.InsertID == 0 && r.isConcurrent {
		return 0, newError(nameMisuse, "a concurrent transaction assigns rowids at COMMIT; use INSERT ... RETURNING")
	}
	r.insertIDWasRead = true
	return r.InsertID, nil
}

func (r *reply) RowsAffected() (int64, error) { return r.Affected, nil }
