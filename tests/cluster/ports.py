"""The one source of loopback ports for all test suites, however many run at the same time.

A process leases blocks of ports by binding an abstract Unix socket for each block. The kernel releases the lease when
the process ends, even after SIGKILL. Like the ports themselves, leases are private to a network namespace.

A process never gets the same port twice, so a stopped node can restart on its ports. Thread-safe.
"""

import errno
import socket
import threading

FIRST, END = 10000, 32000  # below the ephemeral ports that the kernel gives to outgoing connections
BLOCK = 50

_lock = threading.Lock()
_leases = []
_unused = []  # ascending ports of the newest lease


def free_port():
    return free_ports(1)[0]


def free_ports(count):
    """Consecutive ports that nothing listens on."""
    assert 0 < count <= BLOCK
    with _lock:
        found = []
        while len(found) < count:
            if not _unused:
                _unused.extend(_lease_block())
                found = []
            port = _unused.pop(0)
            found = [*found, port] if _can_bind(port) else []
        return found


def _lease_block():
    for first in range(FIRST, END, BLOCK):
        lease = socket.socket(socket.AF_UNIX)
        try:
            lease.bind(f"\0rqlitepp-test-ports-{first}")
        except OSError as error:
            lease.close()
            if error.errno != errno.EADDRINUSE:
                raise
            continue
        _leases.append(lease)
        return range(first, first + BLOCK)
    raise RuntimeError(f"all ports from {FIRST} to {END} are leased to running tests")


def _can_bind(port):
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
