"""Proxies for every hop of a SQL request: from the client to a node, from a relay, and to the leader.

They number the exchanges in the order in which they begin, and apply the fault that a plan has for that number.
"""

import contextlib
import functools
import http.client
import http.server
import socket
import socketserver
import struct
import threading

PEER_HOPS = {2: "leader", 36: "leader", 42: "relay"}  # by RPC type (docs/formats/peer-wire.md)
ABANDON = 38
# A sender notices a loss by the end of its connection. A delayed request arrives before the exchange after next.
FAULTS = ("lose_request", "lose_response", "duplicate", "delay_request")
# Of HTTP proxies: a status of their own instead of the response, or the response to the previous request.
HTTP_FAULTS = (*FAULTS, "status_503", "status_403", "previous_response")
# The message waits until the next plan begins, so the client has to give up on it.
STALLS = ("stall_request", "stall_response")


class Network(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.lock, self.plan_ended = threading.Lock(), threading.Event()
        self.begin({})

    def begin(self, plan, event=None):
        """`event` happens during the first fault, before the sender notices it."""
        self.plan_ended.set()
        self.plan, self.event, self.plan_ended = plan, event, threading.Event()
        self.requests, self.delayed, self.previous_response = [], {}, None
        self.outwaited = False  # the client has not given up on a stalled message
        self.abandoned = False  # a node has told another that a client has left

    def exchange(self, hop, send):
        with self.lock:
            number, plan_ended = len(self.requests), self.plan_ended
            self.requests.append((hop, send))
        if late := self.delayed.pop(number, None):
            deliver(late)
        fault = self.plan.get(number)
        if fault == "delay_request":
            self.delayed[number + 2] = send
        response = None if fault in ("lose_request", "delay_request", "stall_request") else send()
        if fault in STALLS:
            self.outwaited |= not plan_ended.wait(60)
            return response
        if fault == "duplicate":
            response = send()
        if self.event and number == min(self.plan):
            with self.lock:
                self.event()
        previous = self.previous_response
        if hop == "client":
            self.previous_response = response
        if fault in (None, "duplicate"):
            return response
        if hop == "client" and fault.startswith("status"):
            return int(fault[-3:]), [], b"from a proxy"
        return previous if hop == "client" and fault == "previous_response" else None

    def listen(self, handler, node):
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        server.network, server.node = self, node
        server.socket.listen(128)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.callback(server.shutdown)
        return f"127.0.0.1:{server.server_port}"


def deliver(send):
    """A request that nobody waits for. It may have to wait for a transaction that the caller is holding up."""
    thread = threading.Thread(target=send, daemon=True)
    thread.start()
    thread.join(0.2)
    return thread


class HttpProxy(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        with contextlib.suppress(OSError):
            super().handle()

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        send = functools.partial(self.forward, self.command, self.path, body, dict(self.headers))
        response = self.server.network.exchange("client", send) if self.command == "POST" else send()
        if not response:
            self.close_connection = True
            return
        status, headers, content = response
        self.send_response_only(status)
        for name, value in headers or [("Content-Length", len(content))]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST

    def forward(self, *request):
        with contextlib.closing(http.client.HTTPConnection(self.server.node.http_addr, timeout=60)) as there:
            there.request(*request)
            response = there.getresponse()
            return response.status, response.getheaders(), response.read()


def frames_of(connection):
    with connection.makefile("rb") as stream, contextlib.suppress(OSError):
        while len(head := stream.read(16)) == 16:
            yield head + stream.read(struct.unpack_from("<I", head)[0])


class PeerProxy(socketserver.BaseRequestHandler):
    """Each exchange gets a connection of its own. All other frames pass unchanged."""

    def handle(self):
        self.lock, frames = threading.Lock(), frames_of(self.request)
        self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.hello = next(frames, b"")
        with contextlib.suppress(OSError), self.connect() as there:
            threading.Thread(target=self.copy_responses, args=(there,), daemon=True).start()
            for frame in frames:
                if frame[8] == 20 and frame[17] in PEER_HOPS:  # a request, whose first field is its type
                    threading.Thread(target=self.intercept, args=(frame,), daemon=True).start()
                else:
                    there.sendall(frame)
                    if frame[8] == 20 and frame[17] == ABANDON:
                        self.server.network.abandoned = True
            there.shutdown(socket.SHUT_RDWR)

    def connect(self):
        there = socket.create_connection((self.server.node.host, self.server.node.raft))
        there.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        there.sendall(self.hello)
        return there

    def copy_responses(self, there):
        for frame in frames_of(there):
            self.respond(frame)
        self.respond(None)

    def intercept(self, frame):
        def send():
            with self.connect() as there:
                there.sendall(frame)
                return next(frames_of(there), None)

        self.respond(self.server.network.exchange(PEER_HOPS[frame[17]], send))

    def respond(self, frame):
        with self.lock, contextlib.suppress(OSError):
            self.request.sendall(frame) if frame else self.request.shutdown(socket.SHUT_RDWR)
