package rqlitepp

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"os"
	"reflect"
	"testing"
	"time"
)

const orphan = "INSERT INTO t(parent) VALUES(404)"

// caller is a sql.DB, a sql.Conn or a sql.Tx.
type caller interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
}

func closeRows(rows *sql.Rows, err error) error {
	if err != nil {
		return err
	}
	return rows.Close()
}

func exec(c caller, query string) error {
	_, err := c.ExecContext(background, query)
	return err
}

func prepared(run func(*sql.Stmt) error) func(caller, string) error {
	return func(c caller, query string) error {
		statement, err := c.PrepareContext(background, query)
		if err != nil {
			return err
		}
		defer statement.Close()
		return run(statement)
	}
}

func execPrepared(statement *sql.Stmt) error {
	_, err := statement.Exec()
	return err
}

var methods = map[string]func(caller, string) error{
	"Exec":       exec,
	"Query":      func(c caller, query string) error { return closeRows(c.QueryContext(background, query)) },
	"Stmt.Exec":  prepared(execPrepared),
	"Stmt.Query": prepared(func(statement *sql.Stmt) error { return closeRows(statement.Query()) }),
}

// Each of these programs changes nothing on a SQLite connection.
var dryRuns = [][]string{
	{"BEGIN", "DELETE FROM t", "ROLLBACK"},
	{"BEGIN IMMEDIATE; DELETE FROM t", "INSERT INTO t(v) VALUES('lost')", "PRAGMA user_version=7", "ROLLBACK"},
	{"SAVEPOINT a", "DELETE FROM t", "ROLLBACK TO a", "RELEASE a"},
	{"SAVEPOINT a", "SAVEPOINT A", "SAVEPOINT b", "RELEASE b", "RELEASE a", "DELETE FROM t", "ROLLBACK"},
	{"BEGIN", "SAVEPOINT a; DELETE FROM t; RELEASE a", "RELEASE a; SELECT 1", "DELETE FROM t", "ROLLBACK"},
}

// eachDryRun also checks that the program has changed nothing, and that the pool then commits writes.
func eachDryRun(t *testing.T, options string, body func(*testing.T, *sql.DB, func(caller, string) error, []string)) {
	observer := open(t)
	for name, method := range methods {
		for _, program := range dryRuns {
			t.Run(name+" "+program[0], func(t *testing.T) {
				check(t, exec(observer, "DELETE FROM t; INSERT INTO t(v) VALUES('before')"))
				db := openWith(t, options)
				db.SetMaxOpenConns(1)
				body(t, db, method, program)
				check(t, exec(db, "INSERT INTO t(v) VALUES('after')"))
				expect(t, observer, "before,after", "SELECT group_concat(v) FROM t")
				expect(t, observer, int64(0), "PRAGMA user_version")
			})
		}
	}
}

func runProgram(t *testing.T, c caller, method func(caller, string) error, program []string) {
	for _, query := range program {
		if err := method(c, query); query == "RELEASE a; SELECT 1" {
			expectError(t, err, "no such savepoint")
		} else {
			check(t, err)
		}
	}
}

func TestBeginOnThePoolFailsAndLaterStatementsDoNotCommit(t *testing.T) {
	eachDryRun(t, "", func(t *testing.T, db *sql.DB, method func(caller, string) error, program []string) {
		for _, query := range program {
			expect(t, db, "before", "SELECT v FROM t")
			if err := method(db, query); query == "ROLLBACK" {
				check(t, err)
			} else {
				expectError(t, err, "db.Begin")
				expectError(t, err, "single_connection=on")
			}
		}
	})
}

func TestBeginWorksOnAConn(t *testing.T) {
	eachDryRun(t, "", func(t *testing.T, db *sql.DB, method func(caller, string) error, program []string) {
		conn, err := db.Conn(background)
		check(t, err)
		defer conn.Close()
		runProgram(t, conn, method, program)
	})
}

func TestBeginWorksOnASingleConnection(t *testing.T) {
	const options = "single_connection=on"
	eachDryRun(t, options, func(t *testing.T, db *sql.DB, method func(caller, string) error, program []string) {
		runProgram(t, db, method, program)
	})
}

