// pauses DRIVER URL RATE WARMUP_WRITES WRITES inserts into the table arrival from one connection, at RATE writes per
// second, and prints the result as JSON. A write's latency counts from when it was due, so a pause also delays the
// writes that should have begun during it. DRIVER is rqlitepp or pgx.
package main

import (
	"database/sql"
	"encoding/json"
	"log"
	"os"
	"slices"
	"syscall"
	"time"

	"bench/timing"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "rqlitepp"
)

// sleepUntil avoids time.Sleep, which rounds up to a millisecond in an idle process.
func sleepUntil(due time.Time) {
	for rest := time.Until(due); rest > 0; rest = time.Until(due) {
		duration := syscall.NsecToTimespec(int64(rest))
		_ = syscall.Nanosleep(&duration, nil) // a signal can end it early
	}
}

// insert returns the latencies in ascending order.
func insert(statement *sql.Stmt, rate, writes int) []time.Duration {
	latencies, begun := make([]time.Duration, writes), time.Now()
	for i := range latencies {
		due := begun.Add(time.Duration(i) * time.Second / time.Duration(rate))
		sleepUntil(due)
		_, err := statement.Exec(i, "hello world")
		latencies[i] = time.Since(due)
		timing.Check(err)
	}
	slices.Sort(latencies)
	return latencies
}

func main() {
	if len(os.Args) != 6 {
		log.Fatal("usage: pauses DRIVER URL RATE WARMUP_WRITES WRITES")
	}
	db, err := sql.Open(os.Args[1], os.Args[2])
	timing.Check(err)
	statement, err := db.Prepare("INSERT INTO arrival VALUES($1, $2)")
	timing.Check(err)
	rate, warmup, writes := timing.Argument(3), timing.Argument(4), timing.Argument(5)
	insert(statement, rate, warmup)
	begun := time.Now()
	latencies := insert(statement, rate, writes)
	ms := func(perMille int) float64 { return latencies[(writes-1)*perMille/1000].Seconds() * 1000 }
	timing.Check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"rate": float64(writes) / time.Since(begun).Seconds(), "committed": warmup + writes,
		"p50_ms": ms(500), "p99_ms": ms(990), "p999_ms": ms(999), "longest_ms": ms(1000),
	}))
}
