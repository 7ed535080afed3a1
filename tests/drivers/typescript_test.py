#!/usr/bin/env python3
"""The TypeScript driver's own interface, as installed from its package."""

import functools
import os
import subprocess
import sys
from unittest import mock

from adapters import HERE, Driver, new_folder, typescript_project
from fault_proxy import FaultProxy

sys.path += [str(HERE.parent / "cluster"), str(HERE.parent / "clients")]
from harness import COMMIT_SEED, Cluster, run_tests  # noqa: E402
from manual import TOP, driver_example  # noqa: E402
from secure_nodes import Authority  # noqa: E402

new_cluster = functools.partial(Cluster, 1, ["-tx-turn-timeout", "1h"])


def node(hosts, *arguments, prefix=()):
    environment = {**os.environ, "DATABASE_URL": f"rqlite://{hosts}", "RQ_COMMIT_SEED": str(COMMIT_SEED)}
    options = {"cwd": typescript_project(), "env": environment, "stdout": subprocess.PIPE, "text": True}
    done = subprocess.run([*prefix, "node", *arguments], check=False, timeout=600, **options)
    assert done.returncode == 0, done.stdout
    return done.stdout


def test_the_interface():
    with new_cluster() as cluster:
        node(cluster.start().leader().http_addr, "client_test.mjs")


def test_the_pool():
    with new_cluster() as cluster:
        node(cluster.start().leader().http_addr, "pool_test.mjs")


def test_the_parsers():
    node("", "parsers_test.mjs")


def test_the_rows():
    node("", "rows_test.mjs")


def test_http():
    with new_cluster() as cluster:
        node(cluster.start().leader().http_addr, "http_test.mjs")


def test_a_million_rows_need_less_than_100_mb():
    with new_cluster() as cluster:
        peak_mb = float(node(cluster.start().leader().http_addr, "million_rows.mjs"))
        print(f"     {peak_mb:.0f} MB")
        assert peak_mb < 100


def test_a_result_survives_a_disk_that_fills_up():
    program = """import { createClient } from "rqlitepp";
        const q = `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 5000) SELECT format('%1000d', i) FROM n`;
        for await (const row of createClient(process.env.DATABASE_URL).iterate(q)) console.log(row[0]);"""
    with new_cluster() as cluster:
        address = cluster.start().leader().http_addr
        output = node(address, "--input-type=module", "-e", program, prefix=["prlimit", "--fsize=1500000"])
        assert output.splitlines() == [f"{i:1000}" for i in range(1, 5001)]


def test_foreign_keys_stay_on_in_a_database_that_is_created_again():
    with new_cluster() as cluster, mock.patch.dict(os.environ, RQ_DRIVER="typescript"):
        leader = cluster.start().leader()
        assert leader.request("PUT", "/databases/shop")[0] == 201
        with Driver(f"rqlite://{leader.http_addr}/shop") as driver:
            leader.request("DELETE", "/databases/shop")
            assert leader.request("PUT", "/databases/shop")[0] == 201
            driver.run("CREATE TABLE t(id INTEGER PRIMARY KEY, parent REFERENCES t)")
            assert driver.error("INSERT INTO t VALUES(1, 2)")[0] == "SQLITE_CONSTRAINT_FOREIGNKEY"


def test_a_batch_from_commonjs_runs_once_whatever_is_lost():
    program = """require("rqlitepp").createClient(process.env.DATABASE_URL)
        .batch(Array.from({ length: 1200 }, (_, i) => `INSERT INTO t VALUES('row ${i}')`))
        .then((results) => console.log(results.every((result, i) => result.lastInsertRowid === BigInt(i + 1))))"""
    with new_cluster() as cluster, FaultProxy(cluster.start().nodes) as proxy:
        for options in ("", "?replay=off"):
            cluster.leader().execute("DROP TABLE IF EXISTS t", "CREATE TABLE t(v)")
            for text in ("row 1100", "COMMIT"):
                proxy.inject(text, "lose_response")
            assert node(proxy.hosts + options, "-e", program) == "true\n" and not proxy.faults
            assert cluster.leader().rows("SELECT count(*) FROM t") == [[1200]]


