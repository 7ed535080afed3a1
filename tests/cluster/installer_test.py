#!/usr/bin/env python3
"""rqlite-install, the package's scripts under dpkg, and what the server tells systemd."""

import contextlib
import json
import os
import shutil
import socket
from pathlib import Path

from harness import BINARY, run_tests
from installer import PACKAGING, Host
from secure_cluster import SecureCluster

STORE = {"bucket": "$BUCKET", "path": "h", "region": "r", "access_key_id": "id", "secret_access_key": "$SECRET"}


@contextlib.contextmanager
def installed(**options):
    with SecureCluster(1, **options) as cluster:
        host = Host(cluster, cluster.nodes[0])
        host.sh("touch -d '1 hour ago' cluster/n1/*")
        host.install()
        yield cluster, host


def test_an_older_copy_cannot_undo_an_operation():
    with installed() as (cluster, host):
        host.sh("cp -r cluster old")
        cluster.init("-remove-user", "app")
        host.install()
        host.sh("touch old/n1/*")
        host.refuses("old", '-remove-user "app"')
        host.sh("rqlited init -o old -renew; rqlited init -o old -renew")
        host.refuses("old", "older copy")
        host.sh("rm old/n1/revisions")
        host.refuses("old", "older copy")
        host.install("old", "--force")
        assert '"app"' in (host.node.etc / "users.json").read_text()
        host.sh("rqlited init -o old -renew")
        host.install("old")


def test_an_older_copy_cannot_undo_an_edit_but_a_new_edit_can():
    with installed() as (_, host):
        host.sh("cp -a cluster old; sed -i s/30s/40s/ cluster/n1/rqlited.toml")
        assert "next restart: rqlited.toml\n" in host.install()
        host.refuses("old", "rqlited.toml is newer")
        host.sh("rqlited init -o old -add-node 127.0.0.1:9001")
        host.refuses("old", "rqlited.toml is newer")
        host.sh("sed -i s/40s/30s/ cluster/n1/rqlited.toml")
        host.install()


def test_a_running_node_cannot_skip_a_step_of_a_rotation():
    with installed() as (cluster, host):
        cluster.init("-rotate", "ca")
        for _ in range(2):
            cluster.init("-continue")
            host.refuses("cluster", "did not get the step")
        host.sh("rqlited init -o other -hosts " + host.node.http_addr)
        host.refuses("other", "another cluster")


def test_it_refuses_what_the_server_refuses():
    with installed(history=False) as (cluster, host):
        archive = {"type": "file", "sub": {"dir": f"{cluster.base}/a"}}
        backup = {"type": "file", "interval": "1h", "sub": {"dir": "/dev/null/a", "name": "db"}}
        for setting, content, cause in (
            ('history = "absent.json"', {}, "absent.json"),
            ('history = "x.json"', archive | {"keep": "30"}, "keep"),
            ('history = "x.json"', archive | {"key_file": "/absent.key"}, "absent.key"),
            ('history = "x.json"', {"type": "file", "sub": {"dir": "/$UNSET"}}, "UNSET"),
            ('history-verify-int = "1h"', {}, "requires -history"),
            ('auto-backup = "x.json"', archive, "interval"),
            ('auto-backup = "x.json"', backup, "/dev/null/a"),
            ('auto-restore = "x.json"', {"type": "tape"}, "restor"),
            ('cdc-config = "x.json"', [], "cdc-config"),
            ('extensions-path = "x.so"', {}, "extensions-path"),
            ('http-ca-cert = "x.json"', {}, "x.json"),
            ("raft-non-voter = true", {}, "voting"),
        ):
            host.sh(f"rm -rf bad data; cp -a cluster bad; echo '{setting}' >> bad/n1/rqlited.toml")
            Path(cluster.base, "bad/n1/x.so").write_bytes(b"\x7fELF, but truncated")
            Path(cluster.base, "bad/n1/x.json").write_text(json.dumps(content))
            cluster.run(BINARY, "-config", "bad/n1/rqlited.toml", "./data", status=1)
            host.refuses("bad", cause)


def test_files_as_release_4_wrote_them_are_installed_with_the_variables_of_the_service():
    with SecureCluster(1) as cluster:
        host = Host(cluster, cluster.nodes[0])
        archive = {"type": "file", "key_file": "/etc/rqlite/history.key", "sub": {"dir": "$PLACE"}}
        (cluster.directory / "n1/history.json").write_text(json.dumps(archive))
        (host.etc / "default/rqlited").write_text(f'# x\nRQLITED_OPTS=""\nPLACE="{cluster.base}/a b"')
        host.sh("rm cluster/n1/revisions; sed -i /^production/d cluster/n1/rqlited.toml")
        host.install()
        assert f'ReadWritePaths="-{cluster.base}/a b"' in host.sh("cat /etc/systemd/system/rqlited.service.d/*")
        cluster.init("-renew")
        host.install()


