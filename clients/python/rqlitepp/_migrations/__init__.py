"""Schema changes and backfills on a connection, independent of Django and Alembic."""
