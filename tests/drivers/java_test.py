#!/usr/bin/env python3
"""The JDBC driver with a small heap, no disk, no quorum, unusual host names, and malformed responses."""

import functools
import os
import subprocess
import sys
from pathlib import Path

from adapters import CLIENTS, HERE, java_program

sys.path.append(str(HERE.parent / "cluster"))
from harness import Cluster, run_tests  # noqa: E402
from secure_nodes import Authority  # noqa: E402

program = functools.cache(java_program)


def run(*arguments: str, jvm: tuple[str, ...] = (), error: str = "", prefix: tuple[str, ...] = ()) -> None:
    java, *rest = program("EnvironmentTest")
    command = [*prefix, java, "-ea", "-Xmx32m", *jvm, *rest, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert bool(done.returncode) == bool(error) and error in done.stderr, done.stderr


def test_a_million_rows_fit_into_a_small_heap() -> None:
    with Cluster(1, ["-tx-timeout", "1h"]) as cluster:
        run("large", "jdbc:rqlite://" + cluster.start().leader().http_addr)


def test_a_replay_compares_spooled_results() -> None:
    with Cluster(3, ["-tx-timeout", "1h"]) as cluster:
        url = "jdbc:rqlite://" + ",".join(node.http_addr for node in cluster.start().nodes)
        run("replay", url, str(cluster.leader().process.pid))


def test_large_results_need_no_disk() -> None:
    with Cluster(1) as cluster:
        url = "jdbc:rqlite://" + cluster.start().leader().http_addr
        run("no-disk", url, jvm=("-Xmx64m", f"-Djava.io.tmpdir={cluster.base}/missing"))
        run("full-disk", url, prefix=("prlimit", "--fsize=1500000"))


def test_a_lack_of_memory_is_not_blamed_on_the_cluster() -> None:
    with Cluster(1) as cluster:
        url = "jdbc:rqlite://" + cluster.start().leader().http_addr
        run("no-memory", url)
        run("no-memory", url, jvm=(f"-Djava.io.tmpdir={cluster.base}/missing",))


def test_a_negative_timeout_means_no_limit() -> None:
    with Cluster(1) as cluster:
        run("negative", "jdbc:rqlite://" + cluster.start().leader().http_addr)


def test_a_connection_is_not_valid_without_a_quorum() -> None:
    with Cluster(2) as cluster:
        url = f"jdbc:rqlite://{cluster.start().leader().http_addr}?failover_timeout=1h"
        run("quorum", url, str(cluster.followers()[0].process.pid))


def test_host_names() -> None:
    with Cluster(1) as cluster:
        node, authority, hosts = cluster.start().leader(), Authority(cluster.base, "ca"), Path(cluster.base, "hosts")
        hosts.write_text("127.0.0.1 shop_db_1 other\n")
        jvm = (f"-Djdk.net.hosts.file={hosts}",)
        run("connect", f"jdbc:rqlite://stopped_db,shop_db_1:{node.http}", jvm=jvm)
        only_ipv4 = ("-Djava.net.preferIPv4Stack=true",)
        run("connect", f"jdbc:rqlite://[::1]:{node.http}?failover_timeout=0", jvm=only_ipv4, error="cannot use IPv6")
        node.stop()
        certificate, key = authority.issue("node")
        node.start(extra=["-http-cert", certificate, "-http-key", key])
        run("connect", f"jdbc:rqlites://other:{node.http}?ca={authority.ca}", jvm=jvm, error="use a host name that")


def test_tls_versions_and_client_certificates() -> None:
    with Cluster(1) as cluster:
        node, authority = cluster.start().leader(), Authority(cluster.base, "ca")
        node.stop()
        server, client = authority.issue("node"), authority.issue("client")
        flags = ["-http-cert", server[0], "-http-key", server[1], "-http-ca-cert", authority.ca, "-http-verify-client"]
        node.start(extra=flags)
        url = f"jdbc:rqlites://localhost:{node.http}?ca={authority.ca}"
        for version in ("TLSv1.2", "TLSv1.3"):
            jvm = (f"-Djdk.tls.client.protocols={version}",)
            run("connect", f"{url}&cert={client[0]}&key={client[1]}", jvm=jvm)
            run("connect", url + "&failover_timeout=0", jvm=jvm, error="[SQLITE_CANTOPEN]")


def test_sockets() -> None:
    java, *rest = program("SocketsTest")
    subprocess.run([java, "-ea", *rest], timeout=300, check=True)


def test_parsers_with_random_input() -> None:
    java, *rest = program("rqlitepp/ParsersTest")
    subprocess.run([java, "-ea", *rest, os.environ.get("RQ_COMMIT_SEED", "1")], timeout=300, check=True)


def test_the_example_of_the_javadoc() -> None:
    comment = (CLIENTS / "java/src/main/java/rqlitepp/package-info.java").read_text().replace("\n *", "\n")
    example = comment.partition("<pre>{@code")[2].partition("}</pre>")[0]
    main = f"public static void main(String[] arguments) throws Exception {{ String url = arguments[0]; {example} }}"
    with Cluster(1) as cluster:
        source = Path(cluster.base, "Example.java")
        source.write_text(f"import rqlitepp.*; class Example {{ {main} }}")
        url = "jdbc:rqlite://" + cluster.start().leader().http_addr
        assert subprocess.check_output([*program("EnvironmentTest")[:-1], source, url], text=True) == "1\n"


if __name__ == "__main__":
    run_tests("Java driver", globals())
