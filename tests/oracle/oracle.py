#!/usr/bin/env python3
"""Runs random SQL programs on plain SQLite and through every front end of a cluster, and compares what they return.

A program that differs is shrunk and printed. Save the printed lines to a file to run them again with --replay.
"""

import argparse
import collections
import contextlib
import dataclasses
import http.client
import itertools
import os
import signal
import subprocess
import sys
import tempfile
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../cluster"))

import web_socket
from differences import is_intended
from forms import CLIENTS
from generate import generate
from program import Mismatch, Program
from reference import Reference
from servers import Servers

SHRINK_SECONDS = 20
BREAKDOWNS = (OSError, http.client.HTTPException, subprocess.TimeoutExpired, web_socket.Closed, ValueError, LookupError)


def judge(program, scratch):
    """The program without the steps that meet an intended difference, their outcomes on SQLite, and its database."""
    while True:
        with Reference(program, scratch) as reference:
            outcomes = []
            for index, step in enumerate(program.steps):
                outcomes.append(reference.run(step))
                if is_intended(program, step, outcomes[-1]):
                    program = dataclasses.replace(program, steps=program.steps[:index] + program.steps[index + 1 :])
                    break
            else:
                return program, outcomes, reference.contents()


def run(servers, program):
    """The program as far as it ran, and its first difference or None."""
    program, outcomes, contents = judge(program, servers.scratch)
    clients, index = {}, None
    try:
        servers.load(program.setup)
        for index, step in enumerate(program.steps):
            if step.connection not in clients:
                clients[step.connection] = CLIENTS[program.form](servers, program.users[step.connection])
            clients[step.connection].run(step, outcomes[index])
            if step.close:
                clients.pop(step.connection).close()
        index = None
        while clients:
            clients.popitem()[1].close()
        servers.check(contents)
        return program, None
    except Mismatch as found:
        mismatch = found
    except BREAKDOWNS as error:
        mismatch = Mismatch("no valid response", "a result", repr(error))
    try:
        for client in clients.values():
            with contextlib.suppress(Mismatch):
                client.close()
        servers.restore_settings()
        broken = False
    except (Mismatch, *BREAKDOWNS):
        broken = True
    if crashes := servers.crashes():
        mismatch = Mismatch("crash", "a result", "\n".join(crashes))
    if broken or crashes:
        servers.start()
    mismatch.step = index
    return dataclasses.replace(program, steps=program.steps[: None if index is None else index + 1]), mismatch


def without(items, index, count=1):
    return items[:index] + items[index + count :]


def renumbered(condition, removed):
    """The condition after a step of its batch was removed: a reference to it becomes one to the step before."""
    if not condition:
        return None
    if "step" in condition:
        return condition | {"step": max(0, condition["step"] - (condition["step"] >= removed))}
    if "cond" in condition:
        return condition | {"cond": renumbered(condition["cond"], removed)}
    if "conds" in condition:
        return condition | {"conds": [renumbered(part, removed) for part in condition["conds"]]}
    return condition


def simpler(program):
    """Programs with less in them, the boldest first."""
    replace, steps = dataclasses.replace, program.steps
    for count in (8, 3, 1):
        for index in range(0, len(steps), count) if len(steps) > count else ():
            yield replace(program, steps=without(steps, index, count))
    for index, step in enumerate(steps):
        variants = [replace(step, node="leader")]
        for removed in range(len(step.statements)) if len(step.statements) > 1 else ():
            rest = enumerate(without(step.statements, removed))
            kept = (replace(s, condition=renumbered(s.condition, removed) if i else None) for i, s in rest)
            variants.append(replace(step, statements=tuple(kept)))
        variants.append(replace(step, statements=tuple(replace(s, condition=None) for s in step.statements)))
        for variant in variants:
            if variant != step:
                yield replace(program, steps=(*steps[:index], variant, *steps[index + 1 :]))
    for index in reversed(range(len(program.setup))):
        yield replace(program, setup=without(program.setup, index))
    if set(program.users) != {"all"}:
        yield replace(program, users=("all",) * len(program.users))


def shrink(servers, program, mismatch):
    deadline, start, progress = time.monotonic() + SHRINK_SECONDS, 0, False
    while time.monotonic() < deadline:
        candidate = next(itertools.islice(simpler(program), start, None), None)
        if candidate is None:
            if not progress:
                break
            start, progress = 0, False
            continue
        smaller, found = run(servers, candidate)
        if found and found.signature == mismatch.signature:
            program, mismatch, progress = smaller, found, True
        else:
            start += 1
    return program, mismatch


def programs(options):
    """Each with the arguments that run it alone."""
    if options.replay:
        for name in options.replay:
            with open(name) as file:
                yield f"--replay {name}", Program.parse(file.read())
        return
    first, _, last = (options.seeds or str(time.time_ns() // 1000 % 10**12)).partition("-")
    forms = options.form or list(CLIENTS)
    deadline = time.monotonic() + options.seconds if options.seconds else None
    for seed in itertools.count(int(first)) if deadline and not last else range(int(first), int(last or first) + 1):
        if deadline and time.monotonic() > deadline:
            return
        form = forms[seed % len(forms)]
        yield f"--seeds {seed} --form {form}", generate(seed, form)


def search(servers, options):
    ran, failures, statements = collections.Counter(), collections.Counter(), 0
    with contextlib.suppress(KeyboardInterrupt):
        for name, generated in programs(options):
            program, mismatch = run(servers, generated)
            ran[program.form] += 1
            statements += sum(len(step.statements) for step in program.steps)
            if not mismatch:
                continue
            failures[mismatch.signature] += 1
            if failures[mismatch.signature] == 1:
                if len(failures) <= options.shrink:
                    program, mismatch = shrink(servers, program, mismatch)
                print(f"\nDIFFERENT ({name}, program {ran.total()}): {mismatch}\n{program.text()}", flush=True)
    print(f"\n{ran.total()} programs ({', '.join(f'{form} {n}' for form, n in ran.items())}), {statements} statements")
    print(f"{failures.total()} differed from SQLite")
    for signature, count in failures.most_common():
        print(f"{count:7}  {signature}")
    return not failures


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, help="search for this long (default: 60), from a new seed")
    parser.add_argument("--seeds", metavar="A[-B]", help="run these seeds; with --seconds, A is the first")
    parser.add_argument("--form", action="append", choices=list(CLIENTS), help="only this front end (repeatable)")
    parser.add_argument("--replay", nargs="+", metavar="FILE", help="run programs that were printed earlier")
    parser.add_argument("--shrink", type=int, default=100, metavar="N", help="shrink only the first N differences")
    parser.add_argument("--database", choices=("prefix", "login"), help="use a named database: /d/x/, or by login")
    parser.add_argument("--relay", action="store_true", help="replace the follower by a node without a copy")
    options = parser.parse_args()
    if options.relay and not options.database:
        parser.error("--relay requires --database")
    if not options.seeds and not options.seconds:
        options.seconds = 60
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # print the summary and stop the nodes
    # Durability is not tested here, and syncing a disk would take most of the time.
    memory = "/dev/shm" if os.path.isdir("/dev/shm") else None
    with tempfile.TemporaryDirectory(prefix="rq-oracle-", dir=memory) as path:
        servers = Servers(path, options.database, options.relay)
        try:
            servers.start()
            return 0 if search(servers, options) else 1
        finally:
            servers.stop()


if __name__ == "__main__":
    sys.exit(main())
