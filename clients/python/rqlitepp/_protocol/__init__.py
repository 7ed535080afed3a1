"""A session that survives the loss of a node. It knows no framework, and ../_blocking.py or ../_streams.py runs it."""
