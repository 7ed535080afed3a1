"""The Go program of the group `statements`."""

from drivers import program


def command() -> list[str]:
    return [program("statements")]
