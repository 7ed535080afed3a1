"""An HTTP proxy in front of each node, which loses or delays chosen requests and responses."""

import contextlib
import http.client
import http.server
import threading


class FaultProxy:
    def __init__(self, nodes):
        self.faults, self.delayed, self.lock = [], [], threading.Lock()
        self.requests = []  # (node, path, body)
        self.before_get = lambda node: None
        self.rewrite_path = lambda path: path
        self.servers = [http.server.ThreadingHTTPServer(("127.0.0.1", 0), self.handler_for(node)) for node in nodes]
        self.hosts = ",".join(f"127.0.0.1:{server.server_port}" for server in self.servers)

    def __enter__(self):
        for server in self.servers:
            server.socket.listen(128)
            server.handle_error = lambda *_: None  # clients hang up
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, kind, *_):
        for server in self.servers:
            server.shutdown()
            server.server_close()
        assert kind or not self.faults, f"these faults never happened: {self.faults}"

    def inject(self, text, fault, then=None):
        """For the next POST with this text in its body. `fault`: lose_request, lose_response, delay (until
        deliver_delayed(); the client sees its connection end) or bad_gateway (502 instead of the response). `then`
        runs before the client notices."""
        self.faults.append((text.encode(), fault, then))

    def deliver_delayed(self):
        return [forward()[2].decode() for forward in self.delayed]

    def receivers(self, text):
        """The node of each request so far that has this text in its path or its body."""
        return [node for node, path, body in self.requests if text in path or text in body]

    def take_fault(self, body):
        with self.lock:
            found = next((one for one in self.faults if one[0] in body), None)
            if found:
                self.faults.remove(found)
        return found[1:] if found else (None, None)

    def handler_for(self, node):
        proxy = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def log_message(self, *_):
                pass

            def do_POST(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                proxy.requests.append((node, self.path, body.decode(errors="replace")))
                if self.command == "GET":
                    proxy.before_get(node)

                def forward():
                    with contextlib.closing(http.client.HTTPConnection(node.host, node.http, timeout=60)) as there:
                        there.request(self.command, proxy.rewrite_path(self.path), body, dict(self.headers))
                        response = there.getresponse()
                        return response.status, response.getheaders(), response.read()

                fault, then = proxy.take_fault(body) if self.command == "POST" else (None, None)
                if fault == "delay":
                    proxy.delayed.append(forward)
                status, headers, content = (0, [], b"") if fault in ("lose_request", "delay") else forward()
                if then:
                    then()
                if fault == "bad_gateway":
                    status, headers, content = 502, [], b"Bad Gateway"
                elif fault:
                    self.close_connection = True
                    return
                self.send_response_only(status)
                for name, value in headers:
                    if name.lower() not in ("content-length", "transfer-encoding"):
                        self.send_header(name, value)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            do_GET = do_POST

        return Handler


class BusyProxy(FaultProxy):
    """It responds to the next POST as a busy node does, once for each header in `refusals`."""

    def __init__(self, nodes):
        super().__init__(nodes)
        self.refusals = []

    def handler_for(self, node):
        proxy = self

        class Handler(super().handler_for(node)):
            def do_POST(self):
                if not proxy.refusals:
                    super().do_POST()
                    return
                proxy.requests.append((node, self.path, self.rfile.read(int(self.headers["Content-Length"])).decode()))
                self.send_response_only(503)
                for header in (proxy.refusals.pop(), ("X-Rqlite-Effect", "none"), ("Content-Length", "4")):
                    self.send_header(*header)
                self.end_headers()
                self.wfile.write(b"busy")

        return Handler
