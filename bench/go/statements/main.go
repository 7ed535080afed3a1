// statements OUR_URL POSTGRESQL_URL runs the works of bench/statements.py, which describes its input and output. Both
// our driver and pgx are used through database/sql.
package main

import (
	"bufio"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"syscall"
	"time"

	"bench/timing"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "rqlitepp"
)

const (
	selectItems = "SELECT id, name, price FROM item WHERE "
	insertEvent = "INSERT INTO event VALUES($1, $2)"
)

// works return the sum of the rows that they have read.
var works = map[string]func(db *sql.DB, key int) float64{
	"row": func(db *sql.DB, key int) float64 { return sum(db.Query(selectItems+"id = $1", key)) },
	"rows": func(db *sql.DB, key int) float64 {
		return sum(db.Query(selectItems+"id >= $1 AND id < $2", key, key+1000))
	},
	"transaction": func(db *sql.DB, key int) float64 {
		tx := must(db.Begin())
		total := sum(tx.Query(selectItems+"id = $1", key))
		must(tx.Exec("UPDATE item SET price = price WHERE id = $1", key))
		must(tx.Exec(insertEvent, key, "bought"))
		timing.Check(tx.Commit())
		return total
	},
	"batch": func(db *sql.DB, key int) float64 {
		tx := must(db.Begin())
		insert := must(tx.Prepare(insertEvent))
		for i := range 100 {
			must(insert.Exec(key+i, "imported"))
		}
		timing.Check(tx.Commit())
		return 0
	},
}

func must[T any](value T, err error) T {
	timing.Check(err)
	return value
}

func sum(rows *sql.Rows, err error) (total float64) {
	timing.Check(err)
	var id int64
	var name string
	var price float64
	for rows.Next() {
		timing.Check(rows.Scan(&id, &name, &price))
		total += float64(id) + float64(len(name)) + price
	}
	timing.Check(rows.Err())
	return total
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	timing.Check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func round(db *sql.DB, work func(*sql.DB, int) float64, seconds float64) map[string]any {
	operations, total, cpu, begun := 0, 0.0, cpuTime(), time.Now()
	for ; time.Since(begun).Seconds() < seconds || operations == 0; operations++ {
		total += work(db, 1+operations*7919%9000)
	}
	return map[string]any{
		"operations": operations, "seconds": time.Since(begun).Seconds(), "cpu_seconds": (cpuTime() - cpu).Seconds(),
		"sum": total,
	}
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: statements OUR_URL POSTGRESQL_URL")
	}
	systems := map[string]*sql.DB{
		"rqlite": must(sql.Open("rqlitepp", os.Args[1])), "postgres": must(sql.Open("pgx", os.Args[2])),
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var system, work string
		var seconds float64
		_, err := fmt.Sscan(lines.Text(), &system, &work, &seconds)
		if err != nil || systems[system] == nil || works[work] == nil {
			log.Fatalf("expected rqlite|postgres WORK SECONDS, found %q", lines.Text())
		}
		timing.Check(json.NewEncoder(os.Stdout).Encode(round(systems[system], works[work], seconds)))
	}
}
