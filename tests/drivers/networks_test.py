#!/usr/bin/env python3
"""All drivers continue on every route to a cluster, whatever fails on it (docs/design/0028-drivers.md).

In each cell of the matrix, the drivers work at the same time. No request may fail, and each write must be stored once.
With RQ_LONG, it runs all cells and limits a pause to five seconds. Otherwise it runs a sample, with a limit that only
tells a slow machine from a driver that waits for TCP or a proxy to give up.
"""

import contextlib
import functools
import itertools
import os
import shutil
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from adapters import Driver
from private_network import ADDRESSES, NAME, PROXY, ROUTES, VIRTUAL, Network, enter_namespaces, replace

# isort: split
from harness import COMMIT_SEED, LONG, only_if, run_tests, wait_for

DRIVERS = ("python", "python_asyncio", "go", "java", "typescript")
PAUSE_SECONDS_MAX = 5 if LONG else 40
IDLE_SECONDS = 2.2  # after which a driver distrusts a connection
resources = contextlib.ExitStack()


@functools.cache
def shared_network():
    return resources.enter_context(Network())


class Application:
    """One driver with a thread of its own, so that a statement that hangs fails the test."""

    def __init__(self, name, url, environment):
        with mock.patch.dict(os.environ, RQ_DRIVER=name, **environment):
            self.driver = Driver(url)
        self.name, self.values, self.pause, self.thread = name, [], 0.0, ThreadPoolExecutor(1)

    def run(self, sql):
        begun = time.monotonic()
        response = self.driver.ask({"sql": sql, "parameters": []})
        assert "error" not in response, (self.name, sql, response)
        self.pause = max(self.pause, time.monotonic() - begun)

    def insert(self):
        self.values.append(f"{self.name} {len(self.values)}")
        self.run(f"INSERT INTO t VALUES('{self.values[-1]}')")

    def work(self):
        self.insert()
        self.run("BEGIN IMMEDIATE")
        self.insert()
        self.run("COMMIT")
        self.run("SELECT count(*) FROM t")


class Applications(list):
    def start(self, work):
        return [each.thread.submit(work, each) for each in self]

    def finish(self, futures):
        for each, future in zip(self, futures, strict=True):
            wait_for(future.done, f"{each.name} to finish its statements", 50)
            future.result()

    def run(self, work=Application.work):
        self.finish(self.start(work))

    def during(self, fault):
        """They work before and during the fault, and then complete three more rounds."""
        has_happened = threading.Event()

        def work(each):
            while not has_happened.wait(0.01):
                each.work()
            for _ in range(3):
                each.work()

        before, futures = sum(len(each.values) for each in self), self.start(work)
        try:
            wait_for(lambda: sum(len(each.values) for each in self) > before + 2 * len(self), "some work")
            fault()
        finally:
            has_happened.set()
        self.finish(futures)


@contextlib.contextmanager
def applications(title, hosts, options="", database="main", **environment):
    network, started = shared_network(), Applications()
    network.heal()
    leader = network.cluster.leader()
    for transaction in leader.json("GET", "/activity")["transactions"]:  # of a test that has failed
        leader.request("POST", "/activity/cancel", {"id": transaction["id"]})
    leader.json("POST", f"/d/{database}/db/execute", ["DROP TABLE IF EXISTS t", "CREATE TABLE t(v)"])
    shutil.copy(network.ca, network.folder / "client.pem")
    url = f"rqlites://{hosts}/{database}?ca={network.folder}/client.pem{options}"
    with contextlib.ExitStack() as drivers:
        for name in DRIVERS:
            started.append(each := Application(name, url, environment))
            drivers.callback(each.thread.shutdown)
            assert not drivers.enter_context(each.driver).failure, (name, each.driver.failure)
        started.run(lambda each: each.run("PRAGMA busy_timeout=60000"))
        started.run()
        yield network, started
    print(f"     {' '.join(f'{each.pause:5.2f}' for each in started)} s: {title}", flush=True)
    network.heal()
    rows = leader.json("POST", f"/d/{database}/db/query?level=strong", ["SELECT v FROM t"])["results"][0]["values"]
    assert sorted(rows) == sorted([value] for each in started for value in each.values)
    assert max(each.pause for each in started) < PAUSE_SECONDS_MAX, title


def lose_each_machine(lose, network, started, _):
    """A connection keeps its node until that fails, so each driver is hit. So is the leader."""
    for node in network.cluster.nodes:
        started.during(functools.partial(lose, network, node))
        network.heal()


def forget_idle_connections(network, started, _):
    time.sleep(IDLE_SECONDS)
    network.cut_connections("drop")
    started.run()


def replace_the_authority(network, started, proxy):
    """By the steps of the manual. Afterward, the applications' file is damaged and then deleted."""

    def serves(node):
        return identity.startswith(ssl.get_server_certificate((node.host, node.http)))

    def reconnect():
        if proxy:
            network.start_proxy(proxy)
        else:
            network.cut_connections("tcp flags & rst == 0 reject with tcp reset")

    (trusted, identity), own = network.new_authority(), network.folder / "client.pem"
    former = own.read_text()
    for file in (network.ca, own):
        replace(file, file.read_text() + trusted)
    started.during(reconnect)
    replace(network.identity, identity)
    wait_for(lambda: all(map(serves, network.cluster.nodes)), "the nodes to load their certificate")
    network.start_proxy(proxy)
    for file in (network.ca, own):
        replace(file, trusted)
    for damage in (lambda: None, lambda: replace(own, former + trusted[:200]), own.unlink):
        damage()
        started.during(reconnect)