def test_it_works_in_a_bundle_of_es_modules():
    program = """import { createClient } from "rqlitepp/node"; import whole from "rqlitepp";
        if (whole.createClient !== createClient) throw new Error("the default import is not the module");
        console.log((await createClient(process.env.DATABASE_URL).execute("SELECT 7")).rows[0][0]);"""
    (typescript_project() / "entry.mjs").write_text(program)
    options = ["--bundle", "--platform=node", "--format=esm", "--outfile=bundle.mjs", "--log-level=error"]
    esbuild = TOP / "build/console-tools/node_modules/.bin/esbuild"
    subprocess.run([esbuild, "entry.mjs", *options], cwd=typescript_project(), check=True)
    with new_cluster() as cluster:
        assert node(cluster.start().leader().http_addr, "bundle.mjs") == "7\n"


def test_the_unpacked_package_can_be_installed():
    folder = new_folder()
    subprocess.run(["tar", "-xf", typescript_project() / "driver.tgz"], cwd=folder, check=True)
    options = ["--offline", "--no-audit", "--no-fund", "--loglevel=error", "--prefix=.", "--cache=cache"]
    subprocess.run(["npm", "install", *options, "./package"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    subprocess.run(["node", "-e", 'require("rqlitepp").createClient("rqlite://localhost")'], cwd=folder, check=True)


def test_a_slow_name_lookup_is_no_failure():
    """It takes longer than connecting may, and the write waits for long enough to need probes."""
    program = """const dns = require("node:dns"), { lookup } = dns;
        const { setTimeout: sleep } = require("node:timers/promises");
        dns.lookup = (_, ...rest) => setTimeout(lookup, 2200, "127.0.0.1", ...rest).unref();
        const client = require("rqlitepp").createClient(process.env.DATABASE_URL), alive = setInterval(() => {}, 1000);
        client.transaction().then(async (holder) => {
            await holder.execute("CREATE TABLE t(v)");
            await Promise.all([client.execute("PRAGMA user_version=7"), sleep(1700).then(() => holder.commit())]);
            clearInterval(alive);
        })"""
    with new_cluster() as cluster:
        node(f"slow.invalid:{cluster.start().leader().http}?failover_timeout=0", "-e", program)
        assert cluster.leader().rows("PRAGMA user_version") == [[7]]


def test_a_node_that_is_not_trusted_gets_no_password():
    program = """const fs = require("node:fs"), [cert, key, ca] = process.argv.slice(1);
        const server = require("node:tls").createServer({ cert: fs.readFileSync(cert), key: fs.readFileSync(key) });
        server.on("secureConnection", (socket) => socket.on("error", () => {}).pipe(process.stdout));
        server.listen(0, "127.0.0.1", async () => {
            for (const options of ["", `?ca=${ca}`]) {
                const url = `rqlites://a:b@localhost:${server.address().port}${options}`;
                const client = require("rqlitepp").createClient(url);
                await client.execute("SELECT 1").catch(({ message }) => console.log(/\\(.*\\)$/.exec(message)[0]));
            }
            server.close();
        })"""
    authority = Authority(new_folder(), "authority")
    output = node("", "-e", program, *authority.issue("other", "other", "DNS:other"), authority.ca)
    assert output == "(the option ca names a certificate authority)\n(use a host name that the certificate lists)\n"


def test_the_examples_of_the_manual():
    headings = ("Connect", "Transactions", "Large results")
    examples = [driver_example(heading, "develop/typescript.md") for heading in headings]
    (typescript_project() / "manual.mts").write_text("".join(examples))
    declarations = (typescript_project() / "node_modules/rqlitepp/dist/client.d.ts").read_text().replace("\n *", "\n")
    (typescript_project() / "tsdoc.mts").write_text(declarations.partition("```ts")[2].partition("```")[0])
    modules = TOP / "build/console-tools/node_modules"
    options = ["--strict", "--module", "nodenext", "--typeRoots", modules / "@types", "--types", "node"]
    node("", modules / "typescript/lib/tsc.js", *options, "--skipLibCheck", "manual.mts", "tsdoc.mts")
    with new_cluster() as cluster:
        assert node(cluster.start().leader().http_addr, "manual.mjs") == "100\npaid not enough money\n1 30\n2 70\n"
        assert node(cluster.leader().http_addr, "tsdoc.mjs") == "teapot\n"


if __name__ == "__main__":
    run_tests("TypeScript driver", globals())