func TestEachRefusedTransactionMustEndOnEveryConnection(t *testing.T) {
	db := open(t)
	begin, err := db.Prepare("BEGIN")
	check(t, err)
	insert, err := db.Prepare("INSERT INTO t(v) VALUES('prepared')")
	check(t, err)
	db.SetMaxIdleConns(0) // each call gets a new connection, which prepares the statement again
	expectError(t, execPrepared(begin), "db.Begin")
	expectError(t, closeRows(begin.Query()), "db.Begin")
	expectError(t, exec(db, "COMMIT"), "not executed")
	expectError(t, execPrepared(insert), "not executed")

	db.SetMaxIdleConns(1)
	check(t, RunTransaction(background, db, func(tx *sql.Tx) error { return execPrepared(tx.Stmt(insert)) }))
	check(t, exec(db, "BEGIN; INSERT INTO t(v) VALUES('script'); COMMIT"))
	expectError(t, execPrepared(insert), "not executed")
	check(t, exec(db, "ROLLBACK"))
	check(t, execPrepared(insert))
	expect(t, db, "prepared,script,prepared", "SELECT group_concat(v) FROM t")
}

func inGoroutine(db *sql.DB, query string) error {
	done := make(chan error)
	go func() { done <- exec(db, query) }()
	return <-done
}

// openWithClock also returns a function that moves the start of the pool's refusals by the time that it is given.
func openWithClock(t *testing.T, options string) (*sql.DB, func(time.Duration)) {
	c, err := NewConnector(os.Getenv("RQLITEPP_TEST_URL") + "?" + options)
	check(t, err)
	db, p := sql.OpenDB(c), &c.(*connector).pool
	t.Cleanup(func() { db.Close() })
	return db, func(shift time.Duration) { p.lostSince = p.lostSince.Add(shift) }
}

func TestARefusedBeginStopsOnlyItsOwnGoroutinePermanently(t *testing.T) {
	observer := open(t)
	db, shift := openWithClock(t, "")
	expectError(t, exec(db, "BEGIN"), "db.Begin")
	shift(time.Hour)
	expectError(t, inGoroutine(db, "INSERT INTO t(v) VALUES('worker')"), "not executed")
	shift(-time.Hour - sharedRefusalTime)
	for _, begin := range []string{"BEGIN", "SAVEPOINT a"} { // as from a handler that is called again and again
		expectError(t, inGoroutine(db, begin), "db.Begin")
		check(t, inGoroutine(db, "INSERT INTO t(v) VALUES('other')"))
		expectError(t, inGoroutine(db, "ROLLBACK"), "no transaction is active")
		expectError(t, exec(db, "DELETE FROM t"), "not executed")
	}
	check(t, exec(db, "ROLLBACK"))
	check(t, exec(db, "INSERT INTO t(v) VALUES('own')"))
	expect(t, observer, "other,other,own", "SELECT group_concat(v) FROM t")
}

func TestAnotherGoroutineCannotEndARefusedTransaction(t *testing.T) {
	db := open(t)
	expectError(t, exec(db, "BEGIN"), "db.Begin")
	_ = inGoroutine(db, "ROLLBACK") // its result depends on the time
	check(t, inGoroutine(db, "DELETE FROM t"))
	expectError(t, exec(db, "DELETE FROM t"), "not executed")
}

func TestALostSharedTransactionStopsAllGoroutines(t *testing.T) {
	open(t)
	db, shift := openWithClock(t, "single_connection=on")
	check(t, exec(db, "BEGIN"))
	db.SetMaxIdleConns(0)
	shift(-time.Hour)
	expectError(t, inGoroutine(db, "DELETE FROM t"), "not executed")
	check(t, inGoroutine(db, "ROLLBACK"))
	check(t, exec(db, "DELETE FROM t"))
}

func TestASetupAndATxMayBeginWithSQL(t *testing.T) {
	open(t)
	db := openWith(t, "", "BEGIN", "INSERT INTO t(v) VALUES('setup')", "COMMIT")
	check(t, exec(db, "INSERT INTO t(v) VALUES('pool')"))
	tx, err := db.Begin()
	check(t, err)
	for _, method := range methods {
		runProgram(t, tx, method, []string{"ROLLBACK", "BEGIN IMMEDIATE", "DELETE FROM t"})
	}
	check(t, tx.Rollback())
	expect(t, db, "setup,pool", "SELECT group_concat(v) FROM t")
}

// wrapper hides all optional interfaces of a connection.
type wrapper struct{ driver.Connector }

