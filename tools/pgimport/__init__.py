"""rqlite-pg-import. It needs only the standard library of Python 3.10, and uses one thread and one transaction.

Reading:     dump (statements and rows), syntax (tokens), catalog (PostgreSQL's schema)
Converting:  values (PostgreSQL's text), stacks (how each driver stores it), columns, expressions
Writing:     tables (DDL), rows, sequences
Running:     cli, importer, report
"""
