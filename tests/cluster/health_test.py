#!/usr/bin/env python3
"""Findings, readiness and /readyz?stop against the facts, and the changes of members that depend on them."""

import contextlib
import http.client
import json
import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import databases_harness as databases
from activity_test import find
from databases_harness import PATIENCE, TABLE, Scoped
from doctor_test import doctor
from harness import BINARY, SHORT_TIMEOUTS, Cluster, run_tests, wait_for
from health_harness import ENDLESS, damage_log, findings, may_stop, wait_finding, wait_healthy
from ports import free_port
from secure_nodes import ADMIN, NEW_KEY, Authority, basic, folder, make, user, write_users

TOP = Path(__file__).resolve().parents[2]
SLOW_COPIES = ["-snap-transport-rate", "500000"]


def shell(node, *arguments):
    command = [os.environ["RQLITE"], "-H", node.host, "-p", str(node.http), "-m", "list", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=True)
    return done.stdout + done.stderr


def create_large(cluster, name, **options):
    """A marked database that takes about three seconds to copy with SLOW_COPIES."""
    database = databases.create_marked(cluster.any(), name, **options)
    databases.eventually(lambda: database.execute("CREATE TABLE IF NOT EXISTS b AS SELECT randomblob(1500000)"), "rows")
    databases.wait_settled(cluster)
    for version in range(70):  # a new copy cannot get so many from the log
        databases.eventually(lambda version=version: database.execute(f"PRAGMA user_version={version}"), "a write")


def test_every_report_shows_a_blocked_database_and_its_remedy_works():
    with Cluster(3) as cluster:
        node = cluster.start().any()
        shop = databases.create_marked(node, "shop")
        wait_healthy(cluster.nodes)
        wait_for(lambda: node.status("findings") == [], "no findings in /status")
        with contextlib.closing(http.client.HTTPConnection(node.http_addr)) as client:
            client.request("POST", "/d/shop/db/execute?timeout=1h", json.dumps([ENDLESS]))
            remedy = wait_finding(node, "blocked", database="shop", severity="critical")["remedy"]
            wait_for(lambda: [one["code"] for one in node.status("findings")] == ["blocked"], "it in /status")
            sample = 'rqlite_finding{severity="critical",code="blocked",node="",database="shop"} 1'
            assert sample in node.request("GET", "/metrics")[1]
            code, output = doctor(node)
            assert code == 1 and "[BAD!] database shop: a write has blocked all others" in output, output
            assert "shop|blocked|" in shell(node, "-e", ".databases")
            assert "critical: database shop: a write has blocked" in shell(node, "-e", ".cluster")
            assert node.ready(), "one database took the node out of the load balancer"

            connect, listing, cancel = re.findall(r"`([^`]+)`", remedy)
            flags = shlex.split(connect)[1:]
            (row,) = [line for line in shell(node, *flags, "-e", listing).splitlines() if "RECURSIVE" in line]
            shell(node, *flags, "-e", cancel.replace("ID", row.split("|")[0]))
        databases.eventually(lambda: shop.execute("DELETE FROM t"), "a write")
        wait_healthy(cluster.nodes)


def test_the_remedies_name_only_commands_flags_and_routes_that_exist_and_every_code_is_used():
    source = "".join(path.read_text() for path in (TOP / "src/node/health").glob("*findings.cc"))
    source = re.sub(r'"\s*\+ name_ \+\s*"', "shop", re.sub(r'"\s*\+ prefix_ \+\s*"', "", source))
    texts = " ".join(re.findall(r'"((?:[^"\\\n]|\\.)*)"', source))
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        databases.create_marked(node, "shop")
        help_of_shell = shell(node, "-e", ".help")
        assert [one for one in re.findall(r"`(\.\w+)", texts) if one not in help_of_shell] == []
        for method, path in re.findall(r"`(GET|POST|PATCH|DELETE) (\S+?)`", texts):
            status, body = node.request(method, path)
            assert status not in (404, 405) or "history" in body or "no such database" in body, (method, path, body)
    subcommand = re.compile(r"`rqlited((?: [a-z]+)+)([^`]*)`")
    for command, text in [("", subcommand.sub("", texts)), *subcommand.findall(texts)]:
        flags = subprocess.run([BINARY, *command.split(), "-h"], capture_output=True, text=True, check=True).stderr
        assert [one for one in re.findall(r" (-[a-z][-a-z]+[a-z])\b", text) if one not in flags] == [], command
    codes = re.findall(r'\{"(\w+)", \w+,', (TOP / "src/node/health/codes.h").read_text())
    assert codes and [code for code in codes if f'"{code}"' not in source] == []


