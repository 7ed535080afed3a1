package rqlitegorm_test

import (
	"fmt"
	"log"
	"os"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"

	"rqlitepp/rqlitegorm"
)

// The URL of a disposable database, such as rqlite://localhost:4001?transaction_mode=read_committed.
var url = os.Getenv("RQLITEPP_TEST_URL")

type Product struct {
	ID    int64
	Stock int
}

// FOR UPDATE prevents other transactions from changing the stock between the query and the update.
func Example() {
	db, err := gorm.Open(rqlitegorm.Open(url), &gorm.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if err := db.AutoMigrate(&Product{}); err != nil {
		log.Fatal(err)
	}
	product := Product{Stock: 5}
	if err := db.Create(&product).Error; err != nil {
		log.Fatal(err)
	}
	err = db.Transaction(func(tx *gorm.DB) error {
		var current Product
		forUpdate := clause.Locking{Strength: clause.LockingStrengthUpdate}
		if err := tx.Clauses(forUpdate).First(&current, product.ID).Error; err != nil {
			return err
		}
		return tx.Model(&current).Update("stock", current.Stock-1).Error
	})
	if err != nil {
		log.Fatal(err)
	}
	err = db.First(&product).Error
	fmt.Println(product.Stock, err)
	// Output: 4 <nil>
}
