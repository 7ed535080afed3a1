package rqlitegorm_test

import (
	"database/sql"
	"strings"
	"testing"

	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"rqlitepp/rqlitegorm"
)

func needEdition2(t *testing.T) {
	if !strings.Contains(url, "edition=2") {
		t.Skip("RQLITEPP_TEST_URL must have edition=2 and no transaction_mode")
	}
}

// seesLaterCommits tells READ COMMITTED from a snapshot.
func seesLaterCommits(t *testing.T, read func(query string, arguments ...any) *sql.Row) bool {
	t.Helper()
	other, _ := open(t)
	var before, after int
	check(t, read("SELECT count(*) FROM accounts").Scan(&before))
	check(t, other.Create(&Account{}).Error)
	check(t, read("SELECT count(*) FROM accounts").Scan(&after))
	return after > before
}

func isReadCommitted(t *testing.T, dialect gorm.Dialector) bool {
	t.Helper()
	db, err := gorm.Open(dialect, &gorm.Config{})
	check(t, err)
	tx := db.Begin()
	defer tx.Rollback()
	return seesLaterCommits(t, func(query string, _ ...any) *sql.Row { return tx.Raw(query).Row() })
}

func TestOnlyOurDialectDefaultsToReadCommitted(t *testing.T) {
	needEdition2(t)
	pool, err := sql.Open("rqlitepp", url)
	check(t, err)
	if !isReadCommitted(t, rqlitegorm.Open(url)) || !isReadCommitted(t, rqlitegorm.New(pool)) {
		t.Error("our dialect has another mode")
	}
	if isReadCommitted(t, rqlitegorm.Open(url+"&transaction_mode=deferred")) {
		t.Error("the explicit mode was ignored")
	}
	if isReadCommitted(t, rqlitegorm.Open(strings.Replace(url, "&edition=2", "", 1))) {
		t.Error("the mode has changed without the option")
	}
	tx, err := pool.Begin()
	check(t, err)
	defer tx.Rollback()
	if seesLaterCommits(t, tx.QueryRow) || isReadCommitted(t, sqlite.Dialector{Conn: pool}) {
		t.Error("another user of the pool, which may drop FOR UPDATE, has READ COMMITTED")
	}
}

type Owner struct {
	ID   int64
	Name string `gorm:"default:nobody"`
	Note string
	Pets []Pet `gorm:"constraint:OnDelete:CASCADE"`
}

type Pet struct{ ID, OwnerID int64 }

// StricterOwner makes AutoMigrate rebuild the table, for a column and for a constraint.
type StricterOwner struct {
	ID   int64
	Name string `gorm:"not null;default:somebody;check:name <> ''"`
}

func (StricterOwner) TableName() string { return "owners" }

func expectCount(t *testing.T, db *gorm.DB, table string, expected int64) {
	t.Helper()
	var count int64
	if check(t, db.Table(table).Count(&count).Error); count != expected {
		t.Fatalf("%s has %d rows instead of %d", table, count, expected)
	}
}

func TestMigrationsKeepTheChildren(t *testing.T) {
	needEdition2(t)
	db, _ := open(t)
	db.Logger = logger.Discard
	check(t, db.AutoMigrate(&Owner{}, &Pet{}))
	check(t, db.Create(&[]Owner{{Pets: []Pet{{}, {}}}, {Pets: []Pet{{}}}}).Error)
	check(t, db.AutoMigrate(&StricterOwner{}))
	check(t, db.Migrator().DropColumn(&Owner{}, "Note"))
	if db.Migrator().HasColumn(&Owner{}, "Note") || db.Exec("UPDATE owners SET name = ''").Error == nil {
		t.Error("the table was not rebuilt")
	}
	expectCount(t, db, "pets", 3)
	check(t, db.Delete(&Owner{ID: 1}).Error)
	expectCount(t, db, "pets", 1)
	check(t, db.Migrator().DropTable(&Owner{}, &Pet{}))
	if db.Migrator().HasTable(&Owner{}) || db.Migrator().HasTable(&Pet{}) {
		t.Error("a table is left")
	}
}

func TestAViewCanHaveAString(t *testing.T) {
	needEdition2(t)
	db, _ := open(t)
	query := db.Table("(SELECT 'it''s' AS name)").Where("name = ?", "it's")
	check(t, db.Migrator().CreateView("named", gorm.ViewOption{Query: query}))
	expectCount(t, db, "named", 1)
}
