package main

import "time"

// intervals are for the works that do not run as often as they can.
var intervals = map[string]time.Duration{"page": 200 * time.Millisecond}

// works are the workloads of network.py, drivers.py and pages.py besides TPC-B.
var works = map[string]func(w *workload, account int) error{
	"connect": func(w *workload, account int) error {
		w.db.SetMaxIdleConns(0)
		return w.db.QueryRow(texts[selectAccount], account).Scan(new(int64))
	},
	"read": func(w *workload, account int) error {
		return w.statements[selectAccount].QueryRow(account).Scan(new(int64))
	},
	"page": func(w *workload, account int) error {
		for i := range 10 {
			if err := w.statements[selectAccount].QueryRow(1 + (account+i)%100_000).Scan(new(int64)); err != nil {
				return err
			}
		}
		return nil
	},
	"reads": func(w *workload, account int) error {
		tx, err := w.db.Begin()
		if err != nil {
			return err
		}
		defer tx.Rollback()
		for range 3 {
			if err := tx.Stmt(w.statements[selectAccount]).QueryRow(account).Scan(new(int64)); err != nil {
				return err
			}
		}
		return tx.Commit()
	},
	"insert": func(w *workload, account int) error {
		_, err := w.statements[insertHistory].Exec(1, 1, account, 0)
		return err
	},
}
