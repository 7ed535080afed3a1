#!/usr/bin/env python3
"""Nodes that find each other by -disco-mode: names in DNS, a key in Consul or etcd.

usage: discovery_test.py [name...]     (RQLITED; ETCD: another program than `etcd`)
"""
import contextlib
import json
import os
import random
import shutil
import socket
import ssl
import subprocess
import tempfile
import time
import types

from harness import BINARY, COMMIT_SEED, SHORT_TIMEOUTS, Cluster, free_port, run_tests, wait_for
from key_stores import Consul, Etcd
from name_server import Names
from secure_nodes import Authority

EXPECT = ["-bootstrap-expect", "3"]


def all_in_one_cluster(cluster):
    for node in cluster.live():
        node.wait_ready(90)  # leaders come and go on a machine that is starved
    cluster.wait_voters(len(cluster.live()), 90)
    leaders = {node.leader() for node in cluster.live()}
    assert len(leaders) == 1, leaders


def says(node, text, seconds=30):
    wait_for(lambda: text in node.log(), "%s says: %s" % (node.id, text), seconds, 0.05)


@contextlib.contextmanager
def folder():
    base = tempfile.mkdtemp(prefix="rq-discovery-", dir=os.environ.get("RQ_TEST_DIR"))
    try:
        yield base
    finally:
        shutil.rmtree(base)


# ---- DNS


def on_one_port(cluster):
    """As in containers: an address for each, and the same ports."""
    port = free_port()
    for number, node in enumerate(cluster.nodes):
        node.host, node.raft = "127.0.7.%d" % (number + 1), port


def test_dns():
    with Names() as names, Cluster(4) as cluster:
        on_one_port(cluster)
        service, late = "rqlite.nodes.test", cluster.nodes[3]
        # the search domain of the test completes the name
        flags = ["-disco-mode", "dns", "-disco-config", '{"name":"rqlite"}'] + EXPECT
        cluster.nodes[0].start(extra=flags)
        says(cluster.nodes[0], "publishNotReadyAddresses")
        names.zone[service] = [cluster.nodes[0].host]
        says(cluster.nodes[0], "resolved addresses")
        for node in cluster.nodes[1:3]:
            node.start(extra=flags)
            names.zone[service] = names.zone[service] + [node.host]
        all_in_one_cluster(cluster)
        cluster.nodes[0].execute("CREATE TABLE t(v)")

        names.zone[service] = names.zone[service] + [late.host]  # grown, with the same flags
        late.start(extra=flags).wait_ready()
        cluster.wait_voters(4)
        shown = late.status("disco")
        assert shown["mode"] == "dns" and shown["port"] == late.raft and shown["name"] == "rqlite", shown
        assert "%s:%d" % (late.host, late.raft) in shown["last_addresses"], shown

        moved = cluster.followers()[0]
        moved.kill()
        names.zone[service] = [node.host for node in cluster.live()] + ["127.0.7.9"]
        moved.host = "127.0.7.9"
        moved.start(extra=flags).wait_ready()
        wait_for(lambda: moved.rows("SELECT * FROM t", level="linearizable") == [], "the moved node is in it again")
        names.zone[service] = None  # who has data needs no name
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start(extra=flags)
        all_in_one_cluster(cluster)


def test_dns_srv():
    with Names() as names, Cluster(4) as cluster:
        flags = ["-disco-mode", "dns-srv", "-disco-config", '{"name":"a.test","service":"db"}']
        for node in cluster.nodes:
            names.zone[node.id + ".a.test"] = node.host
        names.zone["silent.a.test"] = None
        names.services["_db._tcp.a.test"] = [(node.id + ".a.test", node.raft) for node in cluster.nodes[:3]]
        names.services["_db._tcp.a.test"].append(("silent.a.test", 4002))
        replica = cluster.nodes[3]
        replica.start(extra=flags + ["-raft-non-voter"])
        says(replica, "waiting for a cluster")
        for node in cluster.nodes[:3]:
            node.start(extra=flags + EXPECT)
        for node in cluster.nodes:
            node.wait_ready()
        kinds = {n["id"]: n["voter"] for n in replica.json("GET", "/nodes?ver=2&nonvoters")["nodes"]}
        assert kinds == {"n1": True, "n2": True, "n3": True, "n4": False}, kinds
        assert replica.status("disco")["dns_name:"] == "_db._tcp.a.test"


# ---- a key