FAULTS = {
    "a killed machine": functools.partial(lose_each_machine, lambda _, node: node.kill()),
    "a frozen machine": functools.partial(lose_each_machine, lambda _, node: node.freeze()),
    "a vanished machine": functools.partial(lose_each_machine, Network.vanish),
    "a forgotten idle connection": forget_idle_connections,
    "a replaced CA": replace_the_authority,
}


def run_cell(route, fault):
    hosts, proxy = ROUTES[route]
    shared_network().heal()
    shared_network().start_proxy(proxy)
    with applications(f"{route}, {fault}", hosts) as (network, started):
        FAULTS[fault](network, started, proxy)


CELLS = list(itertools.product(ROUTES, FAULTS))
ALWAYS = [("nginx in HTTP mode", "a frozen machine"), ("a list of hosts", "a replaced CA")]
for cell in CELLS if LONG else [*ALWAYS, CELLS[COMMIT_SEED % len(CELLS)]]:
    globals()["test_" + "_with_".join(cell).lower().replace(" ", "_")] = functools.partial(run_cell, *cell)


@contextlib.contextmanager
def waiting_behind_a_lock(started, nodes):
    """Yields a function that checks that the same transactions still wait after four more probes of each driver."""

    ask = nodes[0].json

    def waiters():
        return {each["id"]: each["sql"] for each in ask("GET", "/activity")["transactions"] if not each["write_lock"]}

    def probes():
        return sum(node.json("GET", "/debug/vars")["http"]["num_readyz"] for node in nodes)

    def outlast_probes():
        before = probes()
        wait_for(lambda: waiters() != first or probes() > before + 4 * len(started), "the probes")
        assert waiters() == first, (first, waiters())

    holder = ask("POST", "/db/session", ["BEGIN IMMEDIATE", "DELETE FROM t WHERE 0"])
    futures = started.start(lambda each: (each.run("BEGIN"), each.insert(), each.run("COMMIT")))
    first = wait_for(lambda: len(found := waiters()) == len(started) and found, "all to wait")
    yield outlast_probes
    ask("POST", "/db/session?session=" + holder["session"], ["COMMIT"])
    started.finish(futures)
    for each in started:
        each.pause = 0


@only_if(LONG, "./dev release-check")  # a probe that takes a second would end the statement
def test_a_long_statement_continues_although_new_connections_reach_other_nodes():
    """Once probes have begun, the address leads to all nodes, and then only to a frozen one without a statement."""
    network = shared_network()
    network.heal()
    leader, (follower, other) = network.cluster.leader(), network.cluster.followers()
    network.balance([leader.host, follower.host])
    with applications("a long statement", VIRTUAL) as (_, started):
        with waiting_behind_a_lock(started, [leader, follower]) as outlast_probes:
            outlast_probes()
            network.balance(ADDRESSES)
            outlast_probes()
            other.freeze()
            network.balance([other.host])
            outlast_probes()
            network.balance([leader.host])
        network.balance(ADDRESSES)


@only_if(LONG, "./dev release-check")
def test_a_long_statement_continues_behind_round_robin_while_another_node_is_frozen():
    network = shared_network()
    network.start_proxy("nginx")
    with applications("a long statement behind nginx", PROXY + ":5002") as (_, started):
        leader, (follower, other) = network.cluster.leader(), network.cluster.followers()
        other.freeze()
        with waiting_behind_a_lock(started, [leader, follower]) as outlast_probes:
            for _ in range(3):
                outlast_probes()


@only_if(LONG, "./dev release-check")
def test_a_frozen_node_without_a_copy_of_the_database_is_noticed():
    network = shared_network()
    network.heal()
    relay, *copies = network.cluster.nodes
    assert relay.request("PUT", "/databases/shop", {"nodes": [node.id for node in copies]})[0] == 201
    network.balance([relay.host])
    with applications("a frozen relay", VIRTUAL, database="shop") as (_, started):
        network.balance(ADDRESSES)
        started.during(relay.freeze)
    relay.request("DELETE", "/databases/shop")


def test_a_connection_that_dies_while_it_is_in_use_is_replaced():
    with applications("a dropped connection", VIRTUAL) as (network, started):
        started.during(lambda: network.cut_connections("drop"))


@only_if(LONG, "./dev release-check")
def test_a_name_is_resolved_again_after_a_failure():
    network = shared_network()
    network.resolve_to(ADDRESSES[:1] + ["10.0.0.200"])
    try:
        # By default, a JVM keeps the addresses of a name for 30 s.
        with applications("a name with new addresses", NAME, _JAVA_OPTIONS="-Dsun.net.inetaddr.ttl=0") as (_, started):
            network.resolve_to(ADDRESSES[1:])
            time.sleep(5)  # for so long, Go keeps the contents of /etc/hosts
            started.during(network.cluster.nodes[0].kill)
    finally:
        network.resolve_to(ADDRESSES)


def test_a_proxy_that_closes_its_connections_to_the_nodes_aborts_no_transaction():
    """HAProxy forwards Keep-Alive, and by default adds no header. This one closes idle connections sooner."""
    network = shared_network()
    network.start_proxy(
        "haproxy",
        "listen rqlite\n mode http\n bind :5002 ssl crt /etc/rqlite/certificate-and-key.pem\n"
        f" server n1 {ADDRESSES[0]}:4001 ssl verify none pool-purge-delay 20ms\n",
    )

    def work(each):
        each.run("BEGIN IMMEDIATE")
        each.insert()
        each.insert()
        time.sleep(0.3)  # the application's own work
        each.run("COMMIT")

    with applications("HAProxy closes connections", PROXY + ":5002", "&replay=off") as (_, started):
        started.run(work)


if __name__ == "__main__":
    enter_namespaces()
    print("     the longest pauses of " + ", ".join(DRIVERS))
    with resources:
        run_tests("networks", globals())
