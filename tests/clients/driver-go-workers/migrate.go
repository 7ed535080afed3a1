package main

import (
	"database/sql"
	"fmt"
	"testing/fstest"

	"github.com/golang-migrate/migrate/v4"
	"github.com/golang-migrate/migrate/v4/database/sqlite3"
	"github.com/golang-migrate/migrate/v4/source/iofs"
)

func withMigrate(db *sql.DB) orderFunc {
	open := func(files fstest.MapFS, table string) *migrate.Migrate {
		database := must(sqlite3.WithInstance(db, &sqlite3.Config{MigrationsTable: table}))
		return must(migrate.NewWithInstance("iofs", must(iofs.New(files, ".")), "sqlite3", database))
	}
	schema := open(fstest.MapFS{
		"1_create.up.sql":   {Data: []byte("\uFEFFCREATE TABLE a(v);\r\nCREATE TRIGGER b INSERT ON a BEGIN SELECT 1; END;")},
		"1_create.down.sql": {Data: []byte("DROP TABLE a; -- and its trigger")},
		"2_broken.up.sql":   {Data: []byte("INSERT INTO a VALUES(1); DROP TABLE typo")},
	}, "")
	check(schema.Steps(1))
	check(schema.Down())
	expect(schema.Up() != nil, true)
	expect[error](schema.Up(), migrate.ErrDirty{Version: 2})
	expect(integer(db, "SELECT count(*) FROM a"), 0)
	check(schema.Drop())
	expect(integer(db, "SELECT count(*) FROM sqlite_master"), 0)

	// Each order is a migration. A worker has its own series, because golang-migrate does not lock the database.
	var series [workers]fstest.MapFS
	for i := range series {
		series[i] = fstest.MapFS{}
	}
	return func(worker int, number int64) error {
		script := fmt.Appendf(nil, `CREATE TABLE t%d(v); INSERT INTO orders VALUES(%[1]d);
			UPDATE stock SET remaining = remaining - 1`, number)
		series[worker][fmt.Sprint(number, "_order.up.sql")] = &fstest.MapFile{Data: script}
		return open(series[worker], fmt.Sprint("versions", worker)).Up()
	}
}