def lives_with(store, cluster, **config):
    """Three nodes come up through the store, lose disks and leaders; the key follows."""
    flags = ["-disco-mode", store.mode, "-disco-config", store.config(**config)]
    store.lost = 1  # the founder doesn't hear that it won
    for node in cluster.nodes:
        node.start(extra=flags)
    all_in_one_cluster(cluster)

    def key_names_leader():
        leader, note = cluster.leader(), store.note()
        wanted = {"id": leader.id, "addr": leader.raft_addr, "api_addr": "http://" + leader.http_addr}
        return {name: note[name] for name in wanted} == wanted

    wait_for(key_names_leader, "the key names the leader")
    cluster.any().execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(1)")
    before = cluster.leader()
    before.kill()
    wait_for(lambda: key_names_leader() and cluster.leader() is not before, "the key names the next leader")
    shutil.rmtree(before.dir)  # and comes back with an empty disk
    before.start(extra=flags).wait_ready()
    cluster.wait_voters(3)
    wait_for(lambda: before.rows("SELECT v FROM t", level="none") == [[1]], "it has the data again")
    if store.mode == "consul-kv":  # looked at every ten seconds: once will do
        store.remove()
        wait_for(lambda: store.note() and key_names_leader(), "the key is there again", 15)
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start(extra=flags)
    all_in_one_cluster(cluster)
    says(cluster.nodes[0], "preexisting node configuration detected, not registering with discovery service")
    wait_for(lambda: cluster.leader().status("disco")["last_contact"] > "2", "the leader looks at the key")
    assert before.status("disco")["mode"] == store.mode


def test_consul():
    with Consul() as consul, Cluster(3) as cluster:
        consul.token = "first"
        token = os.path.join(cluster.base, "token")
        with open(token, "w") as file:
            file.write("wrong\n")
        cluster.nodes[0].start(extra=["-disco-mode", "consul-kv", "-disco-config", consul.config(token_file=token)])
        says(cluster.nodes[0], "failed to get leader: %s responded with 403 Forbidden: Permission" % consul.addr)
        with open(token, "w") as file:
            file.write("first\n")  # is read anew
        cluster.nodes[0].wait_ready().stop()
        shutil.rmtree(cluster.nodes[0].dir)
        consul.remove()
        lives_with(consul, cluster, token_file=token)
        assert consul.tokens == {"wrong", "first"}, consul.tokens


def test_etcd():
    with Cluster(3) as cluster, Etcd(cluster.base) as etcd:
        lives_with(etcd, cluster)


def test_etcd_with_tls_and_users():
    with Cluster(2) as cluster:
        authority = Authority(cluster.base, "ours")
        cert, key = authority.issue("etcd")
        context = ssl.create_default_context(cafile=authority.ca)
        with Etcd(cluster.base, types.SimpleNamespace(cert=cert, key=key, context=context)) as etcd:
            etcd.ask_for_users('pa"ss')
            os.environ["RQ_PASSWORD"] = 'pa"ss'  # a variable can't break out of its string
            more = {"username": "root", "password": "$RQ_PASSWORD"}
            nobody = "127.0.0.1:%d" % free_port()
            for node, tls in zip(cluster.nodes, ({"ca_file": authority.ca}, {"ca_pem": open(authority.ca).read()})):
                config = os.path.join(cluster.base, node.id + ".json")
                with open(config, "w") as file:
                    file.write(etcd.config(tls_config=tls, **more).replace("[", '["https://%s",' % nobody))
                node.start(extra=["-disco-mode", "etcd-kv", "-disco-config", config])
            all_in_one_cluster(cluster)
            assert etcd.note()["id"] == cluster.leader().id
            stranger = Cluster(1, base=os.path.join(cluster.base, "stranger")).nodes[0]
            os.makedirs(os.path.dirname(stranger.dir))
            cluster.nodes.append(stranger)
            stranger.start(extra=["-disco-mode", "etcd-kv", "-disco-config", etcd.config(**more)])
            says(stranger, "the server's certificate is not trusted")


def test_consul_on_a_unix_socket():
    with Cluster(2) as cluster:
        path = os.path.join(cluster.base, "consul.sock")
        for node in cluster.nodes:
            node.start(extra=["-disco-mode", "consul-kv", "-disco-config", json.dumps({"address": "unix://" + path})])
        says(cluster.nodes[0], "unix://%s: no such file or directory" % path)
        with Consul(path) as consul:
            all_in_one_cluster(cluster)
            assert consul.note()["id"] == cluster.leader().id


