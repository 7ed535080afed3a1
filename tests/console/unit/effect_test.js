// What the console concludes from failed responses.
import assert from "node:assert/strict";
import { test } from "node:test";
import { failedWriteInWords } from "../../../src/admin/console/web/lib/api.js";
import { post } from "../../../src/admin/console/web/lib/db.js";
import { Session } from "../../../src/admin/console/web/lib/session.js";

const kBase = "http://127.0.0.1/";

/** Replaces `fetch` by one that gives these responses. Returns those that were not requested yet. */
function respondWith(...responses) {
  globalThis.fetch = async () => responses.shift()();
  return responses;
}

const failure =
  (status, effect, headers = {}) =>
  () =>
    new Response('{"results":[],"error":"failed"}', {
      status,
      headers: { ...headers, ...(effect && { "X-Rqlite-Effect": effect }) },
    });
const lost = () => Promise.reject(new TypeError());
const inTransaction =
  (result, statement = {}) =>
  () =>
    new Response(JSON.stringify({ results: [result], statements: [statement], session: "t", transaction: "open" }));
const errorOf = (response) => {
  respondWith(response);
  return post(kBase, ["DELETE FROM t"], {}).then(assert.fail, (error) => error);
};

async function openTransaction() {
  const session = new Session(kBase);
  respondWith(inTransaction({}));
  await session.run("BEGIN");
  return session;
}

test("the header decides, whatever the status", async () => {
  for (const status of [200, 400, 409, 500, 503]) {
    for (const effect of ["none", "committed", "unknown"])
      assert.equal((await errorOf(failure(status, effect))).effect, effect);
    assert.equal((await errorOf(failure(status, "partly"))).effect, "unknown");
  }
});

test("without the header, only a refusal had no effect", async () => {
  for (const status of [400, 403, 413, 501]) assert.equal((await errorOf(failure(status))).effect, "none");
  for (const status of [200, 408, 500, 502, 503, 504]) assert.equal((await errorOf(failure(status))).effect, "unknown");
  assert.equal((await errorOf(lost)).effect, "unknown");
});

test("the message warns unless the write had no effect", async () => {
  assert.equal(failedWriteInWords(await errorOf(failure(500, "none"))), "failed");
  assert.match(failedWriteInWords(await errorOf(failure(500, "unknown"))), /^failed\. The outcome is unknown/);
  assert.match(failedWriteInWords(await errorOf(failure(200, "committed"))), /do not repeat/);
});

test("a request that may have had an effect is never sent again", async () => {
  for (const first of [failure(503, "unknown", { "Retry-After": "1" }), failure(404, "unknown")]) {
    const left = respondWith(first, inTransaction({}));
    await assert.rejects(new Session(kBase).run("DELETE FROM t"), { effect: "unknown" });
    assert.equal(left.length, 1);
  }
});

test("a transaction is uncertain exactly if a write has an unknown outcome", async () => {
  for (const [script, response, uncertain] of [
    ["COMMIT", failure(500, "unknown"), true],
    ["COMMIT", failure(503, "none"), false],
    ["COMMIT", lost, true],
    ["SELECT 1", lost, false],
    ["COMMIT", inTransaction({ error: "x" }, { code: "OUTCOME_UNKNOWN" }), true],
    ["COMMIT", inTransaction({ error: "x" }, { code: "OUTCOME_UNKNOWN", effect: "unknown" }), true],
    ["DELETE FROM t", inTransaction({ error: "x" }, { code: "SQLITE_INTERRUPT", effect: "none" }), false],
  ]) {
    const session = await openTransaction();
    respondWith(response);
    await session.run(script).catch(() => {});
    assert.equal(session.uncertain, uncertain, script);
  }
});

test("a failed statement has the effect that the server states", async () => {
  const session = await openTransaction();
  respondWith(inTransaction({ error: "x" }, { code: "SQLITE_TOOBIG", effect: "committed" }));
  assert.equal((await session.run("DELETE FROM t RETURNING *")).results[0].effect, "committed");
});