def test_the_secrets_of_the_archive_reach_a_new_machine_and_only_its_service():
    with SecureCluster() as cluster:
        archive = {
            "type": "s3",
            "key_file": cluster.key.name,
            "sub": STORE | {"endpoint": f"http://{cluster.nodes[0].http_addr}"},
        }
        Path(cluster.base, "s3.json").write_text(json.dumps(archive))
        assert "BUCKET, SECRET" in cluster.init("-history", "s3.json")
        cluster.run("env", "BUCKET=b", 'SECRET=a$b"c', BINARY, "init", "-o", "cluster", "-history", "s3.json")
        cluster.init("-add-node", cluster.nodes[2].http_addr, "-replace", "n3")
        cluster.key.unlink()
        host = Host(cluster, cluster.nodes[2])
        assert "not set" not in host.install()
        assert json.loads((host.node.etc / "history.json").read_text())["sub"]["secret_access_key"] == 'a$b"c'
        assert {path.stat().st_mode & 0o777 for path in host.files()} == {0o600}
        cluster.run("age-keygen", "-o", cluster.key.name)
        assert "lacks a key" in cluster.init("-history", "s3.json", status=1)


def test_an_unattended_upgrade_keeps_edited_defaults_and_hides_their_secret():
    with SecureCluster(1) as cluster:
        host = Host(cluster, cluster.nodes[0])
        for program in ("deb-systemd-helper", "deb-systemd-invoke", "deluser"):
            host.stub(program, "")
        for version in ("4", "5"):
            (control := Path(cluster.base, version, "DEBIAN")).mkdir(parents=True)
            fields = f"Package: rqlite\nVersion: {version}\nArchitecture: all\nMaintainer: a\nDescription: b\n"
            (control / "control").write_text(fields)
        for script in ("postinst", "prerm", "postrm"):
            shutil.copy(PACKAGING / "debian" / script, control)
        host.sh(f"""umask 022; mkdir -p 4/etc/default admin; echo '# old' > 4/etc/default/rqlited
            echo /etc/default/rqlited > 4/DEBIAN/conffiles; chmod -R 755 ?/DEBIAN
            cmake -DCPACK_TEMPORARY_INSTALL_DIRECTORY=$PWD/5 -P {PACKAGING}/debian/stage.cmake
            dpkg-deb -b 4; dpkg-deb -b 5""")
        host.sh("""mount -t tmpfs none /usr/share
            dpkg="dpkg --admindir $PWD/admin --log /dev/null" file=/etc/default/rqlited
            $dpkg -i 4.deb; echo BACKUP_KEY=secret >> $file; test $(stat -c %a $file) = 644
            $dpkg -i 5.deb; grep BACKUP_KEY $file; test $(stat -c %a $file) = 640
            $dpkg --purge rqlite; test ! -e $file
            $dpkg -i 5.deb; grep RQLITED_OPTS $file; test $(stat -c %a $file) = 640""")


def test_systemd_learns_of_a_start_only_if_it_succeeds_and_gets_priorities():
    with SecureCluster(1) as cluster, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        node = cluster.nodes[0]
        systemd.bind(f"{cluster.base}/notify")
        systemd.settimeout(60)
        Path(node.log_path).touch()
        log = os.stat(node.log_path)
        service = ["env", f"NOTIFY_SOCKET={systemd.getsockname()}"]
        node.install()
        (node.etc / "history.key").unlink()
        assert node.start(prefix=[*service, f"JOURNAL_STREAM={log.st_dev}:{log.st_ino}"]).process.wait(60) == 1
        systemd.sendto(b"nothing", systemd.getsockname())
        assert systemd.recv(100) == b"nothing"
        assert "\n<6>[rqlited]" in node.log() and node.log().splitlines()[-1].startswith("<3>[rqlited]")

        Path(node.log_path).write_text("")
        node.install()
        node.start(prefix=[*service, "JOURNAL_STREAM=1:1"])
        assert systemd.recv(100) == b"READY=1"
        assert "<6>" not in node.log()


if __name__ == "__main__":
    run_tests("installer", globals())
