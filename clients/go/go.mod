module rqlitepp

go 1.19
