package rqlitepp

import (
	"database/sql"
	"testing"
)

const (
	keysOff = "PRAGMA foreign_keys=OFF"
	keysOn  = "PRAGMA foreign_keys=ON"
	prepare = keysOff + "; CREATE TABLE copy(id INTEGER PRIMARY KEY, name UNIQUE); INSERT INTO copy SELECT * FROM users"
	swap    = "DROP TABLE users; ALTER TABLE copy RENAME TO users"
	refusal = "foreign_keys_after_script"
)

var statementsWithActions = []string{
	"DROP TABLE users",
	"/* reload */ DELETE FROM users",
	"WITH n AS (SELECT 1) DELETE FROM users WHERE id IN n RETURNING id",
	"REPLACE INTO users VALUES(1, 'b')",
	"UPDATE users SET id = 2",
	"INSERT INTO users VALUES(2, 'a') ON CONFLICT(name) DO UPDATE SET id = 2",
	"INSERT INTO purges VALUES(1)",
}

// withOrders returns a pool of one connection, and a function that checks how many orders still have their user.
func withOrders(t *testing.T, options string) (*sql.DB, func(int64)) {
	observer := openWith(t, "foreign_keys=off")
	const drop = `DROP TABLE IF EXISTS orders; DROP TABLE IF EXISTS users; DROP TABLE IF EXISTS copy;
		DROP TABLE IF EXISTS purges;`
	t.Cleanup(func() { check(t, exec(observer, drop)) })
	check(t, exec(observer, "BEGIN; "+drop+`CREATE TABLE users(id INTEGER PRIMARY KEY, name UNIQUE);
		CREATE TABLE orders(id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE ON UPDATE SET NULL,
			previous REFERENCES orders ON DELETE RESTRICT);
		CREATE TABLE purges(v); CREATE TRIGGER purge AFTER INSERT ON purges BEGIN DELETE FROM users; END;
		INSERT INTO users VALUES(1, 'a'); INSERT INTO orders(user) VALUES(1), (1); COMMIT`))
	db := openWith(t, "foreign_keys=on&"+options)
	db.SetMaxOpenConns(1)
	return db, func(count int64) {
		t.Helper()
		expect(t, observer, count, "SELECT count(*) FROM orders WHERE user = 1")
	}
}

func TestNoActionRunsAfterACallHasLeftForeignKeysOff(t *testing.T) {
	for name, leave := range map[string]func(*testing.T, *sql.DB){
		"script": func(t *testing.T, db *sql.DB) { check(t, exec(db, prepare)) },
		"failed script": func(t *testing.T, db *sql.DB) {
			expectError(t, exec(db, "pragma main.'FOREIGN_KEYS'(no); BEGIN; SELECT typo; COMMIT; "+keysOn), "typo")
		},
	} {
		for _, mode := range []string{"deferred", readCommitted} {
			t.Run(name+" "+mode, func(t *testing.T) {
				db, expectOrders := withOrders(t, "transaction_mode="+mode)
				leave(t, db)
				for _, query := range statementsWithActions {
					expectError(t, exec(db, query), refusal)
					tx, err := db.Begin()
					check(t, err)
					expectError(t, methods["Stmt.Query"](tx, query), refusal)
					check(t, tx.Commit())
				}
				expectError(t, exec(db, "BEGIN; "+keysOff+"; DELETE FROM users; COMMIT"), refusal)
				expectError(t, exec(db, "INSERT INTO orders(user) VALUES(404)"), "FOREIGN KEY")
				_, err := db.Exec("UPDATE users SET name = ?; INSERT INTO orders(id) VALUES(?); "+
					"DELETE FROM orders WHERE id = 9", "b", 9)
				check(t, err)
				expectOrders(2)
				check(t, exec(db, keysOn))
				check(t, exec(db, "DELETE FROM users"))
				expectOrders(0)
			})
		}
	}
}

func TestAMigrationInSeveralCalls(t *testing.T) {
	for _, migration := range []struct {
		options string
		calls   []string
	}{
		{"", []string{prepare, swap + "; " + keysOn}},
		{"", []string{prepare, "UPDATE copy SET name = 'b'", swap + "; " + keysOn}},
		{"", []string{prepare, keysOff + "; " + swap, keysOn}},
		{"", []string{prepare, keysOff + "; BEGIN; " + swap + "; " + keysOn + "; COMMIT"}},
		{"", []string{keysOff, prepare, swap, keysOn}},
		{"foreign_keys_after_script=keep", []string{prepare, swap, keysOn}},
	} {
		db, expectOrders := withOrders(t, migration.options)
		check(t, exec(db, "DROP TRIGGER purge")) // RENAME would fail while its table is missing
		runProgram(t, db, exec, migration.calls)
		expectOrders(2)
		check(t, exec(db, "DELETE FROM users"))
		expectOrders(0)
	}
}

func TestOtherConnectionsRunActions(t *testing.T) {
	for _, c := range [][2]string{{"guard", keysOff}, {"guard", prepare}, {"keep", prepare}} {
		db, expectOrders := withOrders(t, "foreign_keys_after_script="+c[0])
		db.SetMaxIdleConns(0)
		runProgram(t, db, exec, []string{c[1], "DELETE FROM users"})
		expectOrders(0)
	}
}

func TestRestoreRunsActionsAfterAScript(t *testing.T) {
	db, expectOrders := withOrders(t, "foreign_keys_after_script=restore")
	runProgram(t, db, exec, []string{prepare, "DELETE FROM users"})
	expectOrders(0)
}

func TestAnyConnectionCanAllowTheActions(t *testing.T) {
	db, expectOrders := withOrders(t, "")
	db.SetMaxOpenConns(2)
	check(t, exec(db, prepare))
	guarded, err := db.Conn(background)
	check(t, err)
	defer guarded.Close()
	check(t, db.Ping()) // opens a connection, whose own setup does not count
	expectError(t, exec(guarded, "DELETE FROM users"), refusal)
	check(t, exec(db, keysOn))
	check(t, exec(guarded, "DELETE FROM users"))
	expectOrders(0)
}
