// The driver's own HTTP client, judged by node:http.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { PassThrough } from "node:stream";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { createClient } from "rqlitepp";
import { ResponseParser } from "./node_modules/rqlitepp/dist/http.js";
import { Spool } from "./node_modules/rqlitepp/dist/spool.js";
import { below, mutate, pick, some } from "./random.mjs";

const CHARACTERS = [..."\r\n\r\n:; \t019afx-\xff"];
const anyCase = (name) => pick([name, name.toLowerCase(), name.toUpperCase()]);
const header = (name, value) => `${anyCase(name)}:${pick(["", " ", " \t"])}${value}${pick(["", " "])}\r\n`;

function randomResponse() {
  const piece = () => pick(CHARACTERS).repeat(1 + below(pick([3, 700])));
  const [pieces, framing, status] = [some(piece), pick(["length", "chunks", "close"]), pick([200, 401, 503])];
  const body = pieces.join("");
  const chunk = (data) => `${anyCase(data.length.toString(16))}${pick(["", ";a=b"])}\r\n${data}\r\n`;
  const text = [
    pick(["", "", "HTTP/1.1 103 Early Hints\r\nX-Rqlite-Cause: early\r\n\r\n"]),
    `HTTP/1.1 ${status}${pick([" ", " Some Text"])}\r\n`,
    pick(["", header("X-Rqlite-Cause", "locked"), header("X-Other", "x".repeat(below(1200)))]),
    framing === "length" ? `${header("Content-Length", body.length)}\r\n${body}` : "",
    framing === "close" ? `\r\n${body}` : "",
    framing === "chunks" ? `${anyCase("Transfer-Encoding: Chunked")}\r\n\r\n${pieces.map(chunk).join("")}` : "",
    framing === "chunks" ? `0\r\n${pick(["", header("X-Rqlite-Cause", "trailer")])}\r\n` : "",
  ].join("");
  return { text, framing };
}

/** The result for a connection that delivers this text in random pieces and closes; undefined after a failure. */
function ours(text) {
  const [bytes, spool, scratch] = [Buffer.from(text, "latin1"), new Spool(), Buffer.alloc(2000)];
  const parser = new ResponseParser(spool);
  const pieceBytesMax = pick([3, 40, 2000]);
  let isComplete = false;
  try {
    for (let at = 0, length; at < bytes.length && !isComplete; at += length) {
      length = bytes.copy(scratch, 0, at, at + 1 + below(pieceBytesMax));
      isComplete = parser.feed(scratch, length);
    }
  } catch (error) {
    assert.match(error.message, /not valid HTTP/);
    return undefined;
  }
  if (!isComplete && !parser.endsWithConnection) return undefined;
  return { status: parser.status, cause: parser.cause, body: spool.read(0, spool.size).toString("latin1") };
}

function nodes(text) {
  const socket = new PassThrough({ write: (_chunk, _encoding, done) => done() });
  return new Promise((resolve) => {
    const request = http.get({ createConnection: () => socket }).on("error", () => resolve(undefined));
    request.on("finish", () => socket.push(text, "latin1") + socket.push(null));
    request.on("response", async (response) => {
      const body = await buffer(response).catch(() => undefined);
      const cause = response.headers["x-rqlite-cause"] ?? "";
      resolve(body && { status: response.statusCode, cause, body: body.toString("latin1") });
    });
  });
}

// RFC 9110 allows a tab after a header's value (5.5), and lets a client ignore any unexpected 1xx status (15.2).
// node:http does neither, so it gets an equivalent text.
const forNode = (text) => text.replace(/chunked\t/i, "chunked ").replace(/^HTTP\/1\.1 101/, "HTTP/1.1 103");

test("a response reads as in node:http, however it is split, and a truncated one is incomplete", async () => {
  for (let round = 0; round < 500; round++) {
    const { text, framing } = randomResponse();
    const expected = await nodes(text);
    assert(expected, JSON.stringify(text));
    assert.deepEqual(ours(text), expected, JSON.stringify(text));
    if (framing !== "close") assert.equal(ours(text.slice(0, -1 - below(pick([5, text.length])))), undefined);

    const damaged = mutate(text, CHARACTERS);
    const [found, judged] = [ours(damaged), await nodes(forNode(damaged))];
    assert.deepEqual(ours(damaged), found, JSON.stringify(damaged));
    if (found && judged) assert.deepEqual([found.status, found.body], [judged.status, judged.body], damaged);
  }
});

test("ambiguous framing and endless headers are refused", () => {
  for (const rest of [
    "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
    "Content-Length: -1\r\n\r\n",
    "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
    "Transfer-Encoding: chunked\r\n\r\n1\r\nab\r\n0\r\n\r\n",
    `${"A: b\r\n".repeat(20_000)}\r\n`,
  ]) {
    assert.equal(ours(`HTTP/1.1 200 OK\r\n${rest}`), undefined, rest.slice(0, 80));
  }
});

test("a bare carriage return does not hide a header", () => {
  for (const start of ["HTTP/1.1 200 OK", "HTTP/1.1 200 OK\r\nA: b"]) {
    assert.equal(ours(`${start}\rTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`), undefined, start);
  }
});

/** Runs a client behind a reverse proxy, and returns how many requests each of its connections has carried. */
async function behindProxy(respond, work) {
  const [host, port] = process.env.DATABASE_URL.slice("rqlite://".length).split(":");
  const requests = new Map();
  const proxy = http.createServer((request, response) => {
    const { method, url: path, socket, headers } = request;
    if (method === "POST") requests.set(socket, (requests.get(socket) ?? 0) + 1);
    delete headers["keep-alive"];
    const forward = async (reply) => respond(response, await buffer(reply));
    request.pipe(http.request({ host, port, method, path, headers }, forward));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const client = createClient(`rqlite://localhost:${proxy.address().port}?replay=off&failover_timeout=0`);
  try {
    await work(client, () => [...requests.keys()].at(-1));
  } finally {
    client.close();
    proxy.close();
  }
  return [...requests.values()];
}

const SEPARATELY = [1, 1, 1, 1];
for (const [name, connections, respond] of [
  ["chunks", [4], (response, body) => response.write(body.subarray(0, 9), () => response.end(body.subarray(9)))],
  ["Connection: close", SEPARATELY, (response, body) => response.setHeader("Connection", "close").end(body)],
  ["HTTP/1.0", SEPARATELY, ({ socket }, body) => socket.end(`HTTP/1.0 200 OK\r\n\r\n${body}`)],
  [
    "bytes after the response",
    SEPARATELY,
    ({ socket }, body) => socket.write(`HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}HTTP`),
  ],
]) {
  test(`a transaction works behind a proxy that sends ${name}`, async () => {
    const text = "é🦀".repeat(name === "chunks" ? 30_000 : 1);
    const work = async (client) => {
      const tx = await client.transaction();
      assert.equal((await tx.execute("SELECT ?", [text])).rows[0][0], text);
      await tx.commit();
    };
    assert.deepEqual(await behindProxy(respond, work), connections);
  });
}

test("an idle connection that the proxy has ended is not used again", async () => {
  for (const end of [(socket) => socket.end(), (socket) => socket.write("HTTP/1.1 408 Request Timeout\r\n\r\n")]) {
    const work = async (client, latestSocket) => {
      await client.execute("SELECT 1");
      end(latestSocket());
      await once(latestSocket(), "close");
      await client.execute("SELECT 2");
    };
    assert.deepEqual(await behindProxy((response, body) => response.end(body), work), [2, 1]);
  }
});
