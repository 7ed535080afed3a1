"""The compilers and types of the SQLAlchemy dialect, most of which serve compatibility=postgresql."""
