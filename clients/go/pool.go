package rqlitepp

import "sync"

const transactionAdvice = "use db.Begin or a sql.Conn, or call db.SetMaxOpenConns(1) and add single_connection=on " +
	"to the URL"

// pool is what the connections of one sql.DB know about each other. Any goroutine may use it.
//
// It counts the transactions that the application has begun with SQL on the sql.DB, and that the driver has rolled
// back. A program that ignores the error takes them for open, so nothing that it sends may commit by itself until it
// has ended each of them.
type pool struct {
	mutex      sync.Mutex
	begins     int
	savepoint  string // the outermost one, if it has begun such a transaction
	savepoints int    // how many of that name are open
	single     *conn  // with single_connection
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
func (p *pool) lose(tx *transaction) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if tx == nil || !tx.bySavepoint {
		p.begins++
		return
	}
	for _, name := range tx.savepoints {
		p.openSavepoint(name)
	}
}

func (p *pool) openSavepoint(name string) {
	if p.begins == 0 && (p.savepoints == 0 || name == p.savepoint) {
		p.savepoint = name
		p.savepoints++
	}
}

// intercept takes a statement that is about to run outside of a transaction. It reports whether the statement belongs
// to a lost one instead, and then returns its result.
func (p *pool) intercept(s *statement, throughPool func() bool) (intercepted bool, err error) {
	if s.onlyReads() || s.verb == "BEGIN" {
		return false, nil
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.begins+p.savepoints == 0 || !throughPool() {
		return false, nil
	}
	switch {
	case s.verb == "SAVEPOINT":
		p.openSavepoint(s.savepoint)
	case s.verb == "RELEASE" && p.savepoints > 0 && s.savepoint == p.savepoint:
		p.savepoints--
	case oneOf(s.verb, "COMMIT", "ROLLBACK"):
		if p.savepoints = 0; p.begins > 0 {
			p.begins--
		}
	}
	if s.verb == "ROLLBACK" {
		return true, nil
	}
	return true, newError(nameMisuse, "the statement was not executed, because the pool has rolled back a transaction "+
		"that was begun with SQL, and accepts no writes until its ROLLBACK or COMMIT; "+transactionAdvice)
}
