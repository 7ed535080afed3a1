package main

import (
	"database/sql"
	"time"

	"github.com/jmoiron/sqlx"
)

func withSqlx(db *sql.DB) orderFunc {
	type product struct {
		ID    int64
		Name  sql.NullString
		Added time.Time
	}
	x := sqlx.NewDb(db, "rqlitepp")
	x.MustExec("CREATE TABLE product(id INTEGER PRIMARY KEY, name TEXT, added DATETIME)")
	stored := []product{{1, sql.NullString{}, instant}, {1<<53 + 1, sql.NullString{String: ":a?", Valid: true}, instant}}
	must(x.NamedExec("INSERT INTO product(id, name, added) VALUES (:id, :name, :added)", stored))
	query, arguments, err := sqlx.In("SELECT * FROM product WHERE id IN (?)", []int64{stored[0].ID, stored[1].ID})
	check(err)
	var read []product
	check(x.Select(&read, x.Rebind(query), arguments...))
	expect(read, stored)
	row := map[string]any{}
	check(must(x.PrepareNamed("SELECT * FROM product WHERE id = :id")).QueryRowx(stored[0]).MapScan(row))
	expect(row, map[string]any{"id": int64(1), "name": nil, "added": instant})

	return retrying(func(number int64) error {
		tx, err := x.Beginx()
		if err != nil {
			return err
		}
		defer tx.Rollback()
		order := struct{ Number, Remaining int64 }{Number: number}
		if err := tx.Get(&order, "SELECT remaining FROM stock"); err != nil {
			return err
		}
		_, err = tx.NamedExec("UPDATE stock SET remaining = :remaining - 1; INSERT INTO orders VALUES(:number)", order)
		if err != nil {
			return err
		}
		return tx.Commit()
	})
}
