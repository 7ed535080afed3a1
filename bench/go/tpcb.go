// tpcb DRIVER URL CLIENTS SCALE PAUSE_US WARMUP_SECONDS SECONDS runs pgbench's TPC-B transaction through database/sql
// with prepared statements, and prints the result as JSON, as tpcb.cc does. DRIVER is rqlitepp or pgx. A transaction
// that conflicts is retried with the same values, and its latency includes all attempts. bench/drivers.py builds it.
// A further argument selects one of the smaller works of works.go instead.
package main

import (
	"database/sql"
	"encoding/json"
	"log"
	"math/rand"
	"os"
	"sort"
	"strconv"
	"sync"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"rqlitepp"
)

const (
	updateAccount = iota
	selectAccount
	updateTeller
	updateBranch
	insertHistory
)

var texts = []string{
	"UPDATE pgbench_accounts SET abalance = abalance + $1 WHERE aid = $2",
	"SELECT abalance FROM pgbench_accounts WHERE aid = $1",
	"UPDATE pgbench_tellers SET tbalance = tbalance + $1 WHERE tid = $2",
	"UPDATE pgbench_branches SET bbalance = bbalance + $1 WHERE bid = $2",
	"INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES ($1, $2, $3, $4, CURRENT_TIMESTAMP)",
}

type workload struct {
	db          *sql.DB
	other       func(w *workload, account int) error // nil: TPC-B
	statements  []*sql.Stmt
	scale       int
	pause       time.Duration
	from, until time.Time // of the measurement

	mutex                          sync.Mutex
	latencies                      []time.Duration
	committed, conflicts, deltaSum int
}

func (w *workload) attempt(account, teller, branch, delta int) error {
	if w.other != nil {
		return w.other(w, account)
	}
	tx, err := w.db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for step, arguments := range [][]any{
		updateAccount: {delta, account},
		selectAccount: {account},
		updateTeller:  {delta, teller},
		updateBranch:  {delta, branch},
		insertHistory: {teller, branch, account, delta},
	} {
		time.Sleep(w.pause)
		if statement := tx.Stmt(w.statements[step]); step == selectAccount {
			err = statement.QueryRow(arguments...).Scan(new(int64))
		} else {
			_, err = statement.Exec(arguments...)
		}
		if err != nil {
			return err
		}
	}
	time.Sleep(w.pause)
	return tx.Commit()
}

func (w *workload) client(seed int) {
	random := rand.New(rand.NewSource(int64(seed)))
	for begun := time.Now(); begun.Before(w.until); begun = time.Now() {
		account, teller, branch := 1+random.Intn(100_000*w.scale), 1+random.Intn(10*w.scale), 1+random.Intn(w.scale)
		delta, conflicts := random.Intn(10_001)-5000, 0
		err := w.attempt(account, teller, branch, delta)
		for ; rqlitepp.IsRetryable(err); conflicts++ {
			err = w.attempt(account, teller, branch, delta)
		}
		check(err)
		ended := time.Now()
		w.mutex.Lock()
		w.committed, w.conflicts, w.deltaSum = w.committed+1, w.conflicts+conflicts, w.deltaSum+delta
		if ended.After(w.from) && ended.Before(w.until) {
			w.latencies = append(w.latencies, ended.Sub(begun))
		}
		w.mutex.Unlock()
	}
}

func (w *workload) report() map[string]any {
	if len(w.latencies) == 0 {
		log.Fatal("no transaction has committed")
	}
	sort.Slice(w.latencies, func(i, j int) bool { return w.latencies[i] < w.latencies[j] })
	percentile := func(percent int) float64 { return w.latencies[(len(w.latencies)-1)*percent/100].Seconds() * 1000 }
	return map[string]any{
		"rate":   float64(len(w.latencies)) / w.until.Sub(w.from).Seconds(),
		"p50_ms": percentile(50), "p99_ms": percentile(99), "longest_ms": percentile(100),
		"committed": w.committed, "conflicts": w.conflicts, "delta_sum": w.deltaSum,
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func argument(place int) int {
	number, err := strconv.Atoi(os.Args[place])
	check(err)
	return number
}

func main() {
	if len(os.Args) != 8 && (len(os.Args) != 9 || works[os.Args[8]] == nil) {
		log.Fatal("usage: tpcb DRIVER URL CLIENTS SCALE PAUSE_US WARMUP_SECONDS SECONDS [WORK]")
	}
	db, err := sql.Open(os.Args[1], os.Args[2])
	check(err)
	clients := argument(3)
	db.SetMaxIdleConns(clients)
	w := &workload{db: db, scale: argument(4), pause: time.Duration(argument(5)) * time.Microsecond}
	w.other = works[os.Args[len(os.Args)-1]]
	for _, text := range texts {
		statement, err := db.Prepare(text)
		check(err)
		w.statements = append(w.statements, statement)
	}
	w.from = time.Now().Add(time.Duration(argument(6)) * time.Second)
	w.until = w.from.Add(time.Duration(argument(7)) * time.Second)
	var running sync.WaitGroup
	for i := 0; i < clients; i++ {
		running.Add(1)
		go func(seed int) {
			defer running.Done()
			w.client(seed)
		}(w.from.Nanosecond() + i)
	}
	running.Wait()
	check(json.NewEncoder(os.Stdout).Encode(w.report()))
}
