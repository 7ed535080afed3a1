"""Runs examples/nginx/rqlite.conf on loopback, with only its addresses and file names replaced."""

import contextlib
import os
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from harness import Node, wait_for
from ports import free_port
from secure_nodes import Authority

TOP = Path(__file__).resolve().parents[2]

# In addition to the example: a minimal proxy over plain HTTP, with nginx's 1 MB limit and one route that is down.
MAIN = """
daemon off; master_process off; pid {folder}/pid; error_log stderr crit;
events {{}}
http {{
    access_log off;
    client_body_temp_path {folder}/temp; proxy_temp_path {folder}/temp; fastcgi_temp_path {folder}/temp;
    uwsgi_temp_path {folder}/temp; scgi_temp_path {folder}/temp;
    include {folder}/rqlite.conf;
    server {{
        listen 127.0.0.1:{plain};
        location /tools/db/ {{ proxy_pass http://{node}/; }}
        location /tools/db/db/backup {{ proxy_pass http://127.0.0.1:{closed}; }}
        location /host/ {{ proxy_pass http://{node}/; proxy_set_header Host $http_host; }}
    }}
}}
"""


@dataclass
class Proxy:
    port: int  # of the example
    plain: int  # of the minimal proxy
    ca: str


def binary() -> str:
    path = os.pathsep.join([str(TOP / "build/debian/nginx/usr/sbin"), os.environ["PATH"], "/usr/sbin"])
    found = shutil.which("nginx", path=path)
    assert found, "nginx is missing: ./dev test all unpacks it into build/debian"
    return found


@contextlib.contextmanager
def nginx(nodes: list[Node]) -> Iterator[Proxy]:
    with tempfile.TemporaryDirectory(prefix="rq-nginx-") as folder:
        authority = Authority(folder, "ca")
        certificate, key = authority.issue("proxy")
        proxy = Proxy(free_port(), free_port(), authority.ca)
        replacements = {
            "listen 443": f"listen 127.0.0.1:{proxy.port}",
            "/etc/nginx/db.example.com.pem": certificate,
            "/etc/nginx/db.example.com.key": key,
            **{f"10.0.0.{number}:4001": node.http_addr for number, node in enumerate(nodes, 1)},
        }
        example = (TOP / "examples/nginx/rqlite.conf").read_text()
        for old, new in replacements.items():
            assert old in example, old
            example = example.replace(old, new)
        Path(folder, "rqlite.conf").write_text(example)
        main = Path(folder, "nginx.conf")
        main.write_text(MAIN.format(folder=folder, plain=proxy.plain, node=nodes[0].http_addr, closed=free_port()))
        process = subprocess.Popen([binary(), "-e", "stderr", "-c", main])

        def listens() -> bool:
            assert process.poll() is None, "nginx exited"
            with socket.create_connection(("127.0.0.1", proxy.plain)):
                return True

        try:
            wait_for(listens, "nginx listens")
            yield proxy
        finally:
            process.kill()
            process.wait()
