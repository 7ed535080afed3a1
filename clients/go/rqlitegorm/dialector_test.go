package rqlitegorm_test

import (
	"log"
	"strings"
	"testing"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"

	"rqlitepp/rqlitegorm"
)

type Account struct {
	ID      int64
	Balance int
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns a connection with the table of Account, and the warnings that it logs.
func open(t *testing.T) (*gorm.DB, *strings.Builder) {
	t.Helper()
	var output strings.Builder
	warnings := logger.New(log.New(&output, "", 0), logger.Config{LogLevel: logger.Warn})
	db, err := gorm.Open(rqlitegorm.Open(url), &gorm.Config{Logger: warnings})
	check(t, err)
	check(t, db.AutoMigrate(&Account{}))
	return db, &output
}

func TestForUpdatePreventsLostUpdates(t *testing.T) {
	db, _ := open(t)
	db.Logger = logger.Discard
	var account Account
	check(t, db.Create(&account).Error)
	deposit := func(tx *gorm.DB) error {
		var current Account
		locked := tx.Clauses(clause.Locking{Strength: clause.LockingStrengthUpdate})
		if err := locked.First(&current, account.ID).Error; err != nil {
			return err
		}
		return tx.Model(&current).Update("balance", current.Balance+1).Error
	}
	const deposits = 20
	results := make(chan error)
	for i := 0; i < deposits; i++ {
		go func() { results <- db.Transaction(deposit) }()
	}
	for i := 0; i < deposits; i++ {
		check(t, <-results)
	}
	check(t, db.First(&account).Error)
	if account.Balance != deposits {
		t.Errorf("the balance is %d after %d deposits", account.Balance, deposits)
	}
}

func TestRollbackToReportsItsError(t *testing.T) {
	db, _ := open(t)
	tx := db.Begin()
	defer tx.Rollback()
	check(t, tx.Error)
	if tx.Session(&gorm.Session{}).RollbackTo("missing").Error == nil {
		t.Error("there is no error for a missing savepoint")
	}
}

func TestOnlyATableThatReusesIDsCausesAWarning(t *testing.T) {
	type Legacy struct{ ID int64 }
	db, _ := open(t)
	check(t, db.Exec("CREATE TABLE IF NOT EXISTS legacies(id INTEGER PRIMARY KEY)").Error)
	db, output := open(t)
	for _, row := range []any{&Account{}, &Legacy{}, &Legacy{}} {
		check(t, db.Create(row).Error)
	}
	if text := output.String(); strings.Count(text, "the table ") != 1 || !strings.Contains(text, "legacies") {
		t.Errorf("the warnings are: %s", text)
	}
}
