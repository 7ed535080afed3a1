#!/usr/bin/env python3
"""Who is let in by certificates, on both ports: modes, reload, keys with a passphrase.

usage: tls_test.py [name...]
"""
import contextlib
import http.client
import os
import pty
import re
import shutil
import signal
import socket
import ssl
import subprocess
import warnings

from harness import BINARY, run_tests, wait_for
from secure_nodes import ADMIN, Authority, folder, join_result, make, user, write_users


def plain_error(action):
    try:
        return action(), None
    except (ssl.SSLError, OSError, http.client.HTTPException) as error:
        return None, "%s %s" % (type(error).__name__, error)


def test_https_with_client_certificates():
    """mode x {right, wrong CA, wrong name, expired, no certificate}"""
    with folder() as (base, nodes):
        ours, foreign = Authority(base, "ours"), Authority(base, "foreign")
        cert, key = ours.issue("server")
        clients = {
            "right": ours.issue("right", cn="client", san=None),
            "wrong name": ours.issue("other", cn="another", san=None),
            "wrong CA": foreign.issue("right", cn="client", san=None),
            "expired": ours.issue("expired", cn="client", san=None, expired=True),
            "none": None,
        }
        tls = ["-http-cert", cert, "-http-key", key]
        modes = {
            "tls": (tls, set(clients)),
            "verify client": (tls + ["-http-ca-cert", ours.ca, "-http-verify-client"], {"right", "wrong name"}),
            "common name": (
                tls + ["-http-ca-cert", ours.ca, "-http-verify-client", "-http-verify-common-name", "client"],
                {"right"},
            ),
        }
        for mode, (args, let_in) in modes.items():
            node = (
                make(base, nodes, "n-" + mode.replace(" ", "-"), args, ca=ours.ca, client=clients["right"])
                .start()
                .wait_ready()
            )
            for kind, client in clients.items():
                node.client = client
                answer, error = plain_error(lambda: node.request("GET", "/readyz", timeout=10))
                assert (answer is not None) == (kind in let_in), (mode, kind, answer, error)
            node.client = clients["right"]
            assert node.json("GET", "/status?key=http.tls")["client_auth"] == (
                "NoClientCert" if mode == "tls" else "RequireAndVerifyClientCert"
            )
            assert node.json("GET", "/nodes?ver=2")["nodes"][0]["api_addr"].startswith("https://")
            # Clients check the server: a foreign CA, another name.
            node.ca = foreign.ca
            assert "CERTIFICATE_VERIFY_FAILED" in plain_error(lambda: node.request("GET", "/readyz"))[1]
            node.ca = ours.ca
            wait_for(
                lambda: mode != "common name"
                or 'client did not provide any valid certificate that matches CN "client"' in node.log(),
                "the log says why",
            )
            # Plain HTTP is told so; old versions of TLS are refused.
            with socket.create_connection(("127.0.0.1", node.http)) as s:
                s.sendall(b"GET /readyz HTTP/1.1\r\nHost: x\r\n\r\n")
                assert (
                    b"400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n"
                    in s.makefile("rb").read()
                )
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            warnings.simplefilter("ignore", DeprecationWarning)
            context.minimum_version = context.maximum_version = ssl.TLSVersion.TLSv1_1
            with socket.create_connection(("127.0.0.1", node.http)) as s:
                assert plain_error(lambda: context.wrap_socket(s))[1] is not None
            assert node.stop() == 0


