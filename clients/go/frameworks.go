package rqlitepp

import "strings"

// A framework's SQLite dialect assumes serializable transactions, so it omits FOR UPDATE. In READ COMMITTED, that would
// lose updates without an error. Only the stack tells the driver which framework uses it.

const stockGORMAdvice = "GORM's SQLite dialect drops FOR UPDATE, which transaction_mode=read_committed depends on; " +
	"use rqlitegorm.Open from the module rqlitepp/rqlitegorm, or transaction_mode=immediate"

const gormOpen = "gorm.io/gorm.Open"

var gormCallers = callerSearch{matches: func(function string) bool {
	return function == gormOpen || strings.HasPrefix(function, "rqlitepp/rqlitegorm.")
}}

// noticeGORM recognizes the query with which a SQLite dialect initializes itself. The caller is gormOpen unless the
// dialect is ours.
func (p *pool) noticeGORM(query string) (caller string) {
	if strings.Contains(query, "sqlite_version") {
		caller = gormCallers.nearest()
	}
	if caller == gormOpen {
		p.hasStockGORM.Store(true)
	} else if caller != "" {
		p.hasOurGORM.Store(true)
	}
	return caller
}

var gormBegin = callerSearch{matches: func(function string) bool { return function == "gorm.io/gorm.(*DB).Begin" }}

// defaultMode depends on the caller, because other code can share the pool with our dialect.
func (c *conn) defaultMode() string {
	if c.edition == "2" && c.pool.hasOurGORM.Load() && !c.pool.hasStockGORM.Load() && gormBegin.nearest() != "" {
		return readCommitted
	}
	return "deferred"
}

var callersWithoutDialect = callerSearch{matches: func(function string) bool {
	return strings.HasPrefix(function, "xorm.io/") || strings.HasPrefix(function, "github.com/riverqueue/")
}}

// callerNeedsWriteLock reports whether the transaction is begun by such a framework for which we have no dialect.
func callerNeedsWriteLock() bool { return callersWithoutDialect.nearest() != "" }
