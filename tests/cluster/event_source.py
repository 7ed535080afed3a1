"""EventSource as browsers have it (https://html.spec.whatwg.org/#server-sent-events), over http.client: the parser is
as strict as the standard, and so is the reconnection, but that it may go to another host."""
import contextlib
import http.client
import json


class Refused(Exception):
    """The answer isn't a stream: a browser would give up."""

    def __init__(self, status, body):
        super().__init__("%d %s" % (status, body))
        self.status, self.body = status, body


class Event:
    def __init__(self, kind, data, last_id):
        self.type, self.data, self.id = kind, data, last_id


class EventSource:
    def __init__(self, path, last_id="", headers=None):
        self.path, self.last_id, self.headers = path, last_id, dict(headers or {})
        self.retry_ms = 3000
        self.ended = False  # the last stream had an orderly end

    def events(self, addr, timeout=30):
        """Those of one connection to host:port; ends with it."""
        connection = http.client.HTTPConnection(addr, timeout=timeout)
        headers = dict(self.headers, Accept="text/event-stream")
        if self.last_id:
            headers["Last-Event-ID"] = self.last_id
        self.ended = False
        try:
            connection.request("GET", self.path, headers=headers)
            response = connection.getresponse()
            kind = response.getheader("Content-Type", "")
            if response.status != 200 or kind.split(";")[0] != "text/event-stream":
                raise Refused(response.status, response.read().decode())
            self.connection, self.response = connection, response
            yield from self.parse(response)
            self.ended = True
        finally:
            connection.close()

    def parse(self, response):
        buffer, data, kind, new_id = [], [], "", self.last_id
        while True:
            piece = response.read1(1 << 16)
            if not piece:
                return  # what is not ended by an empty line is thrown away
            buffer.append(piece)
            if b"\n" not in piece:
                continue
            lines = b"".join(buffer).split(b"\n")
            buffer = [lines.pop()]
            for line in lines:
                assert not line.endswith(b"\r")
                if not line:
                    self.last_id = new_id
                    if data:
                        yield Event(kind or "message", "\n".join(data), new_id)
                    data, kind = [], ""
                    continue
                name, _, value = line.decode("utf-8").partition(":")
                value = value[1:] if value.startswith(" ") else value
                if name == "data":
                    data.append(value)
                elif name == "event":
                    kind = value
                elif name == "id":
                    new_id = value
                elif name == "retry":
                    self.retry_ms = int(value)
                else:
                    assert name == "", "a field that no browser knows: " + name


@contextlib.contextmanager
def json_lines(addr, query="", last_id=None):
    """Subscribes with fmt=json, and gives an iterator of the messages, including heartbeats."""
    with contextlib.closing(http.client.HTTPConnection(addr, timeout=60)) as connection:
        connection.request("GET", "/db/changes?fmt=json" + query, headers={"Last-Event-ID": last_id} if last_id else {})
        response = connection.getresponse()
        if response.status != 200:
            raise Refused(response.status, response.read().decode())
        yield map(json.loads, response)


def next_change(messages):
    """The next message with rows or a reset."""
    return next(message for message in messages if message["events"] or "reset" in message)
