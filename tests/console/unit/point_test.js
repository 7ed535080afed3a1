import assert from "node:assert/strict";
import { test } from "node:test";
import { zoned } from "../../../src/admin/console/web/lib/point.js";

test("a time is shown with the offset that its zone had at that time", () => {
  for (const [zone, time, text] of [
    ["UTC", "2026-03-01T14:05:00Z", "2026-03-01 14:05:00Z"],
    ["Europe/Berlin", "2026-03-01T23:05:00.250999Z", "2026-03-02 00:05:00.250+01:00"],
    ["Europe/Berlin", "2026-10-25T00:30:00Z", "2026-10-25 02:30:00+02:00"],
    ["Europe/Berlin", "2026-10-25T01:30:00Z", "2026-10-25 02:30:00+01:00"],
    ["America/St_Johns", "2026-01-01T00:00:00Z", "2025-12-31 20:30:00-03:30"],
    ["Asia/Kathmandu", "2026-07-01T12:00", "2026-07-01 12:00:00+05:45"], // from the picker
  ]) {
    process.env.TZ = zone;
    assert.equal(zoned(time), text);
  }
});
