#!/usr/bin/env python3
"""-otlp-endpoint: a collector that decodes what comes by http/protobuf. (gRPC: src/platform/web/grpc_test.cc.)"""
import http.server
import os
import queue
import struct
import threading

import harness
from harness import Cluster, free_port, wait_for


def fields(data):
    """(number, value) of a protobuf message: bytes of messages and texts, numbers as they are stored."""
    at = 0

    def varint():
        nonlocal at
        value = shift = 0
        while True:
            byte = data[at]
            at += 1
            value |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return value

    while at < len(data):
        key = varint()
        if key & 7 == 0:
            yield key >> 3, varint()
        elif key & 7 == 1:
            yield key >> 3, data[at : at + 8]
            at += 8
        else:
            assert key & 7 == 2, key
            size = varint()
            yield key >> 3, data[at : at + size]
            at += size


def first(data, *path):
    for number in path:
        data = next((value for n, value in fields(data) if n == number), b"")
    return data


class Message:
    """An ExportMetricsServiceRequest: attributes of the resource, and metrics by name."""

    def __init__(self, data):
        resource = first(data, 1)
        self.attributes = {
            first(a, 1).decode(): first(a, 2, 1).decode() for n, a in fields(first(resource, 1)) if n == 1
        }
        self.scope = first(resource, 2, 1, 1).decode()
        self.metrics = {}
        for number, metric in fields(first(resource, 2)):
            if number != 2:
                continue
            gauge, total = first(metric, 5), first(metric, 7)
            point = first(gauge or total, 1)
            value = first(point, 6)
            self.metrics[first(metric, 1).decode()] = {
                "unit": (first(metric, 3) or b"").decode(),
                "kind": "gauge" if gauge else "sum",
                "cumulative": first(total, 2) == 2 if total else None,
                "monotonic": first(total, 3) == 1 if total else None,
                "value": struct.unpack("<q", value)[0] if value else struct.unpack("<d", first(point, 4))[0],
                "since": struct.unpack("<Q", first(point, 2) or b"\0" * 8)[0],
                "at": struct.unpack("<Q", first(point, 3))[0],
            }


class Collector:
    def __init__(self, port):
        received = self.received = queue.Queue()
        self.status = 200

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(handler):
                body = handler.rfile.read(int(handler.headers["Content-Length"]))
                received.put((handler.path, dict(handler.headers), body))
                handler.send_response(self.status)
                handler.send_header("Content-Length", "0")
                handler.end_headers()

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def next(self):
        path, headers, body = self.received.get(timeout=20)
        assert path == "/v1/metrics" and headers["Content-Type"] == "application/x-protobuf", (path, headers)
        return headers, Message(body)

    def stop(self):
        self.server.shutdown()
        self.server.server_close()


def test_counters_arrive_with_their_names_kinds_and_units():
    port = free_port()
    os.environ.update(
        OTEL_EXPORTER_OTLP_PROTOCOL="http/protobuf",
        OTEL_RESOURCE_ATTRIBUTES="team=data%20base,service.version=mine",
        OTEL_EXPORTER_OTLP_HEADERS="api-key=secret",
    )
    with Cluster(1, args=["-otlp-endpoint", "127.0.0.1:%d" % port, "-otlp-insecure", "-otlp-interval", "300ms"]) as c:
        node = c.nodes[0].start().wait_ready()
        node.wait_log("reporting metrics to 127.0.0.1:%d every 300ms" % port)
        wait_for(lambda: "error exporting metrics: 127.0.0.1:%d: connection refused" % port in node.log(), "an error")
        collector = Collector(port)
        headers, _ = collector.next()
        assert headers["api-key"] == "secret"
        wait_for(lambda: "metrics export has resumed" in node.log(), "the end of the trouble")
        assert node.log().count("error exporting metrics") == 1
        assert node.status("otlp_metrics") == {
            "endpoint": "127.0.0.1:%d" % port,
            "interval": "300ms",
            "insecure": True,
            "no_verify": False,
            "running": True,
        }
        node.execute("CREATE TABLE t(a)", "INSERT INTO t VALUES(1)")
        message = wait_for(
            lambda: (lambda m: m.metrics["rqlite.http.execute_stmts_rx"]["value"] == 2 and m)(collector.next()[1]),
            "the statements",
        )
        assert message.scope == "github.com/rqlite/rqlite/v10/otlp"
        wanted = {
            "service.name": "rqlite",
            "service.version": "mine",
            "service.instance.id": "n1",
            "team": "data base",
        }
        assert wanted.items() <= message.attributes.items(), message.attributes
        # One for each member of the maps of /debug/vars.
        variables = node.json("GET", "/debug/vars")
        names = {
            "rqlite.%s.%s" % (name, key)
            for name, members in variables.items()
            if name not in ("cmdline", "memstats")
            for key in members
        }
        assert names == {name for name in message.metrics if name.startswith("rqlite.")}
        for name, kind, unit in (
            ("http.executions", "sum", ""),
            ("db.open_duration_ms", "gauge", "ms"),
            ("store.fsm_apply_duration_us", "gauge", "us"),
            ("store.snapshot_sync_duration", "gauge", "ms"),
            ("db.wal.compact_frames_ratio", "gauge", "1"),
            ("db.wal.compact_frames_input", "gauge", ""),
            ("snapshot.reap_wals", "gauge", ""),
            ("snapshot.persist_size", "gauge", "By"),
            ("db.precompact_wal_size", "gauge", "By"),
            ("uploader.last_upload_bytes", "gauge", "By"),
            ("uploader.total_upload_bytes", "sum", "By"),
            ("cdc.service.fifo_size", "gauge", ""),
        ):
            metric = message.metrics["rqlite." + name]
            assert (metric["kind"], metric["unit"]) == (kind, unit), (name, metric)
            if kind == "sum":
                assert metric["cumulative"] and metric["monotonic"] and 0 < metric["since"] < metric["at"], metric
        assert isinstance(message.metrics["rqlite.db.wal.compact_frames_ratio"]["value"], float)

        collector.status = 503
        wait_for(lambda: "HTTP status 503" in node.log(), "an error that names the status")
        collector.status = 200
        # The last message has what was done last.
        node.execute("INSERT INTO t VALUES(2)")
        assert node.stop() == 0
        while not collector.received.empty():
            _, message = collector.next()
        assert message.metrics["rqlite.http.execute_stmts_rx"]["value"] == 3
        collector.stop()


def test_a_collector_that_is_silent_holds_up_no_stop():
    import socket

    with socket.create_server(("127.0.0.1", free_port())) as silent:
        endpoint = "127.0.0.1:%d" % silent.getsockname()[1]
        with Cluster(1, args=["-otlp-endpoint", endpoint, "-otlp-insecure", "-otlp-interval", "100ms"]) as c:
            node = c.nodes[0].start().wait_ready()
            silent.accept()
            assert node.stop() == 0


if __name__ == "__main__":
    harness.run_tests("telemetry", globals())