func (w wrapper) Connect(ctx context.Context) (driver.Conn, error) {
	connection, err := w.Connector.Connect(ctx)
	return struct{ driver.Conn }{connection}, err
}

func TestBeginFailsThroughAWrapper(t *testing.T) {
	connector, err := NewConnector(os.Getenv("RQLITEPP_TEST_URL"))
	check(t, err)
	db := sql.OpenDB(wrapper{connector})
	defer db.Close()
	expectError(t, exec(db, "BEGIN"), "db.Begin")
}

func TestASingleConnectionLosesNoWrite(t *testing.T) {
	observer, db := open(t), openWith(t, "single_connection=on")
	check(t, exec(db, "BEGIN; INSERT INTO t(v) VALUES('committed')"))
	_, err := db.Begin()
	expectError(t, err, "within a transaction")
	check(t, exec(db, "COMMIT"))

	conn, err := db.Conn(background)
	check(t, err)
	check(t, exec(conn, "BEGIN; INSERT INTO t(v) VALUES('abandoned')"))
	expectError(t, exec(db, "DELETE FROM t"), "SetMaxOpenConns(1)")
	check(t, conn.Close())
	check(t, exec(db, "INSERT INTO t(v) VALUES('next')"))

	check(t, exec(db, "BEGIN; INSERT INTO t(v) VALUES('closed')"))
	db.SetMaxIdleConns(0)
	expectError(t, exec(db, "DELETE FROM t"), "not executed")
	expectError(t, exec(db, "COMMIT"), "not executed")
	expect(t, observer, "committed,next", "SELECT group_concat(v) FROM t")
}

func TestAScriptDoesNotLeaveForeignKeysOff(t *testing.T) {
	open(t)
	for script, fails := range map[string]bool{
		"PRAGMA foreign_keys=OFF; BEGIN TRANSACTION; " + orphan + "; COMMIT;":    false,
		"pragma main.FOREIGN_KEYS(0); CREATE TABLE t(v); PRAGMA foreign_keys=ON": true,
		"PRAGMA foreign_keys=OFF; PRAGMA (":                                      true,
	} {
		for name, method := range methods {
			db := openWith(t, "")
			if err := method(db, "PRAGMA recursive_triggers=ON; "+script); (err != nil) != fails {
				t.Fatal(name, script, err)
			}
			expectError(t, RunTransaction(background, db, func(tx *sql.Tx) error { return exec(tx, orphan) }), "FOREIGN KEY")
			expect(t, db, int64(1), "PRAGMA recursive_triggers")
		}
	}
}

func TestAConnKeepsForeignKeysOffUntilItIsClosed(t *testing.T) {
	db := open(t)
	conn, err := db.Conn(background)
	check(t, err)
	check(t, exec(conn, "PRAGMA foreign_keys=OFF; SELECT 1"))
	check(t, exec(conn, orphan))
	check(t, conn.Close())
	expectError(t, exec(db, orphan), "FOREIGN KEY")
}

func TestForeignKeysStayAsTheApplicationSetsThem(t *testing.T) {
	db := open(t)
	for _, step := range []struct {
		script   string
		expected int64
	}{
		{"PRAGMA foreign_keys=OFF; PRAGMA recursive_triggers=ON", 0},
		{"PRAGMA foreign_keys=OFF; DELETE FROM t", 0},
		{"PRAGMA foreign_keys=ON; DELETE FROM t", 1},
		{"PRAGMA foreign_keys=OFF; DELETE FROM t", 1},
		{"PRAGMA foreign_keys=OFF", 0},
	} {
		check(t, exec(db, step.script))
		expect(t, db, step.expected, "PRAGMA foreign_keys")
	}
}

func TestTheScanTypeAnyGivesPlainValues(t *testing.T) {
	for options, expected := range map[string]string{"scan_type=any": "1", "scan_type=nullable": "{1 true}"} {
		rows, err := openWith(t, options).Query("SELECT 1")
		check(t, err)
		columns, err := rows.ColumnTypes()
		check(t, err)
		target := reflect.New(columns[0].ScanType())
		for rows.Next() {
			check(t, rows.Scan(target.Interface()))
		}
		if printed := fmt.Sprint(target.Elem()); printed != expected {
			t.Error(options, printed)
		}
	}
}
