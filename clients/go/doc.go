// Package rqlitepp is a database/sql driver for rqlite++ that continues when a node fails.
//
// # Connecting
//
// List every voter in the URL, and share one [database/sql.DB] between all goroutines:
//
//	url := "rqlites://USER:SECRET@db1,db2,db3/DATABASE?ca=ca.pem&transaction_mode=read_committed"
//	db, err := sql.Open("rqlitepp", url)
//
// Statements are in SQLite's dialect. Parameters are ?, ?1, $1, or :name with [database/sql.Named].
//
// # Transactions
//
// With that URL, transactions wait for each other. As in PostgreSQL, read a value with FOR UPDATE if you will write
// something that depends on it. [RunTransaction] needs no such clause, because it takes the write lock first. GORM
// needs the dialect in the module rqlitepp/rqlitegorm.
//
// # Failures
//
// When a node fails, nothing is lost or applied twice. A statement outside of a transaction succeeds. An open
// transaction is replayed on another node, or fails with an error for which [IsRetryable] is true. After an [Error]
// with the name [OutcomeUnknown], check the data before you repeat the write.
//
// The manual is docs/develop/go.md in the repository.
package rqlitepp