def test_a_node_may_stop_only_if_every_database_keeps_a_quorum():
    with Cluster(3) as cluster:
        first, second, third = cluster.start().nodes
        databases.create_marked(first, "shop")
        databases.create_marked(first, "solo", nodes=["n1"])
        cluster.settle()
        wait_for(lambda: may_stop(second) and may_stop(third), "n2 and n3 to be dispensable", PATIENCE)
        status, body = first.request("GET", "/readyz?stop")
        assert status == 503 and "solo" in body.splitlines()[-1], (status, body)
        assert first.request("GET", "/d/shop/readyz?stop")[0] == 400
        third.kill()
        databases.assert_marked([first], ["shop", "solo"])
        status, body = second.request("GET", "/readyz?stop")
        assert status == 503 and body.endswith("no current quorum: main, shop"), (status, body)
        wait_finding(second, "unreachable", node="n3")


def test_a_node_that_is_shutting_down_does_not_count_for_the_quorum():
    with Cluster(3) as cluster:
        leader = cluster.start().leader()
        stopping, other = cluster.followers()
        leader.execute(TABLE)
        assert stopping.request("POST", "/db/execute?queue", [ENDLESS])[0] == 200  # its shutdown waits for this
        wait_for(lambda: may_stop(other), "a current quorum")
        stopping.process.terminate()
        wait_for(lambda: "shutdown is waiting for queued writes" in stopping.log(), "the shutdown", PATIENCE)
        assert not may_stop(other) and stopping.alive()


def test_a_damaged_copy_is_replaced_before_its_node_is_ready():
    with Cluster(3, [*SHORT_TIMEOUTS, *SLOW_COPIES]) as cluster:
        first, second, third = cluster.start().nodes
        create_large(cluster, "shop")
        third.stop()
        damage_log(third, "shop")
        third.start().wait_ready(PATIENCE)
        assert len(databases.trash(third)) == 1
        assert third.request("GET", "/d/shop/readyz")[0] == 200  # other routes would be relayed to a complete copy
        assert Scoped(third, "shop").status("store.raft")["voter"]
        wait_for(lambda: may_stop(second), "n2 to be dispensable", PATIENCE)
        second.kill()
        databases.assert_marked([first, third], ["shop"])


def test_a_new_node_is_ready_only_with_its_databases():
    with Cluster(3, SLOW_COPIES) as cluster:
        first, second, third = cluster.start().nodes
        create_large(cluster, "shop", replicas=3)
        third.kill()
        wait_for(lambda: first.request("DELETE", "/remove", {"id": "n3"})[0] == 200, "the removal", PATIENCE, 0.2)
        databases.add_node(cluster).wait_ready(PATIENCE)
        second.kill()
        databases.assert_marked([first], ["shop"])


def test_a_wiped_node_is_not_ready_while_the_last_copy_has_no_quorum():
    with Cluster(3, SHORT_TIMEOUTS) as cluster:
        first, second, _ = cluster.start().nodes
        databases.create_marked(first, "pair", nodes=["n1", "n2"])
        second.kill()
        shutil.rmtree(second.dir)
        second.start([first.raft_addr])
        wait_for(lambda: "databases not ready: pair" in second.request("GET", "/readyz")[1], "the reason", PATIENCE)
        wait_finding(first, "no_quorum", database="pair")
        first.stop()
        first.start().wait_ready(PATIENCE)  # after its patience for an election, which n2 has used up too
        assert not second.ready()
        databases.manage(first, "POST", "pair/recover")
        databases.assert_marked([second.wait_ready(PATIENCE)], ["pair"])


def test_a_node_that_removes_itself_waits_for_its_databases():
    with Cluster(3, ["-raft-cluster-remove-shutdown", *SLOW_COPIES]) as cluster:
        first, _, third = cluster.start().nodes
        create_large(cluster, "solo", nodes=["n3"])
        assert third.stop(seconds=PATIENCE) == 0, third.log()
        databases.assert_marked([first], ["solo"])
        wait_for(lambda: databases.members(first) == {"n1", "n2"}, "n3 to be gone")


