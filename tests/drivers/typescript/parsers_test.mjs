import assert from "node:assert/strict";
import { test } from "node:test";
import { JsonReader } from "./node_modules/rqlitepp/dist/json.js";
import { Spool } from "./node_modules/rqlitepp/dist/spool.js";
import { parseScript } from "./node_modules/rqlitepp/dist/statement.js";
import { parseUrl } from "./node_modules/rqlitepp/dist/url.js";

let seed = (Number(process.env.RQ_COMMIT_SEED) % 2147483646) + 1;
function below(limit) {
  seed = (seed * 48271) % 2147483647;
  return seed % limit;
}
const pick = (choices) => choices[below(choices.length)];
const some = (make) => Array.from({ length: below(6) }, make);
const text = () => some(() => pick([..."\"\\[]{},:;?@/#'\n é🦀a1"])).join("");

function spoolOf(bytes) {
  const spool = new Spool();
  spool.append(bytes);
  return spool;
}

test("rows survive any window, and a truncated response is refused", () => {
  for (let round = 0; round < 2000; round++) {
    const values = some(() => some(() => pick([text(), null, below(99) - 50.5, 1e300, { blob: text() }])));
    const bytes = Buffer.from(JSON.stringify({ values, after: 1 }, null, below(2)));
    const head = new JsonReader(spoolOf(bytes), 0, 1 + below(20)).value();
    assert.equal(head.after, 1n);
    assert.deepEqual([...new JsonReader(spoolOf(bytes), head.values.begin, 1 + below(20)).elements()], values);
    assert.throws(() => new JsonReader(spoolOf(bytes.subarray(0, below(bytes.length)))).value(), SyntaxError);
  }
});

test("a script splits only between statements", () => {
  const quoted = (quote) => quote + text().replaceAll(quote, quote + quote) + quote;
  const select = () => `SELECT /*${text()} */ ${quoted("'")} ${quoted('"')}, CASE 1 WHEN 1 THEN 1 END`;
  for (let round = 0; round < 2000; round++) {
    const statements = some(() => pick([select(), `create trigger g insert on t begin ${select()}; end`]));
    const script = pick(["", "\ufeff"]) + statements.join(pick([";", ";;\r\n", "; -- it's;\n"]));
    assert.deepEqual(
      parseScript(script).map(({ sql }) => sql),
      statements,
    );
  }
});

test("an encoded password is kept, and no error shows one that is not encoded", () => {
  for (let round = 0; round < 2000; round++) {
    const password = `${pick(["12?", text()])}secret${text()}`;
    const { headers } = parseUrl(`rqlite://a:${encodeURIComponent(password)}@[::1],a_b:1`);
    assert.equal(Buffer.from(headers.Authorization.slice(6), "base64").toString(), `a:${password}`);
    assert.throws(
      () => parseUrl(`rqlite://a:${password}@h?x`),
      ({ code, message }) => code === "URL_INVALID" && !message.includes("secret"),
    );
  }
});
