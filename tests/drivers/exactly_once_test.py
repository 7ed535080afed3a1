#!/usr/bin/env python3
"""Enumerates the faults of each message of a few short sessions, and compares every report with the database
(docs/design/0031-routing.md#testing). RQ_DRIVER names the driver.

All single faults are tried. Of the pairs and of the faults during an event, each commit tries another sample; RQ_LONG
tries all, and RQ_SAMPLE so many of each kind. Without either, only the Python driver takes all three paths.
"""

import collections
import contextlib
import functools
import itertools
import json
import os
import random
import socket
import sqlite3
import struct
import sys
import uuid

from adapters import HERE, Driver
from faulty_network import FAULTS, HTTP_FAULTS, STALLS, HttpProxy, Network, PeerProxy, deliver

sys.path.append(str(HERE.parent / "cluster"))
from harness import COMMIT_SEED, LONG, Cluster, run_tests, wait_for  # noqa: E402
from history_harness import shifted_clock  # noqa: E402

SAMPLE = sys.maxsize if LONG else int(os.environ.get("RQ_SAMPLE", "4"))
ALL_PATHS = LONG or "RQ_SAMPLE" in os.environ or os.environ.get("RQ_DRIVER", "python") == "python"
WRITE, READ = "INSERT INTO t(v) VALUES(?) RETURNING v", "SELECT ?"
# Each inner list takes effect completely or not at all.
SESSIONS = {
    "autocommit": [[WRITE], [WRITE]],
    "commit": [["BEGIN IMMEDIATE", WRITE, READ, "COMMIT"]],
    "rollback": [["BEGIN", WRITE, "ROLLBACK"], ["BEGIN", WRITE, WRITE, "COMMIT"]],
}
resources = contextlib.ExitStack()
dice = random.Random(f"{COMMIT_SEED} {os.environ.get('RQ_DRIVER')}")
values = (f"{number:08}" for number in itertools.count())


class PlainClient:
    """Like a Driver, but it has no keys and never retries."""

    def __init__(self, node, route):
        self.node, self.route = node, route

    def ask(self, command):
        [value] = command["parameters"]
        sql = command["sql"].replace("?", f"'{value}'")
        body = {"stmt": {"sql": sql}} if self.route == "/v1/execute" else [sql]
        status, text = self.node.request("POST", "/d/shop" + self.route, body)
        return {"rows": [[value]]} if status == 200 and value in text else {"error": "OUTCOME_UNKNOWN", "message": text}


