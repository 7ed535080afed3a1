package main

import (
	"database/sql"
	"strings"
	"time"

	"xorm.io/xorm"
	"xorm.io/xorm/core"
)

func withXorm(db *sql.DB) orderFunc {
	type Product struct {
		Id      int64
		Name    string `xorm:"varchar(20) unique"`
		Price   float64
		Image   []byte
		InStock bool
		Added   time.Time
		Version int `xorm:"version"`
	}
	engine := must(xorm.NewEngineWithDB("sqlite3", "", core.FromDB(db)))
	engine.SetTZLocation(time.UTC)
	check(engine.Sync(new(Product)))
	check(engine.Sync(new(Product)))
	stored, read := Product{Name: "ž'", Price: 0.1, Image: []byte{0, 255}, InStock: true, Added: instant}, Product{}
	must(engine.Insert(&stored))
	must(engine.ID(stored.Id).Get(&read))
	expect(read, stored)
	expect(must(engine.ID(read.Id).Update(&read)), 1)
	expect(must(engine.ID(stored.Id).Update(&stored)), 0) // its version is outdated
	expect(must(engine.QueryInterface("SELECT name, price, count(*) AS n FROM product"))[0],
		map[string]any{"name": "ž'", "price": 0.1, "n": int64(1)})

	var dump strings.Builder
	check(engine.DumpAll(&dump))
	for _, table := range must(engine.DBMetas()) {
		check(engine.DropTables(table.Name))
	}
	must(engine.Import(strings.NewReader(dump.String())))
	var restored Product
	must(engine.Get(&restored))
	expect(restored, read)

	return retrying(func(number int64) error {
		_, err := engine.Transaction(func(session *xorm.Session) (any, error) {
			var remaining int64
			if _, err := session.Table("stock").Cols("remaining").Get(&remaining); err != nil {
				return nil, err
			}
			if _, err := session.Table("stock").Update(map[string]any{"remaining": remaining - 1}); err != nil {
				return nil, err
			}
			return session.Table("orders").Insert(map[string]any{"number": number})
		})
		return err
	})
}
