"""Applications that move from PostgreSQL with rqlite-pg-import."""

CLIENTS = {}
