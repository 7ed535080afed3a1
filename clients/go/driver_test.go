package rqlitepp

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"math"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

const endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"

var background = context.Background()

// open returns a pool of one connection, and a database with an empty table t.
func open(t *testing.T) *sql.DB {
	url := os.Getenv("RQLITEPP_TEST_URL")
	if url == "" {
		t.Fatal("RQLITEPP_TEST_URL must name a disposable database that enforces foreign keys")
	}
	db, err := sql.Open("rqlitepp", url)
	check(t, err)
	t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(1)
	_, err = db.Exec(`DROP TABLE IF EXISTS t; CREATE TABLE t(id INTEGER PRIMARY KEY, v, at DATETIME, flag BOOLEAN,
		parent REFERENCES t DEFERRABLE INITIALLY DEFERRED)`)
	check(t, err)
	return db
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, db *sql.DB, expected any, query string, arguments ...any) {
	t.Helper()
	var value any
	check(t, db.QueryRow(query, arguments...).Scan(&value))
	if !reflect.DeepEqual(value, expected) {
		t.Fatalf("%s: %#v instead of %#v", query, value, expected)
	}
}

func TestValuesKeepTheirType(t *testing.T) {
	db := open(t)
	for _, value := range []any{nil, int64(math.MinInt64), int64(math.MaxInt64), 1.0, 1e22, 5e-324, math.Inf(-1), "",
		"x'41'", "ž\x00🦀<\u2028", []byte{}, []byte{0, 255}} {
		expect(t, db, value, "INSERT INTO t(v) VALUES(?) RETURNING v", value)
	}
	instant := time.Date(2026, 1, 2, 3, 4, 5, 123456789, time.UTC)
	expect(t, db, instant, "INSERT INTO t(at) VALUES(?); SELECT at FROM t WHERE at NOTNULL", instant)
	expect(t, db, true, "INSERT INTO t(flag) VALUES(?); SELECT flag FROM t WHERE flag", true)
	if _, err := db.Exec("SELECT ?", "\xff"); err == nil || !strings.Contains(err.Error(), "[]byte") {
		t.Fatal(err)
	}
}

func TestParseTimeCoversTheVariantsOfTimeTypes(t *testing.T) {
	db, parsing := open(t), openWith(t, "parse_time=all")
	instant := time.Date(2026, 1, 2, 3, 4, 5, 678_000_000, time.UTC)
	const text = "2026-01-02 03:04:05.678+00:00"
	for _, declared := range []string{"TIMESTAMPTZ", "timestamp(6)", "timestamptz (3)", "DATETIME(6)",
		"timestamp with time zone", "TIMESTAMP WITHOUT TIME ZONE"} {
		_, err := db.Exec("DROP TABLE t; CREATE TABLE t(at "+declared+"); INSERT INTO t VALUES(?), (?), (?), (?)",
			instant, "2026-01-02T03:04:05.678Z", "2026-01-02 05:04:05.678+02", instant.UnixMilli())
		check(t, err)
		expect(t, db, text, "SELECT at FROM t")
		for row := 1; row <= 4; row++ {
			var at time.Time
			if check(t, parsing.QueryRow("SELECT at FROM t WHERE rowid = ?", row).Scan(&at)); !at.Equal(instant) {
				t.Error(declared, row, at)
			}
		}
		for _, query := range []string{"SELECT at FROM t", "SELECT at FROM t LIMIT 0"} {
			rows, err := parsing.Query(query)
			check(t, err)
			columns, err := rows.ColumnTypes()
			check(t, closeRows(rows, err))
			if columns[0].ScanType() != timeType || columns[0].DatabaseTypeName() != upper(declared) {
				t.Error(query, declared, columns[0].ScanType(), columns[0].DatabaseTypeName())
			}
		}
	}
}

func TestParameters(t *testing.T) {
	db := open(t)
	expect(t, db, "bab", "SELECT $2 || $1 || $2", "a", "b")
	expect(t, db, "bac", "SELECT ?2 || ?1 || ?", "a", "b", "c")
	expect(t, db, "bab?", "SELECT :y || @x || :y || '?'", sql.Named("x", "a"), sql.Named("y", "b"))
	expect(t, db, "ab", "INSERT INTO t(v) VALUES(?); SELECT v || ? FROM t", "a", "b")
	for _, arguments := range [][]any{{1}, {1, 2, 3}} {
		if _, err := db.Exec("DELETE FROM t WHERE ?; SELECT ?", arguments...); err == nil {
			t.Fatal("accepted", arguments)
		}
	}
	expect(t, db, int64(1), "SELECT count(*) FROM t")
}

