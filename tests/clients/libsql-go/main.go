// libsql-client-go: database/sql over HTTP and WebSocket. Its connections keep their streams.
package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	_ "github.com/tursodatabase/libsql-client-go/libsql"
)

const text = "žluťoučký 漢字 🦀 'quoted' \"twice\" \\ \n end"

func open(address, query string) *sql.DB {
	db, err := sql.Open("libsql", address+query)
	if err != nil {
		panic(err)
	}
	return db
}

func run(db interface {
	Exec(string, ...any) (sql.Result, error)
}, statements ...string) error {
	for _, statement := range statements {
		if _, err := db.Exec(statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

// The driver splits a script only over HTTP.
func script(address string, statements ...string) []string {
	if strings.HasPrefix(address, "ws:") {
		return statements
	}
	return []string{strings.Join(statements, "; ")}
}

func executeAndTypes(address string) error {
	db := open(address, "")
	defer db.Close()
	if err := run(db, "DROP TABLE IF EXISTS kinds", "CREATE TABLE kinds(i INTEGER, f REAL, t TEXT, b BLOB, n TEXT)"); err != nil {
		return err
	}
	blob := []byte{0, 255, 1}
	done, err := db.Exec("INSERT INTO kinds VALUES(?, ?, ?, ?, NULL)", int64(9223372036854775807), 0.1, text, blob)
	if err != nil {
		return err
	}
	if id, _ := done.LastInsertId(); id != 1 {
		return fmt.Errorf("last insert id %d", id)
	}
	var i int64
	var f float64
	var t string
	var b []byte
	var n sql.NullString
	if err := db.QueryRow("SELECT * FROM kinds WHERE t=:t", sql.Named("t", text)).Scan(&i, &f, &t, &b, &n); err != nil {
		return err
	}
	if i != 9223372036854775807 || f != 0.1 || t != text || !bytes.Equal(b, blob) || n.Valid {
		return fmt.Errorf("%v %v %v %v %v", i, f, t, b, n)
	}
	return nil
}

func transactions(address string) error {
	db := open(address, "")
	defer db.Close()
	if err := run(db, script(address, "DROP TABLE IF EXISTS tx", "CREATE TABLE tx(v)", "INSERT INTO tx VALUES(1)")...); err != nil {
		return err
	}
	for _, keep := range []bool{true, false} {
		tx, err := db.Begin()
		if err != nil {
			return err
		}
		var sum, outside int
		if err := tx.QueryRow("SELECT sum(v) FROM tx").Scan(&sum); err != nil {
			return err
		}
		if _, err := tx.Exec("INSERT INTO tx VALUES(?)", sum); err != nil {
			return err
		}
		if err := db.QueryRow("SELECT sum(v) FROM tx").Scan(&outside); err != nil || outside != sum {
			return fmt.Errorf("seen from outside: %d, %w", outside, err)
		}
		end := tx.Rollback
		if keep {
			end = tx.Commit
		}
		if err := end(); err != nil {
			return err
		}
	}
	var count int
	if err := db.QueryRow("SELECT count(*) FROM tx").Scan(&count); err != nil || count != 2 {
		return fmt.Errorf("%d rows, %w", count, err)
	}
	return nil
}

func failures(address string) error {
	db := open(address, "")
	defer db.Close()
	if err := run(db, "DROP TABLE IF EXISTS e", "CREATE TABLE e(v UNIQUE)", "INSERT INTO e VALUES(1)"); err != nil {
		return err
	}
	for statement, want := range map[string]string{
		"INSERT INTO e VALUES(1)": "UNIQUE constraint failed: e.v",
		"DELETE FROM nowhere":     "no such table: nowhere",
	} {
		if err := run(db, statement); err == nil || !strings.Contains(err.Error(), want) {
			return fmt.Errorf("%s: %w", want, err)
		}
	}
	return nil
}

// Workers increment one counter through transact, which is extracted from the manual. Their first attempts all write
// before any commits, which the write lock would not allow, so all but one of those must conflict.
func concurrentTransactions(address string) error {
	const workers, rounds = 4, 10
	ctx, db := context.Background(), open(address, "")
	defer db.Close()
	if err := run(db, "DROP TABLE IF EXISTS contended", "CREATE TABLE contended(n)", "INSERT INTO contended VALUES(0)"); err != nil {
		return err
	}
	var attempts atomic.Int32
	var written sync.WaitGroup
	written.Add(workers)
	increment := func(conn *sql.Conn) error {
		if attempts.Add(1) <= workers {
			defer written.Wait()
			defer written.Done()
		}
		var n int
		if err := conn.QueryRowContext(ctx, "SELECT n FROM contended").Scan(&n); err != nil {
			return err
		}
		_, err := conn.ExecContext(ctx, "UPDATE contended SET n = ?", n+1)
		return err
	}
	results := make(chan error, workers)
	for i := 0; i < workers; i++ {
		go func() {
			var err error
			for round := 0; round < rounds && err == nil; round++ {
				err = transact(ctx, db, increment)
			}
			results <- err
		}()
	}
	for i := 0; i < workers; i++ {
		if err := <-results; err != nil {
			return err
		}
	}
	var total int
	err := db.QueryRow("SELECT n FROM contended").Scan(&total)
	if err != nil || total != workers*rounds || attempts.Load() < workers*rounds+workers-1 {
		return fmt.Errorf("total %d after %d attempts, %w", total, attempts.Load(), err)
	}
	return nil
}

func auth(address string) error {
	token := base64.URLEncoding.EncodeToString([]byte("app:pw-app"))
	if err := run(open(address, "?authToken="+token), "DROP TABLE IF EXISTS gone", "CREATE TABLE gone(v)"); err != nil {
		return err
	}
	if run(open(address, ""), "DELETE FROM gone") == nil {
		return errors.New("without a token nothing is allowed")
	}
	return nil
}

func main() {
	code := 0
	report := func(name string, err error) {
		if err != nil {
			fmt.Printf("FAIL %s: %v\n", name, err)
			code = 1
			return
		}
		fmt.Println("ok   " + name)
	}
	schemes := []string{"http", "ws"}
	if os.Getenv("RQ_RECORDS") != "" {
		schemes = schemes[:1]
	}
	for place, variable := range map[string]string{"single": "RQ_SINGLE", "follower": "RQ_FOLLOWER"} {
		for _, scheme := range schemes {
			address, where := scheme+"://"+os.Getenv(variable), " over "+scheme+" at a "+place
			report("executeAndTypes"+where, executeAndTypes(address))
			report("transactions"+where, transactions(address))
			report("failures"+where, failures(address))
			if os.Getenv("RQ_RECORDS") == "" { // concurrent requests cannot be replayed in sequence
				report("concurrentTransactions"+where, concurrentTransactions(address))
			}
		}
	}
	for _, scheme := range schemes {
		report("auth over "+scheme, auth(scheme+"://"+os.Getenv("RQ_AUTH")))
	}
	os.Exit(code)
}
