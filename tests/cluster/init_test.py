#!/usr/bin/env python3
"""The files of `rqlited init`, judged by real nodes, OpenSSL, the shell, the Python driver and doctor."""

import contextlib
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml
from harness import BINARY, Cluster, require_mount_namespaces, run_tests, wait_for
from ports import free_ports

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
import rqlitepp

SHELL = os.environ["RQLITE"]


def run(*command, status=0, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False, **options)
    assert status is None or done.returncode == status, done
    return done.stdout + done.stderr


def init(*flags, status=0):
    return run(BINARY, "init", "-o", "cluster", *flags, status=status)


def new_host():
    return f"127.0.0.1:{free_ports(2)[0]}"


def files():
    return {path: path.read_bytes() for path in Path().rglob("*") if path.is_file()}


@contextlib.contextmanager
def workstation():
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        yield


class Machines(contextlib.ExitStack):
    """Runs each node from a copy of its directory."""

    def __exit__(self, kind, error, trace):
        for log in sorted(Path().glob("*.log")) if kind else []:
            print(f"---- {log}\n{log.read_text()[-3000:]}")
        return super().__exit__(kind, error, trace)

    def install(self, name):
        shutil.copytree(f"cluster/{name}", f"machine {name}", dirs_exist_ok=True)

    def start(self, name):
        self.install(name)
        command = [BINARY, "-config", f"machine {name}/rqlited.toml", f"./data-{name}"]
        with open(f"{name}.log", "a") as log:
            process = self.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        self.callback(process.kill)
        return process


def shell(*arguments, status=0):
    return run(SHELL, "--profile", "cluster/admin.toml", "-m", "list", *arguments, status=status)


def wait_healthy(count):
    wait_for(lambda: shell("-e", ".cluster", status=None).count("|ok\n") == count, f"{count} healthy nodes", pause=0.1)


def connect(output):
    return contextlib.closing(rqlitepp.connect(re.search(r"rqlites://\S+", output)[0].replace("ca=", "ca=cluster/")))


def may_read(output):
    with contextlib.suppress(rqlitepp.Error), connect(output) as connection:
        return connection.execute("SELECT v FROM t").fetchall() == [(7,)]
    return False


def certificate_at(address):
    context = ssl.create_default_context(cafile="cluster/ca.pem")
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    host, port = address.split(":")
    with socket.create_connection((host, int(port))) as plain, context.wrap_socket(plain, server_hostname=host) as tls:
        return tls.getpeercert()["serialNumber"]


def test_a_cluster_is_created_changed_and_repaired_with_only_its_files():
    hosts = [new_host() for _ in range(3)]
    with workstation(), Machines() as machines:
        created = init("-hosts", ",".join(hosts))
        nodes = {name: machines.start(name) for name in ("n1", "n2", "n3")}
        wait_healthy(3)
        shell("-e", "CREATE TABLE t(v); INSERT INTO t VALUES(7)")
        assert may_read(created)
        assert shell("-e", "PRAGMA foreign_keys").split()[-1] == "1"
        report = run(BINARY, "doctor", "data-n2")
        assert "settings of the running node" in report and "the node is ready" in report, report
        assert report.count("n2/node.pem (CN") == 1, report  # both ports use it
        assert "make no backups" in report, report
        of_this_machine = "clock|disk|names: other machines cannot reach"
        assert not re.search(rf"\[warn\] (?!{of_this_machine}|.*make no backups)", report), report

        Path("cluster/shop.toml").write_text('prefix = "/d/shop"\n' + Path("cluster/admin.toml").read_text())
        assert "7" in run(SHELL, "--profile", "cluster/shop.toml", "-D", "main", "-e", "SELECT v FROM t")

        added, serial = init("-add-user", "reports", "-perms", "query"), certificate_at(hosts[0])
        init("-remove-user", "app")
        init("-remove-user", "admin")
        init("-add-user", "admin", "-perms", "all")
        init("-renew")
        for name in nodes:
            machines.install(name)
        wait_for(lambda: may_read(added) and not may_read(created), "the new users")
        wait_for(lambda: certificate_at(hosts[0]) != serial, "the new certificate")

        nodes["n1"].kill()
        nodes["n1"].wait()
        shutil.rmtree("data-n1")
        shell("-H", "127.0.0.1", "-e", "SELECT 1", status=2)  # no other node responds in its place
        hosts[0] = new_host()
        init("-add-node", hosts[0], "-replace", "n1")
        machines.start("n1")
        wait_healthy(3)
        hosts.append(new_host())
        init("-add-node", hosts[3])
        machines.start("n4")
        wait_healthy(4)
        for host in (hosts[0], hosts[3]):
            read = ["-p", host.split(":")[1], "--consistency", "none", "-e", "SELECT v FROM t"]
            wait_for(lambda read=read: shell(*read, status=None).split() == ["v", "7"], "the data on a new node")
        [job] = yaml.safe_load(Path("cluster/prometheus.yml").read_text())["scrape_configs"]
        assert job["static_configs"] == [{"targets": hosts}]
        user = job["basic_auth"]["username"] + ":" + Path("cluster", job["basic_auth"]["password_file"]).read_text()
        scrape = ["--cacert", job["tls_config"]["ca_file"], "-u", user.strip(), f"https://{hosts[3]}/metrics"]
        assert "rqlite_raft" in run("curl", "-fsS", *scrape, cwd="cluster")