class Judge:
    """The database shop is on three of four nodes."""

    def __init__(self, prefix=()):
        self.network = resources.enter_context(Network())
        cluster = resources.enter_context(Cluster(4, ["-tx-drain-timeout", "0s", "-auto-optimize-int", "0"]))
        self.leader, self.follower, self.successor, self.relay = cluster.nodes
        for node in cluster.nodes:
            node.args += ["-raft-adv-addr", self.network.listen(PeerProxy, node)]
            join = None if node is self.leader else [self.leader.raft_addr]
            node.start(join, prefix=prefix).wait_ready()
        cluster.wait_voters(4)
        assert self.leader.request("PUT", "/databases/shop", {"nodes": ["n1", "n2", "n3"]})[0] == 201
        wait_for(lambda: all(node.request("GET", "/d/shop/readyz")[0] == 200 for node in cluster.nodes), "all copies")
        self.lead(self.leader)
        self.sql("CREATE TABLE t(v)")
        paths = [("leader", self.leader), ("follower", self.follower), ("relay", self.relay)]
        self.drivers = {
            path: resources.enter_context(Driver(f"rqlite://{self.network.listen(HttpProxy, node)}/shop"))
            for path, node in (paths if ALL_PATHS else [dice.choice(paths)])
        }
        self.findings, self.runs = collections.defaultdict(list), 0

    def sql(self, text):
        [result] = self.leader.json("POST", "/d/shop/db/request?level=strong", [text])["results"]
        assert "error" not in result, result
        return [row[0] for row in result.get("values", [])]

    def rows(self):
        return self.sql("SELECT v FROM t ORDER BY rowid")

    # ---- events

    def lead(self, node):
        def leads():
            if node.request("GET", "/d/shop/db/query?redirect&q=SELECT+1")[0] == 200:
                return True
            node.request("POST", "/d/shop/leader?wait", {"id": node.id})

        wait_for(leads, node.id + " to lead")

    def election(self):
        self.lead(self.successor)

    def two_elections(self):
        self.election()
        self.lead(self.leader)

    def load(self):
        """The same rows without the idempotency records, as from a dump."""
        self.two_elections()  # a load would wait for the open transaction
        with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as file:
            file.execute("CREATE TABLE t(v)")
            file.executemany("INSERT INTO t VALUES(?)", zip(self.rows()))
            assert self.leader.request("POST", "/d/shop/db/load", file.serialize())[0] == 200

    def expiry(self):
        request = b"POST /d/shop/db/execute HTTP/1.1\r\nHost: h\r\n"
        request += b'Idempotency-Key: %s\r\nContent-Length: 5\r\n\r\n[";"]'
        self.two_elections()
        [newest] = self.sql("SELECT max(number) FROM sqlite_rq_once")
        with contextlib.ExitStack() as stack:
            address = self.leader.host, self.leader.http
            connections = [stack.enter_context(socket.create_connection(address, 60)) for _ in range(100)]

            def expired():
                for _ in range(20):
                    for connection in connections:
                        connection.sendall(request % next(values).encode())
                    assert all(connection.recv(4096).startswith(b"HTTP/1.1 200") for connection in connections)
                return self.sql("SELECT min(number) FROM sqlite_rq_once")[0] > newest

            wait_for(expired, "the records to expire", 600, 0)

    # ---- one run

    def play(self, client, session, may_fail, options=None):
        """Returns the lists of values that the table may have."""
        possible = [[]]
        for statements in session:
            written, response = [], {}
            for sql in statements:
                parameters = [next(values)] if "?" in sql else []
                written += parameters if sql == WRITE else []
                response = client.ask({"sql": sql, "parameters": parameters, **(options or {})})
                if "error" in response:
                    self.check(may_fail, "a statement has failed", response)
                    break
                self.check(not parameters or response["rows"] == [parameters], "another request's response", response)
            if "error" in response and len(statements) > 1:
                # After a statement was canceled only for being slow, the planned stall can hit this one.
                client.ask({"sql": "ROLLBACK", "parameters": [], **({"cancel_after_ms": 2000} if options else {})})
            committed = [rows + written for rows in possible]
            if response.get("error") == "OUTCOME_UNKNOWN" and sql == statements[-1] != "ROLLBACK":
                possible += committed
            elif "error" not in response and statements[-1] != "ROLLBACK":
                possible = committed
        return possible

    def run(self, title, client, session, plan, event=None):
        """Returns the requests of all hops."""
        self.title, self.runs = (title, plan, event and event.__name__), self.runs + 1
        self.sql("DELETE FROM t")
        self.play(client, [[READ]], False)  # the client learns the present term
        self.network.begin(plan, event)
        cancel = {"cancel_after_ms": 50} if set(plan.values()) & set(STALLS) else None
        rejected_twice = list(plan.values()) == ["status_403"] * 2
        possible = self.play(client, session, cancel or rejected_twice or event in (self.load, self.expiry), cancel)
        requests = self.network.requests
        self.check(not self.network.outwaited, "an interruption was ignored")
        self.network.begin({})
        self.play(client, [[READ]], False)  # the outcomes are final from here on
        self.lead(self.leader)
        self.check((rows := self.rows()) in possible, "the table differs from the reports", rows, possible)
        self.send_again(requests)
        return requests

    def send_again(self, requests):
        """Late copies, also of the requests that were lost."""
        before = self.rows()
        for thread in [deliver(send) for _, send in requests]:
            thread.join(60)
        self.cancel_transactions()
        self.check((rows := self.rows()) == before, "a late request has taken effect", before, rows)

    def cancel_transactions(self):
        def open_ones():
            return self.leader.json("GET", "/d/shop/activity")["transactions"]

        with contextlib.suppress(AssertionError):  # a driver may be rolling back in the background
            wait_for(lambda: not open_ones(), "no open transaction", 0 if self.findings else 10)
            return
        for transaction in open_ones():
            self.check(False, "a transaction is left open", transaction)
            self.leader.request("POST", "/d/shop/activity/cancel", {"id": transaction["id"]})

    def check(self, holds, finding, *details):
        if not holds:
            self.findings[finding].append((self.title, *details))

    def __enter__(self):
        self.findings.clear()
        self.runs = 0
        return self

    def __exit__(self, kind, *_):
        print(f"     {self.runs} runs")
        summary = [f"{len(all_)} times: {finding}, such as {all_[:3]}" for finding, all_ in self.findings.items()]
        assert kind or not summary, "\n".join(summary)

    # ---- the enumeration

    def driver_cases(self):
        for (path, driver), (name, session) in itertools.product(self.drivers.items(), SESSIONS.items()):
            yield functools.partial(self.run, f"{name} through the {path}", driver, session)

    def cases(self):
        yield from self.driver_cases()
        for route in ("/db/request", "/db/session", "/v1/execute") * ALL_PATHS:
            yield functools.partial(self.run, f"{route} through the relay", PlainClient(self.relay, route), [[WRITE]])


