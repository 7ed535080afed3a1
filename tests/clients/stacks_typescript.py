"""The frameworks that run on the TypeScript driver."""

CLIENTS = {}
