// Places orders through a framework while driver_go_workers_test.py kills the leader. usage: workers FRAMEWORK URL
//
// An order inserts its number into the table orders and decrements stock.remaining, in one transaction.
// openPool and placeOrder come from docs/develop/go.md.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"rqlitepp"
)

const workers, ordersPerPhase = 4, 10

var (
	ctx     = context.Background()
	instant = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
)

// A framework checks its own features in an empty database, and returns how a worker places an order.
var frameworks = map[string]func(*sql.DB) orderFunc{
	"manual": withManual, "river": withRiver, "xorm": withXorm, "migrate": withMigrate, "sqlx": withSqlx, "bun": withBun,
}

type orderFunc func(worker int, number int64) error

func main() {
	db := must(openPool(os.Args[2]))
	check(db.Ping())
	order := frameworks[os.Args[1]](db)
	createShop(db, 1_000_000)
	var placed atomic.Int64
	var isKilled atomic.Bool
	var started, finished sync.WaitGroup
	started.Add(workers)
	for worker := range workers {
		finished.Go(func() {
			for range ordersPerPhase {
				check(order(worker, placed.Add(1)))
			}
			started.Done()
			for !isKilled.Load() {
				check(order(worker, placed.Add(1)))
			}
			for range ordersPerPhase {
				check(order(worker, placed.Add(1)))
			}
		})
	}
	started.Wait()
	fmt.Println("working")
	must(fmt.Scanln(new(string)))
	isKilled.Store(true)
	finished.Wait()
	expect(integer(db, "SELECT foreign_keys + recursive_triggers FROM pragma_foreign_keys, pragma_recursive_triggers"), 2)
	fmt.Println(placed.Load())
}

func createShop(db *sql.DB, stock int) {
	must(db.Exec(`CREATE TABLE orders(number INTEGER); CREATE TABLE stock(remaining INTEGER CHECK (remaining >= 0));
		INSERT INTO stock VALUES(?)`, stock))
}

func withManual(db *sql.DB) orderFunc {
	createShop(db, 0)
	expect(placeOrder(ctx, db, 1), errSoldOut)
	expect(integer(db, "SELECT count(*) FROM orders"), 0)
	must(db.Exec("DROP TABLE orders; DROP TABLE stock"))
	return func(_ int, number int64) error { return placeOrder(ctx, db, number) }
}

// retrying is what the manual asks of a transaction that a framework begins.
func retrying(transaction func(number int64) error) orderFunc {
	return func(_ int, number int64) error {
		err := transaction(number)
		for retries := 0; retries < 3 && rqlitepp.IsRetryable(err); retries++ {
			err = transaction(number)
		}
		return err
	}
}

func integer(db *sql.DB, query string) (value int) {
	check(db.QueryRow(query).Scan(&value))
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func expect[T any](actual, expected T) {
	if !reflect.DeepEqual(actual, expected) {
		panic(fmt.Sprintf("%#v instead of %#v", actual, expected))
	}
}
