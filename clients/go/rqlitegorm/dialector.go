// Package rqlitegorm is GORM's dialect for rqlite++. It is the SQLite dialect, except that it keeps FOR UPDATE, which
// transaction_mode=read_committed depends on. With edition=2, that is the default mode of its transactions. It is a
// module of its own, so that the driver does not depend on GORM.
//
//	db, err := gorm.Open(rqlitegorm.Open(url), &gorm.Config{})
package rqlitegorm

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"

	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"

	_ "rqlitepp" // registers the driver
)

// Open returns the dialect for a URL of the driver.
func Open(url string) gorm.Dialector {
	return dialector{sqlite.Dialector{DriverName: "rqlitepp", DSN: url}}
}

// New returns the dialect for a *sql.DB of the driver.
func New(pool gorm.ConnPool) gorm.Dialector { return dialector{sqlite.Dialector{Conn: pool}} }

type dialector struct{ sqlite.Dialector }

func (d dialector) Initialize(db *gorm.DB) error {
	if err := d.Dialector.Initialize(db); err != nil {
		return err
	}
	delete(db.ClauseBuilders, clause.Locking{}.Name()) // SQLite's builder writes nothing
	return warnAboutReusedIDs(db)
}

// Migrator is SQLite's, except for the strings in a view.
func (d dialector) Migrator(db *gorm.DB) gorm.Migrator {
	migrator := d.Dialector.Migrator(db).(sqlite.Migrator)
	migrator.Dialector = viewQuoter{d.Dialector, db}
	return migrator
}

type viewQuoter struct {
	sqlite.Dialector
	db *gorm.DB
}

// Explain writes the values of CreateView into its SQL. SQLite's dialect uses double quotes, which edition 2 refuses.
// Defaults keep them, because AutoMigrate would take other quotes for a change.
func (v viewQuoter) Explain(text string, values ...any) string {
	if s, edition := v.db.Statement, 0; strings.HasPrefix(text, "CREATE ") {
		err := s.ConnPool.QueryRowContext(s.Context, "PRAGMA edition").Scan(&edition)
		if edition != 1 && !errors.Is(err, sql.ErrNoRows) { // an older server returns no row
			return logger.ExplainSQL(text, nil, "'", values...)
		}
	}
	return v.Dialector.Explain(text, values...)
}

// SavePoint reports the error that SQLite's dialect discards.
func (dialector) SavePoint(tx *gorm.DB, name string) error { return tx.Exec("SAVEPOINT " + name).Error }

// RollbackTo reports the error that SQLite's dialect discards.
func (dialector) RollbackTo(tx *gorm.DB, name string) error {
	return tx.Exec("ROLLBACK TO SAVEPOINT " + name).Error
}

// warnAboutReusedIDs logs once for each table that generates IDs without AUTOINCREMENT, which AutoMigrate would have
// declared. Only a model tells whether the IDs are generated, so the warning comes with the first Create.
func warnAboutReusedIDs(db *gorm.DB) error {
	tables, err := tablesWithoutAutoincrement(db.ConnPool)
	if err != nil {
		return fmt.Errorf("cannot read the schema: %w", err)
	}
	return db.Callback().Create().Before("gorm:create").Register("rqlitepp:reused_ids", func(tx *gorm.DB) {
		model, table := tx.Statement.Schema, tx.Statement.Table
		if model == nil || model.PrioritizedPrimaryField == nil || !model.PrioritizedPrimaryField.AutoIncrement {
			return
		}
		if _, found := tables.LoadAndDelete(strings.ToLower(table)); found {
			tx.Logger.Warn(tx.Statement.Context, "the table %s can give a new row the ID of a deleted one, so an "+
				"update in READ COMMITTED can change the wrong row; declare its key with AUTOINCREMENT", table)
		}
	})
}

func tablesWithoutAutoincrement(pool gorm.ConnPool) (*sync.Map, error) {
	rows, err := pool.QueryContext(context.Background(),
		"SELECT name FROM sqlite_schema WHERE type = 'table' AND sql NOT LIKE '%AUTOINCREMENT%'")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var tables sync.Map
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return nil, err
		}
		tables.Store(strings.ToLower(name), nil)
	}
	return &tables, rows.Err()
}
