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
	"sync/atomic"
	"time"

	"bench/timing"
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
	db         *sql.DB
	other      func(w *workload, account int) error // nil: TPC-B
	statements []*sql.Stmt
	scale      int
	pause      time.Duration

	conflicts, deltaSum atomic.Int64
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

func (w *workload) transaction(_ int, random *rand.Rand) {
	account, teller, branch := 1+random.Intn(100_000*w.scale), 1+random.Intn(10*w.scale), 1+random.Intn(w.scale)
	delta := random.Intn(10_001) - 5000
	err := w.attempt(account, teller, branch, delta)
	for ; rqlitepp.IsRetryable(err); w.conflicts.Add(1) {
		err = w.attempt(account, teller, branch, delta)
	}
	timing.Check(err)
	if w.other == nil {
		w.deltaSum.Add(int64(delta))
	}
}

func main() {
	if len(os.Args) != 8 && (len(os.Args) != 9 || works[os.Args[8]] == nil) {
		log.Fatal("usage: tpcb DRIVER URL CLIENTS SCALE PAUSE_US WARMUP_SECONDS SECONDS [WORK]")
	}
	db, err := sql.Open(os.Args[1], os.Args[2])
	timing.Check(err)
	clients := timing.Argument(3)
	db.SetMaxIdleConns(clients)
	w := &workload{db: db, scale: timing.Argument(4), pause: time.Duration(timing.Argument(5)) * time.Microsecond}
	w.other = works[os.Args[len(os.Args)-1]]
	for _, text := range texts {
		statement, err := db.Prepare(text)
		timing.Check(err)
		w.statements = append(w.statements, statement)
	}
	interval := intervals[os.Args[len(os.Args)-1]]
	result := timing.RunEvery(interval, clients, timing.Argument(6), timing.Argument(7), w.transaction)
	result["conflicts"], result["delta_sum"] = w.conflicts.Load(), w.deltaSum.Load()
	timing.Check(json.NewEncoder(os.Stdout).Encode(result))
}