shared_judge = functools.cache(Judge)


def plans_after(run, plan, faults=None):
    """The plans that add one later fault, also to an exchange that the earlier faults have caused."""
    return [
        {**plan, number: fault}
        for number, (hop, _) in enumerate(run(plan))
        if number > max(plan, default=-1)
        for fault in faults or (HTTP_FAULTS if hop == "client" else FAULTS)
    ]


def sample(choices):
    return dice.sample(choices, min(SAMPLE, len(choices)))


def test_each_single_fault():
    with shared_judge() as judge:
        for run in judge.cases():
            for plan in plans_after(run, {}):
                run(plan)


def test_pairs_of_faults():
    with shared_judge() as judge:
        for run in judge.cases():
            for first in sample(plans_after(run, {})):
                for plan in sample(plans_after(run, first)):
                    run(plan)


def test_a_proxy_that_rejects_twice():
    with shared_judge() as judge:
        for run in judge.driver_cases():
            for first in plans_after(run, {}, ["status_403"]):
                for plan in sample(plans_after(run, first, ["status_403"])):
                    run(plan)


def test_a_relay_does_not_resend_half_of_an_interactive_transaction():
    with shared_judge() as judge:
        requests = [{"type": "execute", "stmt": {"sql": sql}} for sql in ("BEGIN", "INSERT INTO t VALUES(1)", "COMMIT")]
        for number in range(3):
            judge.sql("DELETE FROM t")
            judge.network.begin({number: "lose_response"})
            status, text = judge.relay.request("POST", "/d/shop/v2/pipeline", {"requests": requests})
            judge.network.begin({})
            assert status == 500 or ("error" not in text and judge.rows() == [1]), text


def test_a_driver_can_replay_what_a_follower_has_rolled_back_for_its_closed_connection():
    with shared_judge() as judge:
        path = "/d/shop/db/session?replayable&request_number="
        token = judge.leader.json("POST", f"{path}1&transaction_id={uuid.uuid4().hex}", ["BEGIN IMMEDIATE"])["session"]

        def open_statements():
            return [one["sql"] for one in judge.leader.json("GET", "/d/shop/activity")["transactions"]]

        judge.network.begin({0: "stall_response"})
        with socket.create_connection((judge.follower.host, judge.follower.http), 60) as connection:
            body = json.dumps(["SELECT v FROM t"])
            head = f"POST {path}2&session={token} HTTP/1.1\r\nHost: h\r\nContent-Length: {len(body)}"
            connection.sendall(f"{head}\r\n\r\n{body}".encode())
            wait_for(lambda: open_statements() == ["SELECT v FROM t"], "the statement to run")
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        wait_for(lambda: judge.network.abandoned, "the follower to notice the reset")
        judge.network.begin({})
        wait_for(lambda: not open_statements(), "the rollback")
        resent = judge.leader.json("POST", f"{path}3&session={token}", ["SELECT v FROM t"])
        assert resent["cause"] == "disconnect", resent


def test_faults_during_elections_and_loads():
    with shared_judge() as judge:
        events = (judge.election, judge.two_elections, judge.load)
        for run in judge.cases():
            for plan, event in sample(list(itertools.product(plans_after(run, {}), events))):
                if pairs := plans_after(functools.partial(run, event=event), plan):
                    run(dice.choice(pairs), event)


def test_each_wait_of_a_driver_is_interrupted():
    with shared_judge() as judge:
        for run in judge.driver_cases():
            during_recovery = plans_after(run, dice.choice(plans_after(run, {}, FAULTS)), STALLS)
            for plan in plans_after(run, {}, STALLS) + sample(during_recovery):
                run(plan)


def test_requests_that_outlive_their_records():
    """The other tests need the real clock, because a fast one can stop the nodes' network timers."""
    with Judge(shifted_clock("+0 x100")) as judge:
        for event in (judge.expiry, judge.load):
            requests = [request for run in judge.cases() for request in run({})]
            judge.run(
                "a resend", next(iter(judge.drivers.values())), SESSIONS["autocommit"], {0: "lose_response"}, event
            )
            judge.send_again(requests)
            for driver in judge.drivers.values():  # those that were idle continue
                judge.play(driver, [[WRITE]], False)


if __name__ == "__main__":
    with resources:
        run_tests("exactly once", globals())