def forms_over_grpc(cluster, etcd, config):
    """The key is created, read and replaced; afterwards etcd's gateway must show the new leader."""
    for node in cluster.nodes:
        node.start(extra=["-disco-mode", "etcd-kv", "-disco-config", config])
    all_in_one_cluster(cluster)
    first = cluster.leader()
    assert first.request("POST", "/leader?wait")[0] == 200
    second = wait_for(lambda: cluster.leader() is not first and cluster.leader(), "another leader")
    says(second, "updated Leader")
    for node in cluster.nodes:
        node.kill()
    etcd.restart()
    return second


def test_etcd_without_its_gateway():
    """As etcd 3.4 runs with --config-file."""
    with Cluster(2) as cluster, Etcd(cluster.base) as etcd:
        etcd.ask_for_users("secret")
        etcd.restart("--enable-grpc-gateway=false")
        node = cluster.nodes[0]
        node.start(extra=["-disco-mode", "etcd-kv", "-disco-config", etcd.config(username="root", password="wrong")])
        says(node, "authentication failed")
        node.kill()
        leader = forms_over_grpc(cluster, etcd, etcd.config(username="root", password="secret"))
        wait_for(lambda: etcd.log_in("secret"), "etcd is back")
        assert etcd.note()["id"] == leader.id


def test_etcd_whose_users_are_the_common_names_of_certificates():
    with Cluster(2) as cluster:
        authority = Authority(cluster.base, "ours")
        cert, key = authority.issue("etcd")
        context = ssl.create_default_context(cafile=authority.ca)
        with Etcd(cluster.base, types.SimpleNamespace(cert=cert, key=key, context=context)) as etcd:
            etcd.ask_for_users("secret")
            etcd.restart("--client-cert-auth", "--trusted-ca-file", authority.ca)

            def config(name):
                cert_file, key_file = authority.issue(name, cn=name)
                return etcd.config(tls_config={"ca_file": authority.ca, "cert_file": cert_file, "key_file": key_file})

            node = cluster.nodes[0].start(extra=["-disco-mode", "etcd-kv", "-disco-config", config("stranger")])
            says(node, "permission denied")
            node.kill()
            leader = forms_over_grpc(cluster, etcd, config("root"))
            wait_for(lambda: etcd.log_in("secret"), "etcd is back")
            assert etcd.note()["id"] == leader.id


def test_one_cluster_whoever_dies_meanwhile():
    seed = int(os.environ.get("RQ_SEED", COMMIT_SEED))
    print("RQ_SEED=%d" % seed)
    chance = random.Random(seed)
    with Consul() as consul, Cluster(4, SHORT_TIMEOUTS) as cluster:
        flags = ["-disco-mode", "consul-kv", "-disco-config", consul.config()]
        end = time.monotonic() + 5
        while time.monotonic() < end:
            node = chance.choice(cluster.nodes)
            consul.lost = chance.choice([0, 0, 1])
            if node.alive():
                node.kill()
            else:
                node.start(extra=flags)
            time.sleep(chance.random() * 0.2)
        consul.lost = 0
        for node in cluster.nodes:
            if not node.alive():
                node.start(extra=flags)
        all_in_one_cluster(cluster)


def test_a_stale_key_and_a_foreign_one():
    with Consul() as consul, Cluster(3) as cluster:
        lost, other, replica = cluster.nodes
        gone = {"id": "old", "api_addr": "http://127.0.0.1:1", "addr": "127.0.0.1:%d" % free_port()}
        consul.put(json.dumps(gone))
        flags = ["-disco-mode", "consul-kv", "-disco-config", consul.config()]
        lost.start(extra=flags)
        other.start().wait_ready()  # a cluster of its own, which gets the same key
        other.stop()
        other.start(extra=flags).wait_ready()
        says(other, "key rqlite/leader is of another cluster: it names old at " + gone["addr"])
        replica.start(extra=flags + ["-disco-key", "of its own", "-raft-non-voter"])
        says(replica, "there is no key of its own/leader yet, and a read replica cannot bootstrap one")
        says(lost, "key rqlite/leader names old at %s, silent for " % gone["addr"])
        says(lost, "; if that cluster is gone for good: consul kv delete rqlite/leader")
        assert consul.note() == gone and not lost.ready()
        other.stop()
        consul.remove()  # what the message says
        lost.wait_ready()
        assert consul.note()["id"] == lost.id
        consul.put("something else")
        lost.stop()
        lost.start(extra=flags).wait_ready()
        says(lost, "failed to update discovery service with Leader details: ")
        assert consul.values["rqlite/leader"][0] == b"something else"


