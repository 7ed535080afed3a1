module adapter

go 1.27

require rqlitepp v0.0.0

replace rqlitepp => ../../../clients/go
