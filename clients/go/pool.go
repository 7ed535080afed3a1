package rqlitepp

import (
	"sync"
	"sync/atomic"
	"time"
)

const transactionAdvice = "use db.Begin or a sql.Conn, or call db.SetMaxOpenConns(1) and add single_connection=on " +
	"to the URL"

// sharedRefusalTime is for a program that passes a refused transaction's statements to other goroutines.
const sharedRefusalTime = 5 * time.Second

// pool is what the connections of one sql.DB know about each other. Any goroutine may use it.
//
// It counts the transactions that the application has begun with SQL on the sql.DB, and that the driver has rolled
// back. A goroutine that ignores the error takes them for open, so nothing that it sends may commit by itself until it
// has ended each of them. The other goroutines are refused only briefly, because a goroutine that heeds the error never
// ends its transaction. With single_connection, they all share the transaction, so their refusal does not expire.
type pool struct {
	mutex       sync.Mutex
	lost        lostTransactions
	lostSince   time.Time
	byGoroutine map[string]*lostTransactions // none is empty
	single      *conn                        // with single_connection

	keysTurnedOn atomic.Int64 // how often the application has sent PRAGMA foreign_keys=ON

	hasOurGORM, hasStockGORM atomic.Bool // which dialects have been opened on it
}

// add registers the only connection. The statements of a second one would run outside of its transaction.
func (p *pool) add(c *conn) error {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.single != nil {
		return newError(nameMisuse, "cannot open a second connection with single_connection=on; "+
			"call db.SetMaxOpenConns(1)")
	}
	p.single = c
	return nil
}

func (p *pool) remove(c *conn) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.single == c {
		p.single = nil
	}
}

// lose is called before the rollback of a transaction that the application may continue. It is nil after an abort.
func (p *pool) lose(tx *transaction, isShared bool) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if !p.lost.areOpen() {
		p.lostSince = time.Now()
	}
	if p.lost.add(tx); isShared {
		return
	}
	if p.byGoroutine == nil {
		p.byGoroutine = map[string]*lostTransactions{}
	}
	id := goroutineID()
	if p.byGoroutine[id] == nil {
		p.byGoroutine[id] = &lostTransactions{}
	}
	p.byGoroutine[id].add(tx)
}

// intercept takes a statement that is about to run outside of a transaction. It reports whether the statement belongs
// to a lost one instead, and then returns its result.
func (p *pool) intercept(s *statement, throughPool func() bool, isShared bool) (intercepted bool, err error) {
	if s.onlyReads() || s.verb == "BEGIN" {
		return false, nil
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if !p.lost.areOpen() && len(p.byGoroutine) == 0 || !throughPool() {
		return false, nil
	}
	id := goroutineID()
	own := p.byGoroutine[id]
	if own == nil && !(p.lost.areOpen() && (isShared || time.Since(p.lostSince) < sharedRefusalTime)) {
		return false, nil
	}
	if p.lost.areOpen() {
		p.lost.follow(s)
	}
	if own != nil {
		if own.follow(s); !own.areOpen() {
			delete(p.byGoroutine, id)
		}
	}
	if s.verb == "ROLLBACK" {
		return true, nil
	}
	return true, newError(nameMisuse, "the statement was not executed, because it may belong to a transaction that was "+
		"begun with SQL, which the pool has rolled back; end that with ROLLBACK, and "+transactionAdvice)
}

// lostTransactions follows the statements that would have nested and ended them.
type lostTransactions struct {
	begins     int
	savepoint  string // the outermost one, if it has begun such a transaction
	savepoints int    // how many of that name are open
}

func (l *lostTransactions) areOpen() bool { return l.begins+l.savepoints > 0 }

func (l *lostTransactions) add(tx *transaction) {
	if tx == nil || !tx.bySavepoint {
		l.begins++
		return
	}
	for _, name := range tx.savepoints {
		l.openSavepoint(name)
	}
}

func (l *lostTransactions) openSavepoint(name string) {
	if l.begins == 0 && (l.savepoints == 0 || name == l.savepoint) {
		l.savepoint = name
		l.savepoints++
	}
}

func (l *lostTransactions) follow(s *statement) {
	switch {
	case s.verb == "SAVEPOINT":
		l.openSavepoint(s.savepoint)
	case s.verb == "RELEASE" && l.savepoints > 0 && s.savepoint == l.savepoint:
		l.savepoints--
	case oneOf(s.verb, "COMMIT", "ROLLBACK"):
		if l.savepoints = 0; l.begins > 0 {
			l.begins--
		}
	}
}