def test_only_a_new_cluster_requires_a_shared_directory():
    def shared(directory, *flags):
        run(BINARY, "init", "-o", directory, "-history", "history.json", *flags)
        return json.loads(Path(directory, "n1/history.json").read_text()).get("shared")

    with workstation():
        Path("history.json").write_text('{"type": "file", "sub": {"dir": "/mnt/history"}}')
        run(BINARY, "init", "-o", "existing", "-hosts", "db1")
        assert (shared("new", "-hosts", "db1"), shared("new"), shared("existing")) == (True, True, None)
        Path("history.json").write_text('{"type": "file", "shared": false, "sub": {"dir": "/mnt/history"}}')
        assert shared("new") is False


def test_secrets_are_random_private_and_off_the_nodes():
    with workstation():
        Path("history.json").write_text('{"type": "file", "sub": {"dir": "/mnt/history"}}')
        run("sh", "-c", 'umask 0; "$0" init -o cluster -hosts db1,10.0.0.2,[fd00::3] -history history.json', BINARY)
        run(BINARY, "init", "-o", "other", "-hosts", "db1")
        passwords = [path.read_bytes().strip() for path in Path().glob("*/passwords/*")]
        assert len(set(passwords)) == 6
        for path, content in files().items():
            is_public = path.suffix in (".pem", ".conf") or path == Path("history.json")
            assert is_public or path.stat().st_mode & 0o777 == 0o600, path
            assert not re.fullmatch(r"n\d", path.parent.name) or not any(one in content for one in passwords), path
        assert not list(Path().glob("*/n?/ca.key"))
        for name, check in (("n1", "hostname db1"), ("n2", "ip 10.0.0.2"), ("n3", "ip fd00::3")):
            verify = ["openssl", "verify", "-x509_strict", "-purpose", "sslclient", *f"-verify_{check}".split()]
            run(*verify, "-CAfile", "cluster/ca.pem", f"cluster/{name}/node.pem")
            run(*verify, "-CAfile", "other/ca.pem", f"cluster/{name}/node.pem", status=2)


def names_of(node):
    text = run("openssl", "x509", "-in", f"cluster/{node}/node.pem", "-noout", "-ext", "subjectAltName")
    return {name.split(":", 1)[1] for name in text.splitlines()[1].split(", ")}


def test_certificates_keep_their_names_and_last_825_days():
    with workstation():
        init("-hosts", "db1,db2,db3", "-names", "DB.example.com., *.db.example.com,n1=[fd00::1]")
        shared = {"db.example.com", "*.db.example.com"}
        for flags in ("-renew", "-rotate ca", "-continue", "-continue", "-add-node db4", "-add-node db5 -replace n2"):
            init(*flags.split())
        assert names_of("n1") == {"db1", "FD00:0:0:0:0:0:0:1", *shared}
        assert names_of("n2") == {"db5", *shared} and names_of("n4") == {"db4", *shared}
        init("-renew", "-drop-names", "*.db.example.com,n1=fd00::1", "-names", "10.0.0.9")
        assert names_of("n1") == {"db1", "db.example.com", "10.0.0.9"}
        dates = run("openssl", "x509", "-in", "cluster/n1/node.pem", "-noout", "-dates")
        first, last = (ssl.cert_time_to_seconds(date) for date in re.findall("=(.*)", dates))
        assert last - first + 1 == 825 * 86400


def test_openssl_reads_the_revocation_and_an_id_is_never_reused():
    with workstation():
        init("-hosts", "db1,db2,db3")
        shutil.copy("cluster/n3/node.pem", "old.pem")
        init("-remove-node", "n3")
        verify = ["openssl", "verify", "-crl_check", "-CAfile", "cluster/n1/ca.pem"]
        assert "certificate revoked" in run(*verify, "old.pem", status=2)
        run(*verify, "cluster/n2/node.pem")
        assert "Wrote cluster/n4" in init("-add-node", "db4")
        shutil.rmtree("cluster/n4")
        assert "Wrote cluster/n5" in init("-add-node", "db5")


def test_a_url_names_the_database_of_its_user_and_prometheus_gets_the_alerts():
    with workstation():
        init("-hosts", "db1")
        assert "@db1/shop?" in init("-add-user", "a", "-perms", "status,query@shop")
        assert "@db1/?" in init("-add-user", "b", "-perms", "query@shop,query")
        [rules] = yaml.safe_load(Path("cluster/prometheus.yml").read_text())["rule_files"]
        example = Path(__file__).resolve().parents[2] / "examples/monitoring/alerts.yml"
        assert Path("cluster", rules).read_text() == example.read_text()


