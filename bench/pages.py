"""The group `pages`: the latency of a web page with ten queries, on a quiet cluster with a real network's delays.

The figure is the inverse of the median latency, so its ratio is PostgreSQL's latency divided by ours.
"""

import functools
from pathlib import Path

import tpcb
from application_cluster import ApplicationCluster
from drivers import program
from load import Outcome
from network import Network, start_postgres
from rows import Row
from servers import free_port
from stand import Stand

GROUP = "pages"
DESCRIPTION = "1 / latency of ten queries in Go with TLS, five times a second, 2 ms per round trip"
ROUND_TRIP_MS = 2


@functools.cache
def network_of(stand: Stand) -> Network:
    stand.admit_other_users()
    folder = Path(stand.new_folder())
    folder.mkdir()
    return Network(folder, stand.clients)


@functools.cache
def cluster_url(stand: Stand) -> str:
    """The relays take the addresses that the nodes advertise."""
    network = network_of(stand)
    cluster = ApplicationCluster(stand.binary, stand.new_folder())
    for node in cluster.nodes:
        http, raft = free_port(), free_port()
        network.link_to(http, "client", node.http)
        network.link_to(raft, "peer", node.raft)
        node.http, node.raft = http, raft
    network.cleanup.callback(cluster.stop)
    cluster.start()
    tpcb.create_tables(cluster.leader)
    cluster.settle()
    return cluster.go_url()


@functools.cache
def postgres_url(stand: Stand) -> str:
    return start_postgres(network_of(stand))


def measure(stand: Stand, driver: str) -> Outcome:
    url = postgres_url(stand) if driver == "pgx" else cluster_url(stand)
    network_of(stand).set_delays("CP", ROUND_TRIP_MS)
    outcome = tpcb.Generator([program("tpcb"), driver, url], 0, "page").run(1, stand.seconds)
    network_of(stand).set_delays("", 0)
    assert outcome.p50_ms
    outcome.value = 1000 / outcome.p50_ms
    return outcome


PAGES = [
    Row("pgx-page", f"PostgreSQL: {DESCRIPTION}", GROUP, lambda s: measure(s, "pgx"), baseline=True, disk_gb=0.5),
    Row("go-page", DESCRIPTION, GROUP, lambda s: measure(s, "rqlitepp"), "pgx-page", disk_gb=0.3),
]
