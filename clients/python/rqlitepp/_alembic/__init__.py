"""What the Alembic integration adds to the SQLAlchemy dialect. Importing impl.py installs it."""
