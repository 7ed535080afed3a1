import assert from "node:assert/strict";
import test from "node:test";
import { consoleOf, destination, matches, rootOf, withData } from "../../../src/admin/console/web/lib/databases.js";

const me = (more) => ({ database: "main", prefixed: false, default_database: "", databases: ["main"], ...more });

test("the root keeps a proxy's prefix, whatever it looks like", () => {
  const shop = me({ database: "shop", prefixed: true });
  assert.equal(rootOf("http://h/console/#/query", me()), "/");
  assert.equal(rootOf("http://h/d/main/console/", me()), "/d/main/");
  assert.equal(rootOf("http://h/a/b/d/shop/console/#/data/t", shop), "/a/b/");
  assert.equal(rootOf("http://h/console/", me({ database: "shop", default_database: "shop" })), "/");
});

test("a proxy that serves one database has no root", () => {
  assert.equal(rootOf("http://h/bad/shop/console/", me({ database: "shop", prefixed: true })), null);
  assert.equal(rootOf("http://h/console/", me({ database: "shop" })), null);
});

test("a user with a default database never stays on the console without a prefix", () => {
  const user = me({ default_database: "shop", databases: ["main", "shop"] });
  assert.equal(destination(user), "shop");
  assert.equal(destination({ ...user, databases: [] }), "main");
  assert.equal(destination({ ...user, prefixed: true }), null);
  assert.equal(consoleOf("/", "main", user), "/d/main/console/");
});

test("other users leave it only if they have no access to main", () => {
  assert.equal(destination(me({ databases: ["a", "main"] })), null);
  assert.equal(destination(me({ databases: [] })), null);
  assert.equal(destination(me({ databases: ["shop"] })), "shop");
  assert.equal(consoleOf("/", "main", me()), "/console/");
});

test("patterns match as permissions do", () => {
  const names = ["shop", "shops", "tenant-a", "tenant"];
  assert.deepEqual(
    names.filter((name) => matches(["shop", "tenant-*"], name)),
    ["shop", "tenant-a"],
  );
});

test("an empty main gives way to the largest database that the user may open", () => {
  const sized = (sizes) => Object.entries(sizes).map(([name, bytes]) => ({ name, bytes }));
  const usable = ["blog", "main", "shop"];
  assert.equal(withData(sized({ blog: 8192, main: 4096, other: 1e9, shop: 1e6 }), usable), "shop");
  assert.equal(withData(sized({ main: 8192, shop: 1e6 }), usable), null);
  assert.equal(withData(sized({ main: 4096, shop: 4096 }), usable), null);
});
