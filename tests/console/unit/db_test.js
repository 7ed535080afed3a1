// Responses that a busy or failing node sends, from a real HTTP server.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { post } from "../../../src/admin/console/web/lib/db.js";

const kWhole = '{"results":[{"columns":["a"],"types":[""],"values":[[1]]}]}';

/** Posts a statement to a server that handles its nth request with `handlers[n]`. */
async function postTo(handlers, options = {}) {
  const server = createServer((_, response) => handlers.shift()(response)).listen(0, "127.0.0.1");
  await once(server, "listening");
  try {
    return await post(`http://127.0.0.1:${server.address().port}/db/session`, ["SELECT 1"], options);
  } finally {
    server.closeAllConnections();
    server.close();
  }
}

const busy = (headers) => (response) => response.writeHead(503, headers).end("not now");
const whole = (response) => response.end(kWhole);

test("a request is retried after 503 with Retry-After", async () => {
  const { results } = await postTo([busy({ "Retry-After": "1" }), whole]);
  assert.deepEqual([...results[0].rows], [[1]]);
});

test("any other 503 is reported", async () => {
  for (const headers of [{}, { "Retry-After": "3600" }, { "Retry-After": "soon" }])
    await assert.rejects(postTo([busy(headers), whole]), { status: 503, message: "not now" });
});

test("a request that is aborted during the pause is not retried", async () => {
  const stop = new AbortController();
  const refuse = (response) => {
    busy({ "Retry-After": "2" })(response);
    setTimeout(() => stop.abort(), 100);
  };
  await assert.rejects(postTo([refuse, whole], { signal: stop.signal }), { name: "AbortError" });
});

test("a response that is cut off is an error, even if only its last chunk is missing", async () => {
  for (const text of [kWhole, kWhole.slice(0, -4)]) {
    let open;
    const begin = (response) => {
      open = response;
      response.write(text);
    };
    await assert.rejects(postTo([begin], { onprogress: () => open.destroy() }), { status: 0, message: /truncated/ });
  }
});
