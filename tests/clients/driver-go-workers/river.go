package main

import (
	"context"
	"database/sql"
	"log/slog"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riversqlite"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/riverqueue/river/rivertype"

	"rqlitepp"
)

const pollInterval = 50 * time.Millisecond

type orderJob struct{ Number int64 }

func (orderJob) Kind() string { return "order" }

func withRiver(db *sql.DB) orderFunc {
	migrator := must(rivermigrate.New(riversqlite.New(db), nil))
	must(migrator.Migrate(ctx, rivermigrate.DirectionUp, nil))
	must(migrator.Migrate(ctx, rivermigrate.DirectionDown, &rivermigrate.MigrateOpts{TargetVersion: -1}))
	must(migrator.Migrate(ctx, rivermigrate.DirectionUp, nil))
	var clients [workers]*river.Client[*sql.Tx]
	for i := range clients {
		clients[i] = startRiver(db)
	}
	unique := &river.InsertOpts{Queue: "idle", UniqueOpts: river.UniqueOpts{ByArgs: true}}
	for i, client := range clients {
		expect(must(client.Insert(ctx, orderJob{}, unique)).UniqueSkippedAsDuplicate, i > 0)
	}
	return func(worker int, number int64) error {
		var inserted *rivertype.JobInsertResult
		check(rqlitepp.RunTransaction(ctx, db, func(tx *sql.Tx) (err error) {
			inserted, err = clients[worker].InsertTx(ctx, tx, orderJob{number}, nil)
			return err
		}))
		for must(clients[worker].JobGet(ctx, inserted.Job.ID)).State != rivertype.JobStateCompleted {
			time.Sleep(pollInterval)
		}
		return nil
	}
}

func startRiver(db *sql.DB) *river.Client[*sql.Tx] {
	handlers := river.NewWorkers()
	river.AddWorker(handlers, river.WorkFunc(func(ctx context.Context, job *river.Job[orderJob]) error {
		return placeOrder(ctx, db, job.Args.Number)
	}))
	client := must(river.NewClient(riversqlite.New(db), &river.Config{
		Queues:  map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 2}},
		Workers: handlers, FetchCooldown: pollInterval, FetchPollInterval: pollInterval, Logger: slog.Default(),
	}))
	check(client.Start(ctx))
	return client
}
