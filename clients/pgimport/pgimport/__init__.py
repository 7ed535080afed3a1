"""rqlite-pg-import. It needs only the standard library of Python 3.10, and uses one transaction.

Reading:      dump (statements and rows), inserts, syntax (tokens), catalog (PostgreSQL's schema)
Converting:   values (PostgreSQL's text), stacks (how each driver stores it), columns, bulk (the same, but faster)
Translating:  expressions, checks, patterns (regular expressions), characters, letter_case
Writing:      tables (DDL), rows, validation (of checks), sequences
Running:      cli, importer, progress, report
"""
