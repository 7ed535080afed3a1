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

// isStockGORM recognizes the query with which a SQLite dialect other than ours initializes itself in gorm.Open.
func isStockGORM(query string) bool {
	return strings.Contains(query, "sqlite_version") && gormCallers.nearest() == gormOpen
}

var callersWithoutDialect = callerSearch{matches: func(function string) bool {
	return strings.HasPrefix(function, "xorm.io/") || strings.HasPrefix(function, "github.com/riverqueue/")
}}

// callerNeedsWriteLock reports whether the transaction is begun by such a framework for which we have no dialect.
func callerNeedsWriteLock() bool { return callersWithoutDialect.nearest() != "" }