def test_nodes_with_certificates():
    """What the first node shows and wants x what the second one shows: joined, or refused for the right reason."""
    with folder() as (base, nodes):
        ours, foreign = Authority(base, "ours"), Authority(base, "foreign")
        certs = {
            "right": ours.issue("right", cn="node"),
            "wrong name": ours.issue("elsewhere", cn="other", san="DNS:elsewhere"),
            "wrong CA": foreign.issue("right", cn="node"),
            "expired": ours.issue("expired", cn="node", expired=True),
        }

        def flags(kind, *more):
            return ["-node-cert", certs[kind][0], "-node-key", certs[kind][1], "-node-ca-cert", ours.ca, *more]

        unknown = "tls: failed to verify certificate: x509: certificate signed by unknown authority"
        strict = ("-node-verify-client", "-node-verify-common-name", "node")
        cases = [  # flags of the first, flags of the second, None (joins) or a part of the second one's log
            (flags("right"), flags("right"), None),
            (flags("wrong CA"), flags("right"), unknown),
            (
                flags("wrong name"),
                flags("right"),
                "x509: cannot validate certificate for 127.0.0.1 because it doesn't contain any IP SANs",
            ),
            (flags("expired"), flags("right"), "x509: certificate has expired or is not yet valid: current time"),
            (flags("wrong CA", "-node-no-verify"), flags("expired", "-node-no-verify"), None),
            (
                flags("wrong name", "-node-verify-server-name", "elsewhere"),
                flags("wrong name", "-node-verify-server-name", "elsewhere"),
                None,
            ),
            (flags("right", "-node-verify-client"), flags("right", "-node-verify-client"), None),
            (
                flags("right", "-node-verify-client", "-node-no-verify"),
                flags("wrong CA"),
                "remote error: tls: unknown certificate authority",
            ),
            (
                flags("right", "-node-verify-client", "-node-no-verify"),
                flags("expired"),
                "remote error: tls: expired certificate",
            ),
            (flags("right", "-node-no-verify", *strict), flags("wrong name"), "remote error: tls: bad certificate"),
            (flags("right", *strict), flags("right", *strict), None),
            (flags("right"), [], "EOF"),
            ([], flags("right"), "connection reset by peer|EOF"),
        ]
        for number, (mine, theirs, why) in enumerate(cases):
            first = make(base, nodes, "a%d" % number, mine).start().wait_ready()
            second = make(base, nodes, "b%d" % number, theirs)
            code = join_result(second, [first.raft_addr])
            assert (code is None) == (why is None), (number, code, why, second.log()[-800:])
            assert why is None or re.search(why if "|" in why else re.escape(why), second.log()), (
                number,
                why,
                second.log()[-800:],
            )
            if why is None:
                second.execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(1)")  # through the leader
                wait_for(lambda: second.rows("SELECT v FROM t", level="none") == [[1]], "replicated")
                assert first.status("mux")["tls"] == "enabled"
            second.kill()
            first.kill()


def peer_serial(port, ca):
    context = ssl.create_default_context(cafile=ca)
    context.check_hostname = False
    with socket.create_connection(("127.0.0.1", port), timeout=10) as s, context.wrap_socket(s) as secure:
        return int(secure.getpeercert()["serialNumber"], 16)


def test_certificates_are_reloaded():
    with folder() as (base, nodes):
        ours = Authority(base, "ours")
        cert, key = ours.issue("server")
        serial = ours.made
        args = ["-http-cert", cert, "-http-key", key, "-node-cert", cert, "-node-key", key, "-node-ca-cert", ours.ca]
        node = make(base, nodes, "n1", args, ca=ours.ca).start().wait_ready()
        kept = node.connect()  # goes on with the old one
        kept.request("GET", "/readyz")
        kept.getresponse().read()
        assert {peer_serial(node.http, ours.ca), peer_serial(node.raft, ours.ca)} == {serial}
        new_cert, new_key = ours.issue("next")
        os.replace(new_cert, cert)  # half replaced
        assert {peer_serial(node.http, ours.ca), peer_serial(node.raft, ours.ca)} == {serial}
        wait_for(
            lambda: "failed to reload certificate (tls: private key does not match public key), returning prior cert"
            in node.log(),
            "it says so",
        )
        os.replace(new_key, key)
        assert {peer_serial(node.http, ours.ca), peer_serial(node.raft, ours.ca)} == {serial + 1}
        node.wait_log("reloading certificate at %s and key at %s" % (cert, key))
        os.remove(cert)
        assert peer_serial(node.http, ours.ca) == serial + 1
        third_cert, third_key = ours.issue("third")
        os.replace(third_cert, cert)
        os.replace(third_key, key)
        said = node.log().count("reloading certificate")
        node.process.send_signal(signal.SIGHUP)
        wait_for(
            lambda: node.log().count("reloading certificate") >= said + 2,
            "reloaded by the signal, before any handshake",
        )
        assert {peer_serial(node.http, ours.ca), peer_serial(node.raft, ours.ca)} == {serial + 2}
        kept.request("GET", "/readyz")
        assert kept.getresponse().read().startswith(b"[+]node ok")


