"""The meaning of PostgreSQL's SQL, as far as the Django and SQLAlchemy dialects share it. Pure."""