def test_edits_are_kept():
    with workstation():
        init("-hosts", "db1,db2,db3")
        settings = Path("cluster/n1/rqlited.toml")
        text = settings.read_text().replace("avoid-leader = false", "avoid-leader = true") + "watch = true\n"
        text = text.replace("0.0.0.0:4002", "10.0.0.1:4002")
        settings.write_text(text, encoding="utf-16", newline="\r\n")
        for path in Path().glob("cluster/n?/users.json"):
            path.write_text(json.dumps([*json.loads(path.read_text()), {"Username": "zoë", "password": "x", "n": 1}]))
        init("-add-node", "db4")
        init("-add-user", "bo")
        assert "avoid-leader = true" in settings.read_text() and "db4:4002" in settings.read_text()
        assert "watch = true" in (new := Path("cluster/n4/rqlited.toml").read_text()) and "leader = false" in new
        assert 'raft-addr = "db4:4002"' in new and 'http-addr = "0.0.0.0:4001"' in new
        assert {"Username": "zoë", "password": "x", "n": 1} in json.loads(Path("cluster/n4/users.json").read_text())


def test_a_refusal_names_its_cause_and_changes_nothing():
    def refused(flags, cause, status=1):
        before = files()
        assert cause in (output := init(*flags.split(), status=status)), output
        assert files() == before

    with workstation():
        refused("-renew", "has no nodes")
        refused("-hosts db1,db2,db1", "duplicate host")
        refused("-hosts db1, db2", "unexpected argument", 2)
        refused("-hosts db1 -history absent.json", "absent.json")
        assert not Path("cluster").exists()
        init("-hosts", "db1")
        refused("-add-node db2 -replace n1", "no quorum")
        refused("-remove-node n1", "no voter")
        shutil.rmtree("cluster")
        init("-hosts", "db1,db2,db3")
        refused("-hosts db1,db2,db3", "not empty")
        refused("-add-node db2", "duplicate host")
        refused("-add-node db4 -replace db3", "no node")
        refused("-add-user app", "already exists")
        refused("-add-user ../ca.key", "invalid user name")
        refused("-add-user bo -perms qeury", "qeury")
        refused("-remove-user nodes", "to join")
        refused("-remove-user bo", "no user")
        refused("-add-node db4 -add-node db5", "twice", 2)
        refused("-renew -add-user bo", "one of", 2)
        refused("-renew -names db:4001", "without a port")
        refused("-renew -names n9=db", "no node")
        refused("-renew -drop-names n1=db1", "needs that name")
        refused("-renew -drop-names db", "does not have")
        refused("-remove-node ..", "no node")
        refused("-rotate app", ".token")
        refused("-recreate", "-rotate ca")
        init("-rotate", "nodes")
        for flags in ("-rotate ca", "-renew", "-add-node db4", "-remove-node n3"):
            refused(flags, "step 1 of 3")
        init("-continue")
        init("-continue")
        run("sh", "-c", "sed -i s/join-read-only/join/ cluster/n?/users.json")
        refused("-add-node db4 -read-replica", "join-read-only")
        Path("cluster/n2/users.json").write_text("[]")
        refused("-add-user bo", "differ")
        Path("cluster/ca.key").unlink()
        refused("-renew", "ca.key")


def test_a_full_disk_leaves_the_files_as_they_were():
    script = """mount -t tmpfs -o size=200k none . && cd "$PWD" && "$0" init -o c -hosts a,b,c > /dev/null || exit
        before=$(grep -r '' c); head -c 16k /dev/zero > spare; cat /dev/zero > filler; rm spare
        ! "$0" init -o c -add-node d && [ "$before" = "$(grep -r '' c)" ] && [ ! -e c/n4 ]"""
    require_mount_namespaces()
    with workstation():
        assert "nothing was changed" in run("unshare", "-m", "sh", "-c", script, BINARY)


def test_a_data_directory_named_init_still_opens():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.dir = cluster.base + "/init"
        cluster.start().leader().execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(7)")
        node.stop()
        settings = {
            "RQLITED_NODE_ID": node.id,
            "RQLITED_HTTP_ADDR": node.http_addr,
            "RQLITED_RAFT_ADDR": node.raft_addr,
        }
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        node.process = subprocess.Popen([BINARY, "init"], cwd=cluster.base, env=settings, **quiet)
        node.wait_ready()
        assert node.rows("SELECT v FROM t") == [[7]]


def test_a_profile_names_its_mistake():
    with workstation():
        Path("p.toml").write_text('host = "a"\npasword = "secret"\n')
        output = run(SHELL, "--profile", "p.toml", "-e", "SELECT 1", status=2)
        assert 'p.toml:2: unknown key "pasword"; did you mean "password"?' in output, output


if __name__ == "__main__":
    run_tests("init", globals())