def locked(authority, key, form):
    """The key with a passphrase, in PKCS#8 or as OpenSSL wrote it long ago."""
    path = "%s.%s" % (key, form)
    authority.openssl(
        "pkey",
        "-in",
        key,
        "-aes128",
        "-passout",
        "pass:secret",
        "-out",
        path,
        *(["-traditional"] if form == "old" else []),
    )
    return path


def test_keys_with_a_passphrase():
    with folder() as (base, nodes):
        ours = Authority(base, "ours")
        cert, key = ours.issue("server")
        serial = ours.made
        for form in ("pkcs8", "old"):
            path = locked(ours, key, form)
            for port in ("http", "node"):
                node = make(base, nodes, port + form, ["-%s-cert" % port, cert, "-%s-key" % port, path]).start()
                assert node.process.wait(20) == 1
                assert (
                    "tls: the key in %s is encrypted, and its passphrase cannot be prompted for: decrypt it with "
                    "`openssl pkey -in" % path in node.log()
                ), node.log()
        node = (
            make(
                base,
                nodes,
                "n1",
                ["-http-cert", cert, "-http-key", key, "-node-cert", cert, "-node-key", key],
                ca=ours.ca,
            )
            .start()
            .wait_ready()
        )
        new_cert, new_key = ours.issue("next")
        os.replace(locked(ours, new_key, "pkcs8"), key)
        os.replace(new_cert, cert)
        assert {peer_serial(node.http, ours.ca), peer_serial(node.raft, ours.ca)} == {serial}
        node.wait_log("failed to reload certificate (tls: the key in %s is encrypted" % key)
        os.replace(new_key, key)
        assert {peer_serial(node.http, ours.ca), peer_serial(node.raft, ours.ca)} == {serial + 1}


def test_the_shell_asks_only_a_person_for_a_passphrase():
    with folder() as (base, nodes):
        ours = Authority(base, "ours")
        cert, key = ours.issue("server")
        node = (
            make(
                base,
                nodes,
                "n1",
                ["-http-cert", cert, "-http-key", key, "-http-ca-cert", ours.ca, "-http-verify-client"],
                ca=ours.ca,
                client=(cert, key),
            )
            .start()
            .wait_ready()
        )
        path = locked(ours, key, "pkcs8")
        command = [
            os.path.join(os.path.dirname(BINARY), "rqlite"),
            "-s",
            "https",
            "-H",
            "127.0.0.1",
            "-p",
            str(node.http),
            "--ca-cert",
            ours.ca,
            "--client-cert",
            cert,
            "--client-key",
            path,
        ]
        done = subprocess.run(
            command,
            input="SELECT 6*7;",
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=30,
            start_new_session=True,
        )
        assert (
            done.returncode != 0
            and "the key in %s is encrypted, and its passphrase cannot be prompted for" % path in done.stdout
        ), done
        for passphrase, answer in ((b"secret", "42"), (b"guess", "wrong passphrase for the key")):
            pid, terminal = pty.fork()
            if pid == 0:
                os.execv(command[0], command)
            shown = b""
            for wanted, typed in (
                (b"Passphrase for", passphrase),
                (b"127.0.0.1:%d> " % node.http, b"SELECT 6*7;"),
                (answer.encode(), b".exit"),
            ):
                with contextlib.suppress(OSError):  # EIO: it has ended
                    while wanted not in shown:
                        shown += os.read(terminal, 4096)
                    os.write(terminal, typed + b"\n")
            os.waitpid(pid, 0)
            os.close(terminal)
            assert answer in shown.decode(), shown


