import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { clock, dateTime, day } from "../../../src/admin/console/web/lib/format.js";

test("a time, its day and its time of day are parts of one form", () => {
  process.env.TZ = "Europe/Berlin";
  const at = Date.parse("2026-03-01T23:05:00.250Z");
  assert.deepEqual([dateTime(at), day(at), clock(at)], ["2026-03-02 00:05:00+01:00", "2026-03-02", "00:05:00"]);
  assert.equal(dateTime("unknown"), "–");
});

test("no page formats a time by itself", () => {
  const web = new URL("../../../src/admin/console/web/", import.meta.url);
  const own = /toLocale(Date|Time)String|toLocaleString\((?!"en"\))/;
  const files = readdirSync(web, { recursive: true }).filter((name) => /^(lib|pages)\/.*\.js$/.test(name));
  assert.ok(files.length > 40);
  assert.deepEqual(
    files.filter((name) => own.test(readFileSync(new URL(name, web), "utf8"))),
    [],
  );
});
