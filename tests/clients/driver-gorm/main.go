// The application of availability_test.py on GORM. With the argument "dialect", it tests that dialect instead.
// openDatabase is what `.app add` prints, and openGORM comes from docs/develop/go.md.
package main

import (
	"fmt"
	"os"
	"sync"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
)

type Account struct {
	ID      int64
	Balance int64
}

type Deposit struct {
	ID        int64
	Tag       string
	AccountID int64
	Created   string `gorm:"column:created_at;default:(-)"` // GORM reads it back with RETURNING
}

func (Account) TableName() string { return "account" }
func (Deposit) TableName() string { return "deposit" }

var forUpdate = clause.Locking{Strength: clause.LockingStrengthUpdate}

func main() {
	if len(os.Args) > 1 {
		checkDialect("rqlite://" + os.Getenv("RQ_SINGLE") + "?transaction_mode=read_committed")
		return
	}
	db := quiet(openDatabase())
	fmt.Println("ready")
	var requests sync.WaitGroup
	defer requests.Wait()
	for {
		var deposit Deposit
		if _, err := fmt.Scanln(&deposit.Tag, &deposit.AccountID); err != nil {
			return
		}
		requests.Go(func() { // without a limit, as in net/http
			if err := db.Transaction(deposit.save); err != nil {
				fmt.Println("failed", deposit.Tag, err)
			} else {
				fmt.Println("ok", deposit.Tag, deposit.ID, deposit.Created)
			}
		})
	}
}

func quiet(db *gorm.DB, err error) *gorm.DB {
	check(err)
	db.Logger = logger.Discard
	return db
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// save loses an update unless FOR UPDATE reaches the server.
func (d *Deposit) save(tx *gorm.DB) error {
	if err := tx.First(&Account{}, d.AccountID).Error; err != nil {
		return err
	}
	var account Account
	if err := tx.Clauses(forUpdate).First(&account, d.AccountID).Error; err != nil {
		return err
	}
	if err := tx.Model(&account).Update("balance", account.Balance+1).Error; err != nil {
		return err
	}
	return tx.Create(d).Error
}
