package main

import (
	"database/sql"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"

	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"

	"rqlitepp/rqlitegorm"
)

func expect(isTrue bool, values ...any) {
	if !isTrue {
		panic(fmt.Sprint(values...))
	}
}

func checkDialect(url string) {
	db := quiet(openGORM(url))
	check(db.AutoMigrate(&Account{}))
	check(db.Create(make([]Account, 2)).Error)
	checkLocks(db)
	fmt.Println("ok   locking clauses take the write lock")
	checkStockDialect(url)
	fmt.Println("ok   the SQLite dialect is refused")
	checkIDs(db)
	fmt.Println("ok   IDs are not reused without a warning")
}

func isLocked() bool {
	response, err := http.Get("http://" + os.Getenv("RQ_SINGLE") + "/activity")
	check(err)
	defer response.Body.Close()
	activity, err := io.ReadAll(response.Body)
	check(err)
	return strings.Contains(string(activity), `"write_lock":true`)
}

func checkLocks(db *gorm.DB) {
	for _, lock := range []clause.Locking{
		forUpdate,
		{Strength: clause.LockingStrengthShare, Table: clause.Table{Name: clause.CurrentTable}},
		{Strength: clause.LockingStrengthUpdate, Options: clause.LockingOptionsSkipLocked},
	} {
		check(db.Transaction(func(tx *gorm.DB) error {
			check(tx.First(&Account{}).Error)
			expect(!isLocked(), "a plain query has taken the lock")
			check(tx.Clauses(lock).Offset(1).First(&Account{}).Error)
			expect(isLocked(), lock, " has not taken the lock")
			expect(tx.Session(&gorm.Session{}).RollbackTo("missing").Error != nil, "the error of ROLLBACK TO is lost")
			return nil
		}))
	}
}

func checkStockDialect(url string) {
	pool, err := sql.Open("rqlitepp", url)
	check(err)
	for _, stock := range []sqlite.Dialector{{DriverName: "rqlitepp", DSN: url}, {Conn: pool}} {
		_, err := gorm.Open(stock, &gorm.Config{Logger: logger.Discard})
		expect(err != nil && strings.Contains(err.Error(), "rqlitegorm.Open"), err)
	}
	_, err = gorm.Open(sqlite.Dialector{DriverName: "rqlitepp", DSN: strings.Replace(url, "read_committed", "immediate", 1)})
	check(err)
}

func checkIDs(db *gorm.DB) {
	type Legacy struct{ ID int64 }
	check(db.Exec("CREATE TABLE legacies(id INTEGER PRIMARY KEY)").Error)
	pool, err := db.DB()
	check(err)
	var output strings.Builder
	warnings := logger.New(log.New(&output, "", 0), logger.Config{LogLevel: logger.Warn})
	db, err = gorm.Open(rqlitegorm.New(pool), &gorm.Config{Logger: warnings})
	check(err)
	var deleted, next Account
	check(db.Create(&deleted).Error)
	check(db.Delete(&deleted).Error)
	check(db.Create(&next).Error)
	expect(next.ID > deleted.ID && output.Len() == 0, next, output.String())
	for i := 0; i < 2; i++ {
		check(db.Create(&Legacy{}).Error)
	}
	expect(strings.Count(output.String(), "the table legacies") == 1, output.String())
}