def test_a_mounted_secret_brings_another_authority():
    """As Kubernetes does it: all files are links through `..data`, which a rename exchanges."""
    with folder() as (base, nodes):
        mount = os.path.join(base, "tls")
        os.mkdir(mount)

        def publish(version):
            authority = Authority(base, version)
            cert, key = authority.issue("node", cn="node")
            os.mkdir(os.path.join(mount, ".." + version))
            for name, path in (("ca.pem", authority.ca), ("node.pem", cert), ("node.key", key)):
                shutil.copy(path, os.path.join(mount, ".." + version, name))
            os.symlink(".." + version, os.path.join(mount, "..data_tmp"))
            os.replace(os.path.join(mount, "..data_tmp"), os.path.join(mount, "..data"))
            return authority, (cert, key)

        old, pair = publish("first")
        for name in ("ca.pem", "node.pem", "node.key"):
            os.symlink("..data/" + name, os.path.join(mount, name))
        files = {name: os.path.join(mount, name) for name in ("ca.pem", "node.pem", "node.key")}
        args = []
        for port in ("http", "node"):
            args += [
                "-%s-cert" % port,
                files["node.pem"],
                "-%s-key" % port,
                files["node.key"],
                "-%s-ca-cert" % port,
                files["ca.pem"],
                "-%s-verify-client" % port,
            ]
        first, second = (make(base, nodes, name, args, ca=old.ca, client=pair) for name in ("n1", "n2"))
        first.start().wait_ready()
        second.start(join=[first.raft_addr]).wait_ready()
        term = first.status()["store"]["raft"]["term"]
        kept = first.connect()
        kept.request("GET", "/readyz")
        kept.getresponse().read()
        new, pair = publish("second")
        shutil.rmtree(os.path.join(mount, "..first"))
        assert (
            plain_error(lambda: first.request("GET", "/readyz"))[1] is not None
        )  # it shows a certificate of the new authority
        for node in (first, second):
            node.ca, node.client = new.ca, pair
            assert node.ready()
        third = make(base, nodes, "n3", args, ca=new.ca, client=pair).start(join=[second.raft_addr]).wait_ready()
        third.execute("CREATE TABLE t(v)")
        wait_for(
            lambda: second.rows("SELECT v FROM t", level="none") == [], "replicated over the connections of before"
        )
        kept.request("GET", "/readyz")
        assert kept.getresponse().status == 200
        assert first.status()["store"]["raft"]["term"] == term  # nobody lost anybody meanwhile
        first.wait_log("CA certificates at " + files["ca.pem"])


def test_a_cluster_with_everything():
    """Three nodes with mutual TLS and credentials: formed, failing over, rejoining."""
    with folder() as (base, nodes):
        ours = Authority(base, "ours")
        cert, key = ours.issue("node", cn="node")
        auth = write_users(
            os.path.join(base, "auth.json"), [user("admin", "all"), {"username": "*", "perms": ["ready"]}]
        )
        args = [
            "-http-cert",
            cert,
            "-http-key",
            key,
            "-http-ca-cert",
            ours.ca,
            "-http-verify-client",
            "-node-cert",
            cert,
            "-node-key",
            key,
            "-node-ca-cert",
            ours.ca,
            "-node-verify-client",
            "-node-verify-common-name",
            "node",
            "-auth",
            auth,
            "-join-as",
            "admin",
            "-bootstrap-expect",
            "3",
        ]
        three = [make(base, nodes, "n%d" % i, args, ADMIN, ours.ca, (cert, key)) for i in (1, 2, 3)]
        for node in three:
            node.start(join=[n.raft_addr for n in three])
        for node in three:
            node.wait_ready()
        three[1].execute("CREATE TABLE t(v)", "INSERT INTO t VALUES(1)")
        leader = next(n for n in three if n.state() == "Leader")
        leader.kill()
        others = [n for n in three if n is not leader]
        wait_for(lambda: others[0].execute("INSERT INTO t VALUES(2)"), "written without the old leader", 15)
        leader.start().wait_ready()
        wait_for(lambda: leader.rows("SELECT count(*) FROM t", level="none") == [[2]], "caught up")


def test_a_download_does_not_stay_in_memory():
    def memory_mib():
        with open("/proc/%d/status" % node.process.pid) as status:
            return int(re.search(r"RssAnon:\s*(\d+)", status.read())[1]) >> 10

    series = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 16000)"
    with folder() as (base, nodes):
        ours = Authority(base, "ours")
        cert, key = ours.issue("server")
        node = make(base, nodes, "n1", ["-http-cert", cert, "-http-key", key, "-memory-limit", "256MiB"], ca=ours.ca)
        node.start(prefix=["env", "ASAN_OPTIONS=quarantine_size_mb=1"]).wait_ready()
        with contextlib.closing(node.connect()) as connection:
            connection.request("POST", "/db/query", '["%s SELECT hex(zeroblob(5000)) FROM s"]' % series)
            response = connection.getresponse()
            samples = [memory_mib() for _ in iter(lambda: response.read(1 << 20), b"")]
        assert len(samples) > 150 and max(samples) - samples[0] < 50, samples


def main():
    run_tests("tls", globals())


if __name__ == "__main__":
    main()