def test_a_stop_ends_every_wait():
    silent = socket.create_server(("127.0.0.1", 0))
    with Names() as names, Consul() as consul, Cluster(6) as cluster, contextlib.closing(silent):
        addr = "127.0.0.1:%d" % silent.getsockname()[1]
        names.zone["silent.test"] = None
        names.zone["one.test"] = "127.0.0.1"
        consul.put(json.dumps({"id": "x", "addr": addr}))
        waits = [
            (["consul-kv", json.dumps({"address": addr, "token": "secret"})], "registering with discovery service"),
            (["consul-kv", consul.config()], "returned %s as join address" % addr),
            (["etcd-kv", json.dumps({"endpoints": [addr]})], "registering with discovery service"),
            (["dns", '{"name":"silent.test"}'], "service listening"),
            (["dns-srv", '{"name":"silent.test"}'], "service listening"),
            (["dns", '{"name":"one.test"}'], "resolved addresses"),
        ]
        for node, ((mode, config), _) in zip(cluster.nodes, waits):
            expect = EXPECT if mode.startswith("dns") else []
            node.start(extra=["-disco-mode", mode, "-disco-config", config] + expect)
        for node, (_, text) in zip(cluster.nodes, waits):
            says(node, text)
        assert "secret" not in cluster.nodes[0].log() + cluster.nodes[0].request("GET", "/debug/vars")[1]
        for node, (what, _) in zip(cluster.nodes, waits):
            begun = time.monotonic()
            code = node.stop()
            assert code == 1 and time.monotonic() - begun < 2, (what, code, time.monotonic() - begun, node.log())


def test_the_doctor():
    with Names() as names, Consul() as consul:
        names.zone["nodes.test"] = ["127.0.0.2", "127.0.0.1"]
        names.zone["silent.test"] = None

        def says(code, text, *flags):
            done = subprocess.run([BINARY, "doctor", "-disco-mode", *flags, "/nowhere"], capture_output=True, text=True)
            line = [line for line in done.stdout.split("\n") if "] discovery: " in line]
            assert line and text in line[0] and done.returncode == code, done

        dns, kv = ["dns", *EXPECT, "-disco-config"], ["consul-kv", "-disco-config"]
        says(0, "[ ok ] discovery: discovered node addresses: 127.0.0.1:4002, 127", *dns, '{"name":"nodes.test"}')
        says(0, "[warn] discovery: other.test: no such host", *dns, '{"name":"other.test"}')
        says(1, "[BAD!] discovery: silent.test: the DNS servers did not respond", *dns, '{"name":"silent.test"}')
        says(1, "[BAD!] discovery: clustering failure: error reading", *dns, "{")
        says(0, "[ ok ] discovery: there is no key rqlite/leader yet", *kv, consul.config())
        consul.put('{"id":"n1","addr":"a:1"}')
        says(0, "[ ok ] discovery: key rqlite/leader names n1 at a:1 as the leader", *kv, consul.config())
        consul.put("x")
        says(1, "[BAD!] discovery: key rqlite/leader does not contain a valid leader record", *kv, consul.config())
        says(1, "[BAD!] discovery: 127.0.0.1:1: connection refused", *kv, '{"address":"127.0.0.1:1"}')


def test_a_wrong_config_ends_the_start():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        start = "clustering failure: failed to start discovery service: create "
        for mode, config, text in (
            ("consul-kv", "x", start + "Consul config: invalid character 'x' looking for beginning of value (open x: "),
            ("consul-kv", '{"address":"http://a"}', start + "Consul config: address should not contain HTTP or HTTPS"),
            ("consul-kv", '{"scheme":"https","tls_config":{"ca_file":"/nowhere"}}', start + "Consul client: "),
            ("etcd-kv", "{", start + "etcd config: unexpected end of JSON input"),
            ("dns", '{"port":0.5}', "clustering failure: error reading DNS configuration: "),
        ):
            node.start(extra=["-disco-mode", mode, "-disco-config", config] + (EXPECT if mode == "dns" else []))
            assert node.process.wait(20) == 1 and text in node.log(), (config, node.log()[-500:])
            assert not os.path.exists(node.dir)


if __name__ == "__main__":
    run_tests("discovery", globals())