def test_a_removal_that_is_cut_short_leaves_no_trace():
    with Cluster(3, ["-raft-cluster-remove-shutdown", "-snap-transport-rate", "100000"]) as cluster:
        first, _, third = cluster.start().nodes
        create_large(cluster, "solo", nodes=["n3"])
        databases.create_marked(first, "shop")
        third.process.terminate()
        wait_for(lambda: "n3" not in databases.entry(first, "shop")["nodes"], "the removal to begin", PATIENCE)
        third.kill()
        third.start()
        wait_for(lambda: "n3" in databases.entry(first, "shop")["nodes"], "n3 to be wanted again", PATIENCE, 0.1)


def test_databases_follow_their_nodes_to_new_addresses_and_ids():
    with Cluster(3) as cluster:
        databases.create_marked(cluster.start().any(), "shop")
        databases.create_marked(cluster.any(), "pair", nodes=["n2", "n3"])
        databases.wait_settled(cluster)
        for node in cluster.nodes:
            node.kill()
            node.id, node.http, node.raft = "new-" + node.id, free_port(), free_port()
        for node in cluster.nodes:
            node.start([other.raft_addr for other in cluster.nodes], ["-bootstrap-expect", "3"])
        databases.assert_marked(cluster.nodes, ["shop", "pair"])
        wait_healthy(cluster.nodes)


def test_a_read_replica_starts_without_a_leader():
    with Cluster(1) as cluster:
        leader = cluster.start().leader()
        leader.execute(TABLE, "INSERT INTO t VALUES(7)")
        replica = databases.add_node(cluster, "-raft-non-voter", "-join-attempts", "2", "-join-interval", "200ms")
        wait_for(lambda: replica.ready("?sync"), "the replica")
        replica.stop()
        leader.stop()
        replica.start([leader.raft_addr])
        wait_for(lambda: replica.log().count("sleeping before retry") >= 4, "more attempts than the flag allows")
        assert replica.rows("SELECT v FROM t", "none") == [[7]]
        leader.start()
        replica.wait_ready()


def start_with_users(base, nodes, users):
    """Two nodes with a users file each. The first is the only voter."""
    files = [write_users(f"{base}/users{number}.json", users) for number in (1, 2)]
    first = make(base, nodes, "n1", ["-auth", files[0]], ADMIN).start().wait_ready()
    second = make(base, nodes, "n2", ["-auth", files[1], "-join-as", ADMIN[0], "-raft-non-voter"], ADMIN)
    second.start([first.raft_addr]).wait_ready()
    return first, second, files


def test_the_leader_authorizes_changes_of_the_catalog_and_different_users_are_reported():
    with folder() as (base, nodes):
        admin, former = user(ADMIN[0], "all"), basic("former", "pw-former")
        first, second, files = start_with_users(base, nodes, [admin, user("former", "all")])
        databases.create_marked(first, "shop")
        wait_healthy(nodes)
        write_users(files[0], [admin])
        wait_finding(second, "users_differ")
        for method, name in (("DELETE", "shop"), ("PUT", "other")):
            assert second.request(method, f"/databases/{name}", headers=former)[0] == 401
        assert list(databases.catalog(first)) == ["shop"]
        assert first.request("GET", "/status", headers=former)[0] == 401
        first.wait_log("refused an unknown user at /status")
        Path(files[1]).write_text(json.dumps([admin], indent=2))
        wait_healthy(nodes)
        Path(files[1]).write_text("[,]")
        wait_finding(first, "users_file", node="n2")
        assert doctor(second)[0] == 1
        second.stop()
        second.args = ["-raft-non-voter"]
        second.start()
        assert "n2" in wait_finding(first, "auth_differs", severity="critical")["cause"]


def test_the_leader_authorizes_the_cancellation_of_a_write():
    with folder() as (base, nodes):
        admin, former = user(ADMIN[0], "all"), basic("former", "pw-former")
        first, second, files = start_with_users(base, nodes, [admin, user("former", "all")])
        first.execute(TABLE)
        write_users(files[0], [admin])
        wait_finding(second, "users_differ")
        with contextlib.closing(http.client.HTTPConnection(first.http_addr)) as client:
            client.request("POST", "/db/execute?timeout=1h", json.dumps([ENDLESS]), basic(*ADMIN))
            write = find(second, "RECURSIVE", state="running", node=first.id)
            assert second.request("POST", "/activity/cancel", {"id": write["id"]}, headers=former)[0] == 401
            assert second.json("POST", "/activity/cancel", {"id": write["id"]}) == {"canceled": True}


