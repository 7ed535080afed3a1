package rqlitepp_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"

	"rqlitepp"
)

// The URL of a disposable database, such as rqlite://localhost:4001.
var url = os.Getenv("RQLITEPP_TEST_URL")

func Example() {
	db, err := sql.Open("rqlitepp", url)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec("CREATE TABLE IF NOT EXISTS orders(id INTEGER PRIMARY KEY, item TEXT)"); err != nil {
		log.Fatal(err)
	}
	var item string
	err = db.QueryRow("INSERT INTO orders(item) VALUES(?) RETURNING item", "teapot").Scan(&item)
	fmt.Println(item, err)
	// Output: teapot <nil>
}

// The second transfer would overdraw the account, so both of its updates are rolled back.
func ExampleRunTransaction() {
	db, err := sql.Open("rqlitepp", url)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	_, err = db.Exec(`CREATE TABLE IF NOT EXISTS accounts(id INTEGER PRIMARY KEY, cents INTEGER CHECK (cents >= 0));
		REPLACE INTO accounts VALUES(1, 100), (2, 0)`)
	if err != nil {
		log.Fatal(err)
	}
	transfer := func(tx *sql.Tx) error {
		if _, err := tx.Exec("UPDATE accounts SET cents = cents + 70 WHERE id = 2"); err != nil {
			return err
		}
		_, err := tx.Exec("UPDATE accounts SET cents = cents - 70 WHERE id = 1")
		return err
	}
	fmt.Println(rqlitepp.RunTransaction(context.Background(), db, transfer))

	var failure *rqlitepp.Error
	if err := rqlitepp.RunTransaction(context.Background(), db, transfer); errors.As(err, &failure) {
		fmt.Println(failure.Name, "retryable:", rqlitepp.IsRetryable(err))
	}
	// Output:
	// <nil>
	// SQLITE_CONSTRAINT_CHECK retryable: false
}

func ExampleNewConnector() {
	connector, err := rqlitepp.NewConnector(url, "PRAGMA recursive_triggers=on")
	if err != nil {
		log.Fatal(err)
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	var enabled bool
	err = db.QueryRow("PRAGMA recursive_triggers").Scan(&enabled)
	fmt.Println(enabled, err)
	// Output: true <nil>
}
