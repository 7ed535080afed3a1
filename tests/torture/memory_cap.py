"""A memory limit for one process, as a container has it: a control group below this process's own.

The kernel then kills a process that exceeds the limit, and charges it for its page cache. Where no group can be
created, RLIMIT_DATA stands in, which makes allocations fail instead.
"""

import contextlib
import os

LIMIT_FILES = {"memory": "memory.limit_in_bytes", "": "memory.max"}  # by the controller list: version 1, version 2


class MemoryCap:
    def __init__(self, name, limit):
        self.group = _create_group(f"rq-torture-{os.getpid()}-{name}", limit)
        self.kind = "control group" if self.group else "RLIMIT_DATA"
        enter = f'echo $$ > "{self.group}/cgroup.procs"' if self.group else f"ulimit -d {limit >> 10}"
        self.prefix = ["sh", "-c", enter + ' && exec "$@"', "sh"]  # of the command to run

    def close(self):
        """After the process has ended."""
        if self.group:
            os.rmdir(self.group)


def _create_group(name, limit):
    with open("/proc/self/cgroup") as file:
        own = dict(line.strip().split(":", 2)[1:] for line in file)
    for controllers in LIMIT_FILES.keys() & own.keys():
        group = os.path.join("/sys/fs/cgroup", controllers, own[controllers].lstrip("/"), name)
        if not os.path.exists(os.path.dirname(group) + "/cgroup.procs"):
            continue
        try:
            os.mkdir(group)
            with open(os.path.join(group, LIMIT_FILES[controllers]), "r+") as file:
                file.write(str(limit))
            return group
        except OSError:
            with contextlib.suppress(OSError):
                os.rmdir(group)
    return None