def test_nodes_that_disagree_about_a_default_database_refuse_the_user():
    with folder() as (base, nodes):
        admin, ada = user(ADMIN[0], "all"), basic("ada", "pw-ada")
        first, second, files = start_with_users(base, nodes, [admin, user("ada", "all")])
        first.execute(TABLE)
        shop = databases.create(first, "shop", TABLE)
        wait_healthy(nodes)

        def write(node):
            return node.request("POST", "/db/execute", [["INSERT INTO t VALUES(?)", node.id]], headers=ada)

        moved = [admin, user("ada", "all@shop", database="shop")]
        write_users(files[0], moved)
        for node in nodes:
            wait_for(lambda node=node: write(node)[0] == 503, f"{node.id} to refuse")
        assert "another default database" in write(second)[1] and shop.rows("SELECT v FROM t") == []
        in_main = first.rows("SELECT count(*) FROM t")
        write_users(files[1], moved)
        for node in nodes:
            wait_for(lambda node=node: write(node)[0] == 200, f"{node.id} to agree")
        assert (first.rows("SELECT count(*) FROM t"), shop.rows("SELECT v FROM t")) == (in_main, [["n1"], ["n2"]])


def test_a_ca_that_expires_before_its_certificates_is_reported():
    with folder() as (base, nodes):
        authority = Authority(base, "short-lived")
        new = ["-x509", "-days", "5", "-subj", "/CN=short-lived", "-keyout", authority.key, "-out", authority.ca]
        authority.openssl(*NEW_KEY, *new)
        cert, key = authority.issue("n1")
        node = make(base, nodes, "n1", ["-node-cert", cert, "-node-key", key, "-node-ca-cert", authority.ca])
        (found,) = findings(node.start().wait_ready())
        assert re.search(r"ca.pem \(CN short-lived\) expires in [45] days", found["cause"]), found
        (seconds,) = re.findall(
            r'rqlite_tls_cert_expiry_seconds{port="node"} (\d+)', node.request("GET", "/metrics")[1]
        )
        assert 4 * 86400 < int(seconds) <= 5 * 86400


def test_doctor_warns_of_an_open_node():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        assert "without authentication" not in doctor(node)[1]
        everywhere = ["-http-addr", f"0.0.0.0:{node.http}", "-http-adv-addr", node.http_addr]
        assert "[warn] access: this node lets anyone" in doctor(node, *everywhere)[1]


def test_the_certificates_of_the_manual_pass_strict_verification():
    with folder() as (base, _):
        blocks = re.findall(r"```sh\n(.*?)```", (TOP / "docs/operate/security.md").read_text(), re.DOTALL)
        script = re.sub(r"(?m)^curl .*", "", "".join(block for block in blocks if "openssl req" in block))
        subprocess.run(["sh", "-ec", script], cwd=base, check=True, capture_output=True)
        example = ["sh", TOP / "examples/three-nodes/make-certificates.sh", "example", "localhost"]
        subprocess.run(example, cwd=base, check=True, capture_output=True)
        for ca, cert in (("ca.pem", "n1/node.pem"), ("ca.pem", "app.pem"), ("example/ca.pem", "example/localhost.pem")):
            verify = ["openssl", "verify", "-x509_strict", "-CAfile", ca, cert]
            subprocess.run(verify, cwd=base, check=True, capture_output=True)


def test_a_misplaced_or_mistyped_command_starts_no_node():
    with Cluster(1) as cluster:
        node = cluster.start().leader()
        node.stop()
        assert Path(node.dir).stat().st_mode & 0o007 == 0
        Path(cluster.base, "node.toml").write_text('data-dir = "n1"\n')
        for arguments, code, text in (
            (["-config", "node.toml", "doctor"], 2, "must come first"),
            (["-config", "node.toml", "status"], 2, "holds a node"),
            (["-node-id", "n1", "-join", node.raft_addr, "recovr"], 2, "rqlited recover [flags]"),
            (["-node-id", "n1", "-join", node.raft_addr, "help"], 2, "a command comes first"),
            (["help"], 0, "-http-addr"),
            (["version"], 0, "rqlited"),
        ):
            done = subprocess.run(
                [BINARY, *arguments], cwd=cluster.base, capture_output=True, text=True, timeout=30, check=False
            )
            assert done.returncode == code and text in done.stderr, (arguments, done)
            assert not Path(cluster.base, arguments[-1]).exists()


if __name__ == "__main__":
    run_tests("health", globals())
