// The versions with which go vet reads these programs. ./dev clients builds them with the newest versions.
module clients.test

go 1.19

require (
	github.com/google/uuid v1.6.0
	github.com/lib/pq v1.10.9
	github.com/pressly/goose/v3 v3.16.0
	github.com/rqlite/gorqlite v0.0.0-20261020015727-7224ce2bd419
	gorm.io/driver/sqlite v1.6.0
	gorm.io/gorm v1.30.0
	rqlitepp v0.0.0
	rqlitepp/rqlitegorm v0.0.0
)

require (
	github.com/jinzhu/inflection v1.0.0 // indirect
	github.com/jinzhu/now v1.1.5 // indirect
	github.com/mattn/go-sqlite3 v1.14.22 // indirect
	github.com/sethvargo/go-retry v0.2.4 // indirect
	go.uber.org/multierr v1.11.0 // indirect
	golang.org/x/sync v0.9.0 // indirect
	golang.org/x/text v0.20.0 // indirect
)

replace rqlitepp => ../../clients/go

replace rqlitepp/rqlitegorm => ../../clients/go/rqlitegorm
