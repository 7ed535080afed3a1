package main

import (
	"context"
	"database/sql"
	"strings"
	"testing/fstest"
	"time"

	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/sqlitedialect"
	"github.com/uptrace/bun/migrate"
)

func withBun(db *sql.DB) orderFunc {
	type Product struct {
		ID      int64 `bun:",pk,autoincrement"`
		Name    string
		Image   []byte
		Tags    map[string]string
		InStock bool
		Added   time.Time
	}
	orm := bun.NewDB(db, sqlitedialect.New())
	check(orm.ResetModel(ctx, new(Product)))
	migrateWithBun(orm)
	// Bun writes values into the SQL, and reads the keys with RETURNING.
	stored, read := make([]Product, 5000), []Product{}
	for i := range stored {
		stored[i] = Product{0, strings.Repeat("ž'?;--", 40), []byte{0, 255}, map[string]string{"a": `"`}, true, instant}
	}
	must(orm.NewInsert().Model(&stored).Exec(ctx))
	expect(must(orm.NewSelect().Model(&read).Order("id").ScanAndCount(ctx)), 5000)
	for i := range stored {
		expect(read[i], stored[i])
	}
	var maps []map[string]any
	check(orm.NewSelect().Table("products").Column("id", "image", "in_stock").Limit(1).Scan(ctx, &maps))
	expect(maps[0], map[string]any{"id": int64(1), "image": []byte{0, 255}, "in_stock": true})
	maps = nil
	check(orm.NewRaw("VALUES (x'01'), (NULL)").Scan(ctx, &maps))
	expect(maps, []map[string]any{{"column1": []byte{1}}, {"column1": nil}})

	return retrying(func(number int64) error {
		return orm.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
			if _, err := tx.NewInsert().Model(&map[string]any{"number": number}).Table("orders").Exec(ctx); err != nil {
				return err
			}
			return tx.RunInTx(ctx, nil, func(ctx context.Context, savepoint bun.Tx) error {
				_, err := savepoint.NewUpdate().Table("stock").Set("remaining = remaining - 1").Where("1").Exec(ctx)
				return err
			})
		})
	})
}

func migrateWithBun(orm *bun.DB) {
	migrations := migrate.NewMigrations()
	check(migrations.Discover(fstest.MapFS{
		"1_color.tx.up.sql": {Data: []byte("ALTER TABLE products ADD color")},
		"1_color.down.sql":  {Data: []byte("ALTER TABLE products DROP color")},
	}))
	migrator := migrate.NewMigrator(orm, migrations)
	check(migrator.Init(ctx))
	check(migrator.Lock(ctx))
	expect(migrator.Lock(ctx) != nil, true)
	expect(len(must(migrator.Migrate(ctx)).Migrations), 1)
	expect(len(must(migrator.Rollback(ctx)).Migrations), 1)
	check(migrator.Unlock(ctx))
}
