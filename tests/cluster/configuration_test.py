#!/usr/bin/env python3
"""Settings from a configuration file and the environment, and the help, in real processes.

usage: configuration_test.py [name...]
"""

import io
import re
import socket
import subprocess
import urllib.request
import zipfile
from pathlib import Path

from harness import BINARY, OLD_BINARY, Cluster, mixed, require_tracing, run_tests, wait_for
from sync_test import failing, provoke, wait_begun_anew

SECRET = "hunter2secret"


def run(*arguments, binary=BINARY, **environment):
    done = subprocess.run([binary, *arguments], env=environment, capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


def flags_in(usage):
    """Each flag's type and default."""
    found = re.findall(r"^  (-\S+) ?(\S*)\n    \t.*?(?: \(default (.*)\))?$", usage, re.M)
    return {name: (kind, default) for name, kind, default in found}


def write_file(node, more=""):
    path = Path(node.dir + ".toml")
    path.write_text(
        f'data-dir = "{node.id}"\nnode-id = "{node.id}"\nhttp-addr = "{node.http_addr}"\n{more}\n'
        f'[raft]\naddr = "{node.raft_addr}"\n'
    )
    return path


def start(node, *arguments, **environment):
    with open(node.log_path, "ab") as log:
        node.process = subprocess.Popen([BINARY, *arguments], env=environment, cwd="/", stdout=log, stderr=log)
    return node


def test_a_cluster_from_three_sources():
    with Cluster(3) as cluster:
        first, second, third = cluster.nodes
        peers = [node.raft_addr for node in cluster.nodes]
        common = f"join = {peers}\nbootstrap_expect = 3\nwatch = true\nscrub-int = '1d'"
        start(first, "-config", write_file(first, common + "\nhttp-no-console = true"), RQLITED_WACH="1")
        path = write_file(second, common + "\nhttp-allow-origin = 'file'\nhttp-adv-addr = 'file:1'")
        overrides = {"RQLITED_HTTP_ALLOW_ORIGIN": "variable", "RQLITED_HTTP_ADV_ADDR": "variable:1"}
        start(second, "-http-adv-addr", second.http_addr, RQLITED_CONFIG=str(path), **overrides)
        start(
            third,
            RQLITED_DATA_DIR=third.dir,
            RQLITED_NODE_ID=third.id,
            RQLITED_HTTP_ADDR=third.http_addr,
            RQLITED_RAFT_ADDR=third.raft_addr,
            RQLITED_JOIN=",".join(peers),
            RQLITED_BOOTSTRAP_EXPECT="3",
            RQLITED_HTTP_NO_CONSOLE="yes",
            RQLITED_PORT="tcp://127.0.0.1:1",
        )
        for node in cluster.nodes:
            assert node.wait_ready().status()["store"]["dir"] == node.dir
        cluster.wait_voters(3)
        members = {one["id"]: one["api_addr"] for one in first.json("GET", "/nodes?ver=2")["nodes"]}
        assert members == {node.id: "http://" + node.http_addr for node in cluster.nodes}, members
        assert [node.request("GET", "/console/")[0] for node in cluster.nodes] == [404, 200, 404]
        assert "settings from the environment: RQLITED_CONFIG, RQLITED_HTTP_ALLOW_ORIGIN\n" in second.log()
        assert f"settings from {path}: data-dir, node-id, http-addr, join, bootstrap-expect, watch, " in second.log()
        assert "RQLITED_WACH; did you mean RQLITED_WATCH?" in first.log()
        assert "unknown environment variable" not in third.log()

        code, output = run("doctor", RQLITED_CONFIG=first.dir + ".toml", RQLITED_WACH="1")
        assert "a node is running on " + first.dir in output and "3 of 3 voters" in output, output
        assert code == 0 and "did you mean RQLITED_WATCH?" in output, output


def test_a_directory_named_true_must_exist():
    with Cluster(1) as cluster:
        (node,) = cluster.nodes
        top = Path(node.dir).parent
        command = [BINARY, "-http-addr", node.http_addr, "-raft-addr", node.raft_addr, "-fk", "true"]
        refused = subprocess.run(command, cwd=top, capture_output=True, text=True, timeout=30, check=False)
        assert refused.returncode != 0 and "-NAME=true" in refused.stderr, refused
        (top / "true").mkdir()
        with open(node.log_path, "ab") as log:
            node.process = subprocess.Popen(command, cwd=top, stdout=log, stderr=log)
        assert node.wait_ready().status()["store"]["dir"] == str(top / "true")


def test_values_are_not_disclosed():
    with Cluster(2) as cluster:
        first, second = cluster.nodes
        # Each node is its own webhook, which answers 404.
        hooks = [f"http://user:{SECRET}@{node.http_addr}/hook?token={SECRET}" for node in cluster.nodes]
        start(first, "-config", write_file(first, f"cdc-config = '{hooks[0]}'\ndisco-key = '{SECRET}'"))
        start(second, "-config", write_file(second), RQLITED_CDC_CONFIG=hooks[1], RQLITED_TOKEN=SECRET)
        for node in cluster.nodes:
            assert node.wait_ready().status()["store"]["cdc"]["enabled"]
            for page in ("/status", "/debug/vars", "/debug/pprof/cmdline", "/metrics", "/console/api/settings"):
                status, body = node.request("GET", page)
                assert status == 200 and SECRET not in body, (page, status, body)
            with urllib.request.urlopen(f"http://{node.http_addr}/console/api/support", timeout=30) as response:
                bundle = zipfile.ZipFile(io.BytesIO(response.read()))
            assert bundle.namelist() and not any(SECRET.encode() in bundle.read(name) for name in bundle.namelist())
            assert SECRET not in node.log()


def test_a_node_keeps_its_settings_when_it_restarts_itself():
    require_tracing()
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        path = write_file(node)
        start(node, "-config", path, RQLITED_HTTP_NO_CONSOLE="1").wait_ready()
        node.execute("CREATE TABLE t(v)")
        path.write_text("half of an edit")
        with failing([node]):
            provoke([node])
            wait_for(lambda: "disk not ok" in node.request("GET", "/readyz")[1], "the disk failure")
        wait_begun_anew(node)
        assert node.status()["store"]["dir"] == node.dir and node.request("GET", "/console/")[0] == 404
        assert node.log().count("settings from " + str(path)) == 2 and "unknown environment" not in node.log()
        node.stop()
        code, output = run("-config", path)
        assert code == 2 and output.startswith(f"{path}:1: invalid TOML"), output


def test_each_command_has_its_own_help():
    usage = run("-h")[1]
    for command in ("doctor", "import", "recover"):
        assert f"\n  {command} " in usage
        code, output = run(command, "-h")
        assert code == 0 and output.startswith(f"Usage: rqlited {command} [flags] "), output
        assert run(command) == (2, output)
        typo = f'flag provided but not defined: -zzzzz\nrun "rqlited {command} -h" for help\n'
        assert run(command, "-zzzzz") == (2, typo)


def check_accepted(flags, *command):
    examples = {"": "true", "int": "1", "uint": "1", "size": "1G", "duration": "1h"}
    arguments = [f"{name}={examples.get(kind, 'x')}" for name, (kind, _) in flags.items()]
    assert len(arguments) > 60 and "-version=true" in arguments
    assert run(*command, *arguments) == run("-version")


def test_doctor_accepts_every_flag():
    check_accepted(flags_in(run("-h")[1]), "doctor")


def test_a_wildcard_address_serves_ipv4_and_ipv6():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]

        def start(host):
            flags = ["-http-addr", f"{host}:{node.http}", "-raft-addr", f"{host}:{node.raft}"]
            node.start(extra=[*flags, "-http-adv-addr", node.http_addr, "-raft-adv-addr", node.raft_addr])

        def accepts(family, host, port):
            with socket.socket(family) as probe:
                return probe.connect_ex((host, port)) == 0

        for host in ("", "0.0.0.0", "[::]", "127.0.0.1"):
            start(host)
            node.wait_ready()
            for port in (node.http, node.raft):
                assert accepts(socket.AF_INET, "127.0.0.1", port), host
                assert accepts(socket.AF_INET6, "::1", port) == (host != "127.0.0.1"), host
            node.stop()
        with socket.create_server(("::", node.http), family=socket.AF_INET6):  # another program has this family
            start("[::]")
            assert node.process.wait(30) == 1 and "already in use" in node.log()
            start("0.0.0.0")
            node.wait_ready()


@mixed()
def test_the_flags_of_an_earlier_release_keep_their_defaults():
    old, new = flags_in(run("-h", binary=OLD_BINARY)[1]), flags_in(run("-h")[1])
    check_accepted(old)
    changed = {(name, default, new[name][1]) for name, (_, default) in old.items() if new[name][1] != default}
    raised_limits = {("-tx-max-statements", "10000", ""), ("-tx-max-size", str(64 << 20), str(4 << 30))}
    assert changed <= raised_limits, changed - raised_limits


if __name__ == "__main__":
    run_tests("configuration", globals())
