// GORM and goose. It prints what it observes, for driver_compare_test.py. usage: flows URL|FILE
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing/fstest"
	"time"

	"github.com/pressly/goose/v3"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"

	_ "rqlitepp"
)

type Author struct {
	gorm.Model
	Name   string `gorm:"uniqueIndex;size:40"`
	Age    int64  `gorm:"check:age >= 0"`
	Active bool
	Photo  []byte
	Rating float64
	Born   time.Time
	Books  []Book `gorm:"constraint:OnDelete:CASCADE"`
}

type Book struct {
	ID       uint
	AuthorID uint
	Title    string
	Tags     []Tag `gorm:"many2many:book_tags;constraint:OnDelete:CASCADE"`
}

type Tag struct {
	ID   uint
	Name string
}

// changedAuthor makes AutoMigrate rebuild a table that has children.
type changedAuthor struct {
	gorm.Model
	Name    string `gorm:"uniqueIndex;size:40;not null;default:anonymous"`
	Country string `gorm:"default:NZ"`
}

func (changedAuthor) TableName() string { return "authors" }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func observe(what string, result *gorm.DB, values ...any) {
	fmt.Println(what, result.RowsAffected, result.Error, fmt.Sprint(values...))
}

func printAll(db *gorm.DB, query string) {
	var rows []map[string]any
	result := db.Raw(query).Scan(&rows)
	for _, row := range rows {
		for column, value := range row {
			if pointer, ok := value.(*any); ok {
				row[column] = *pointer
			}
		}
	}
	observe(query, result, rows)
}

func rowsAndAssociations(db *gorm.DB) {
	born := time.Date(1815, 12, 10, 1, 2, 3, 456789012, time.FixedZone("", 5*3600))
	ada := Author{Name: "Ada x'41' 🦀", Age: 1<<62 + 1, Active: true, Photo: []byte{0, 255}, Rating: 0.1, Born: born,
		Books: []Book{{Title: "Notes", Tags: []Tag{{Name: "math"}, {Name: "engines"}}}, {Title: "Letters"}}}
	observe("create", db.Create(&ada), ada.ID, ada.Books)
	many := make([]Author, 250)
	for i := range many {
		many[i].Name = fmt.Sprint("author ", i)
	}
	observe("batches", db.CreateInBatches(many, 100), many[249].ID)
	var found Author
	observe("preload", db.Preload("Books.Tags").First(&found, "active = ?", true), found)
	observe("duplicate", db.Create(&Author{Name: ada.Name}))
	observe("orphan", db.Create(&Book{AuthorID: 9999}))
	observe("check", db.Create(&Author{Name: "unborn", Age: -1}))
	upsert := clause.OnConflict{Columns: []clause.Column{{Name: "name"}}, DoUpdates: clause.AssignmentColumns([]string{"age"})}
	observe("upsert", db.Clauses(upsert).Create(&Author{Name: "author 1", Age: 7}))
	observe("update", db.Model(&Author{}).Where("name LIKE @p", sql.Named("p", "author 1%")).Update("age", gorm.Expr("age + 1")))
	observe("soft delete", db.Delete(&Author{}, "id > ?", 4))
	observe("missing", db.First(&Author{}, 5))
	printAll(db, "SELECT id, age, born, rating FROM authors WHERE deleted_at IS NULL")
}

func transactions(db *gorm.DB) {
	fmt.Println("nested", db.Transaction(func(tx *gorm.DB) error {
		tx.Create(&Tag{Name: "kept"})
		fmt.Println(tx.Transaction(func(inner *gorm.DB) error {
			inner.Create(&Tag{Name: "undone"})
			return errors.New("planted")
		}))
		return tx.Session(&gorm.Session{PrepareStmt: true}).Create(&Tag{Name: "prepared"}).Error
	}))
	var workers sync.WaitGroup
	for range 40 {
		workers.Go(func() {
			must(0, db.Transaction(func(tx *gorm.DB) error {
				var author Author
				tx.First(&author, 2)
				return tx.Model(&author).Update("age", author.Age+1).Error
			}))
		})
	}
	workers.Wait()
	printAll(db, "SELECT name, (SELECT age FROM authors WHERE id = 2) AS age FROM tags")
}

func schemaChanges(db *gorm.DB) {
	fmt.Println("again", db.AutoMigrate(&Author{}, &Book{}, &Tag{}))
	fmt.Println("rebuild", db.AutoMigrate(&changedAuthor{}))
	for _, column := range must(db.Migrator().ColumnTypes("authors")) {
		nullable, _ := column.Nullable()
		fmt.Println(column.Name(), strings.ToLower(column.DatabaseTypeName()), nullable)
	}
	// GORM writes the two constraints of book_tags in the random order of a map.
	printAll(db, "SELECT iif(name = 'book_tags', length(sql), sql) FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY name")
	printAll(db, `SELECT "table", "from", "to", on_delete FROM pragma_foreign_key_list('book_tags') ORDER BY 1`)
	printAll(db, "SELECT * FROM books")
	err := db.Migrator().DropColumn(&Tag{}, "name")
	fmt.Println("drop column:", err, len(must(gorm.G[map[string]any](db).Table("book_tags").Find(context.Background()))))
	observe("cascade", db.Unscoped().Delete(&Author{}, 1))
	printAll(db, "SELECT count(*) FROM books UNION ALL SELECT count(*) FROM book_tags")
}

func migrations(db *gorm.DB) {
	files := fstest.MapFS{
		"1_notes.sql": {Data: []byte(`-- +goose Up
CREATE TABLE notes(id INTEGER PRIMARY KEY, text); INSERT INTO notes(text) VALUES('a;b');
-- +goose StatementBegin
CREATE TRIGGER shout AFTER INSERT ON notes BEGIN
  UPDATE notes SET text = upper(text) WHERE id = new.id;
END;
-- +goose StatementEnd
-- +goose Down
DROP TABLE notes;`)},
		"2_vacuum.sql": {Data: []byte("-- +goose NO TRANSACTION\n-- +goose Up\nINSERT INTO notes(text) VALUES('c');\nVACUUM;")},
		"3_broken.sql": {Data: []byte("-- +goose Up\nDELETE FROM notes;\nSELECT * FROM missing;")},
	}
	provider, ctx := must(goose.NewProvider(goose.DialectSQLite3, must(db.DB()), files)), context.Background()
	_, err := provider.Up(ctx)
	fmt.Println("up", err, must(provider.GetDBVersion(ctx)))
	printAll(db, "SELECT * FROM notes")
	fmt.Println("down", len(must(provider.DownTo(ctx, 0))), db.Migrator().HasTable("notes"))
}

func main() {
	dialector := sqlite.Dialector{DriverName: "rqlitepp", DSN: os.Args[1] + "?transaction_mode=immediate"}
	if !strings.HasPrefix(os.Args[1], "rqlite:") {
		dialector = sqlite.Dialector{DSN: os.Args[1] + "?_fk=1&_txlock=immediate&_busy_timeout=60000"}
	}
	now := func() time.Time { return time.Unix(1e9, 0).UTC() }
	db := must(gorm.Open(dialector, &gorm.Config{TranslateError: true, Logger: logger.Discard, NowFunc: now}))
	must(0, db.AutoMigrate(&Author{}, &Book{}, &Tag{}))
	rowsAndAssociations(db)
	transactions(db)
	schemaChanges(db)
	migrations(db)
	fmt.Println("done")
}