func TestAFailedCommitOrScriptLeavesNoTransactionInThePool(t *testing.T) {
	db := open(t)
	tx, err := db.Begin()
	check(t, err)
	_, err = tx.Exec("INSERT INTO t(parent) VALUES(99)")
	check(t, err)
	if err := tx.Commit(); !isNamed(err, "SQLITE_CONSTRAINT_FOREIGNKEY") {
		t.Fatal(err)
	}
	if _, err := db.Exec("BEGIN; INSERT INTO t(v) VALUES(1); DELETE FROM typo; COMMIT"); !isNamed(err, "SQLITE_ERROR") {
		t.Fatal(err)
	}
	expect(t, db, int64(0), "SELECT count(*) FROM t")
}

func TestThePoolDiscardsAConnectionWithATransaction(t *testing.T) {
	db := open(t)
	conn, err := db.Conn(background)
	check(t, err)
	_, err = conn.ExecContext(background, "BEGIN IMMEDIATE; INSERT INTO t(v) VALUES('abandoned')")
	check(t, err)
	check(t, conn.Close())
	_, err = db.Exec("INSERT INTO t(v) VALUES('next')")
	check(t, err)
	db.SetMaxIdleConns(0)
	expect(t, db, "next", "SELECT group_concat(v) FROM t")
}

func TestCommitEndsWithTheContextOfItsTransaction(t *testing.T) {
	db := open(t)
	opened, err := Driver{}.Open(os.Getenv("RQLITEPP_TEST_URL"))
	check(t, err)
	defer opened.Close()
	ctx, cancel := context.WithCancel(background)
	tx, err := opened.(*conn).BeginTx(ctx, driver.TxOptions{})
	check(t, err)
	check(t, opened.(*conn).run(ctx, "INSERT INTO t(v) VALUES(1)"))
	cancel()
	if err := tx.Commit(); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	expect(t, db, "2", "INSERT INTO t(v) VALUES(2); SELECT group_concat(v) FROM t")
}

func TestAByteOrderMarkIsWhiteSpace(t *testing.T) {
	db := open(t)
	_, err := db.Exec("\uFEFFBEGIN; INSERT INTO t(v) VALUES('\uFEFFa');\uFEFFCOMMIT;\uFEFF")
	check(t, err)
	expect(t, db, "\uFEFFa", "SELECT v FROM t")
}

func TestAReadOnlyTransactionCannotWrite(t *testing.T) {
	tx, err := open(t).BeginTx(background, &sql.TxOptions{ReadOnly: true})
	check(t, err)
	if _, err := tx.Exec("DELETE FROM t"); !isNamed(err, "SQLITE_READONLY") {
		t.Fatal(err)
	}
	check(t, tx.Rollback())
}

func TestAContextEndsItsStatementAndTransaction(t *testing.T) {
	db := open(t)
	tx, err := db.Begin()
	check(t, err)
	_, err = tx.Exec("INSERT INTO t(v) VALUES(1)")
	check(t, err)
	ctx, cancel := context.WithTimeout(background, 200*time.Millisecond)
	defer cancel()
	if _, err := tx.QueryContext(ctx, endless); !errors.Is(err, context.DeadlineExceeded) || IsRetryable(err) {
		t.Fatal(err)
	}
	if err := tx.Commit(); !isNamed(err, TransactionAborted) {
		t.Fatal(err)
	}
	expect(t, db, int64(1), "INSERT INTO t(v) VALUES(2); SELECT count(*) FROM t")
}

func TestRunTransactionRepeatsOnlyAfterARetryableError(t *testing.T) {
	db := open(t)
	planted := []error{aborted("failover", ""), newError("SQLITE_BUSY", ""), newError(OutcomeUnknown, ""), nil}
	function := func(tx *sql.Tx) (err error) {
		_, err = tx.Exec("INSERT INTO t(v) VALUES(?)", len(planted))
		check(t, err)
		err, planted = planted[0], planted[1:]
		return err
	}
	if err := RunTransaction(background, db, function); !isNamed(err, OutcomeUnknown) {
		t.Fatal(err)
	}
	check(t, RunTransaction(background, db, function))
	expect(t, db, "1", "SELECT group_concat(v) FROM t")
}
