"""Connections on the Raft port, with the frames of docs/formats/peer-wire.md."""

import contextlib
import time

import databases_harness as databases
from doors_test import field, frame
from harness import wait_for
from trial import MIB, assert_closed_after, closed, held, running, send, waits

HELLO = frame(1, 0, field(1, 1) + field(2, 2))  # of a call channel
REQUEST, MORE = 20, 1
NODE_META = frame(REQUEST, 1, field(1, 1) + field(2, 60_000))


def connect(node, *frames):
    return send(node, *frames, port=node.raft)


def is_served(connection):
    with contextlib.suppress(ConnectionError):
        connection.sendall(NODE_META)
        return bool(connection.recv(4096))
    return False


def peer_connections(total, per_database, unidentified):
    with running(1) as cluster:
        node = cluster.nodes[0]
        with held() as silent:
            silent += [connect(node) for _ in range(unidentified)]
            with connect(node, HELLO) as identified:
                assert is_served(identified) and closed(silent) == silent[:1]
        with held() as connections:
            for name, most in (("a", total), ("b", total + per_database)):
                while len(connections) < most:
                    connections.append(connect(node, HELLO))
                    assert is_served(connections[-1]), len(connections)
                with connect(node, HELLO) as refused:
                    assert not is_served(refused) and not closed(connections)
                databases.create_marked(node, name)
        databases.add_node(cluster).wait_ready()


@waits
def time_to_identify(seconds):
    with running(1) as cluster:
        assert_closed_after([(seconds, lambda: connect(cluster.nodes[0]))])


def incoming_messages(total, _):
    part = frame(REQUEST, 1, bytes(MIB), MORE)
    # With less memory the budget drops the messages first.
    with running(1, "-memory-limit", "16GiB") as cluster, held() as senders:
        node = cluster.nodes[0]
        senders += [connect(node, HELLO, *[part] * (total // 4 // MIB - 2)) for _ in range(4)]
        wait_for(lambda: node.status()["memory"]["work"] >= 5 * (total - 8 * MIB), "the messages to arrive")
        assert not closed(senders)
        senders.append(connect(node, HELLO, *[part] * 10))
        assert wait_for(lambda: closed(senders), "a closed connection") == senders[4:]
        with connect(node, HELLO) as small:
            assert is_served(small)


@waits
def idle_calls(at_caller, at_receiver):
    """A named database has connections of its own, on which an idle follower makes no calls."""

    def sockets():
        return {target for target in databases.descriptors(caller) if target.startswith("socket:")}

    with running(2) as cluster:
        databases.create_marked(cluster.nodes[0], "a")
        assert_closed_after([(at_receiver, lambda: connect(cluster.nodes[0], HELLO))])
        copies = [databases.Scoped(node, "a") for node in cluster.nodes]
        (caller,) = (copy for copy in copies if copy.state() != "Leader")
        before, begun = sockets(), time.monotonic()
        caller.execute("DELETE FROM t")
        opened = sockets() - before
        wait_for(lambda: not opened & sockets(), "the caller to close its connection", at_caller + 25, 0.2)
        assert time.monotonic() - begun >= at_caller
        caller.execute("DELETE FROM t")
