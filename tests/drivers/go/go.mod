module adapter

go 1.19

require rqlitepp v0.0.0

replace rqlitepp => ../../../clients/go
