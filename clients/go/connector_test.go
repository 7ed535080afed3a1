package rqlitepp

import (
	"crypto/x509"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"
)

func openWith(t *testing.T, options string, setup ...string) *sql.DB {
	connector, err := NewConnector(os.Getenv("RQLITEPP_TEST_URL")+"?"+options, setup...)
	check(t, err)
	db := sql.OpenDB(connector)
	t.Cleanup(func() { db.Close() })
	return db
}

func expectError(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Fatalf("%v instead of %q", err, words)
	}
}

func TestEachConnectionGetsTheSettings(t *testing.T) {
	open(t)
	db := openWith(t, "foreign_keys=off", "PRAGMA case_sensitive_like=on")
	db.SetMaxIdleConns(0)
	expect(t, db, int64(99), "INSERT INTO t(parent) VALUES(99) RETURNING parent")
	expect(t, db, int64(0), "SELECT 'a' LIKE 'A'")
	expect(t, openWith(t, "foreign_keys=ON"), int64(1), "PRAGMA foreign_keys")
	expectError(t, openWith(t, "", "PRAGMA (").Ping(), "syntax error")
	expectError(t, openWith(t, "", "BEGIN IMMEDIATE").Ping(), "transaction open")
	_, err := NewConnector("rqlite://h?foreign_keys=maybe")
	expectError(t, err, "foreign_keys must be on or off")
}

func TestAnErrorHasNoPartOfThePassword(t *testing.T) {
	for _, password := range []string{"12?secret", "12?secret=1&x", "a@b?secret", "12/a?secret", "1?ca=secret"} {
		_, err := NewConnector("rqlites://app:" + password + "@h")
		if expectError(t, err, "percent-encode"); strings.Contains(err.Error(), "secret") {
			t.Error(err)
		}
	}
}

func TestAWrongHostNameIsNotBlamedOnTheAuthority(t *testing.T) {
	advice := certificateAdvice(new(x509.Certificate).VerifyHostname("other"))
	if !strings.Contains(advice, "host name") || strings.Contains(advice, "option ca") {
		t.Fatal(advice)
	}
}

func TestPingInATransaction(t *testing.T) {
	conn, err := openWith(t, "foreign_keys=on&replay=off").Conn(background)
	check(t, err)
	defer conn.Close()
	for _, statement := range []string{"BEGIN", "SELECT 1", "COMMIT"} {
		_, err = conn.ExecContext(background, statement)
		check(t, err)
		check(t, conn.PingContext(background))
	}
}

func TestPingNeedsAQuorum(t *testing.T) {
	var follower, leader int
	if _, err := fmt.Sscan(os.Getenv("RQLITEPP_TEST_PIDS"), &follower, &leader); err != nil {
		t.Skip("RQLITEPP_TEST_PIDS must name the follower and the leader of two disposable nodes")
	}
	kill := func(pid int) {
		process, err := os.FindProcess(pid)
		check(t, err)
		check(t, process.Kill())
	}
	check(t, openWith(t, "").Ping())
	weak, local := openWith(t, "failover_timeout=0&level=weak"), openWith(t, "failover_timeout=2&level=none")
	kill(follower)
	expectError(t, weak.Ping(), "unavailable")
	check(t, local.Ping())
	kill(leader)
	expectError(t, local.Ping(), "unavailable")
}
