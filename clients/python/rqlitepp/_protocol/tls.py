"""The TLS settings for a new connection. They follow the files of the URL."""

import logging
import ssl
from pathlib import Path

from .._errors import InterfaceError

_loaded: dict[tuple[str | None, ...], tuple[object, ssl.SSLContext]] = {}
_failures: dict[tuple[str | None, ...], str] = {}  # of the latest attempt to load them again


def context_for(ca: str | None, cert: str | None, key: str | None) -> ssl.SSLContext:
    """Files that cannot be loaded are an error only if this process has never loaded them."""
    files = (ca, cert, key)
    try:
        # gevent replaces the class, and a context of the earlier one fails with its sockets.
        version = (ssl.SSLContext, [Path(file).read_bytes() for file in files if file])
        if files not in _loaded or _loaded[files][0] != version:
            context = ssl.create_default_context(cafile=ca)
            if cert:
                context.load_cert_chain(cert, key)
            _loaded[files] = version, context
        _failures.pop(files, None)
    except OSError as error:
        if error.errno is None:  # from a signal handler
            raise
        failure = f"cannot load {', '.join(filter(None, files))}: {error}"
        if files not in _loaded:
            raise InterfaceError(failure) from error
        if _failures.get(files) != failure:
            _failures[files] = failure
            logging.getLogger("rqlitepp").warning("%s; the earlier contents stay in use", failure)
    return _loaded[files][1]
