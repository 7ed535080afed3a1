import assert from "node:assert/strict";
import { test } from "node:test";
import { judge } from "../../../src/admin/console/web/pages/overview/verdict.js";

const now = 1_800_000_000;

/** Judges a healthy cluster after `change` has had its last database, its last node and the report. */
function judged(change) {
  const jobs = () => ({ archive: { restorable: true, lag: 0 }, test_restore: now - 60 });
  const databases = ["main", "shop"].map((name) => ({ name, voters: 3, current: 3, bytes: 1e6, jobs: jobs() }));
  const disk = { capacity: 9e9, free: 5e9, room: 4e9 };
  const nodes = ["n1", "n2", "n3"].map((id) => ({ id, disk, certificates: [now + 90 * 86400] }));
  const report = { now, findings: [], databases, nodes };
  change(databases[1], nodes[2], report);
  return judge(report);
}

test("each card shows the worst database or node", () => {
  const { headline, cards } = judged((shop, n3) => {
    shop.jobs = { archive: { restorable: true, lag: 5 }, test_restore: now - 7200 };
    n3.disk = { capacity: 9e9, free: 3e9, room: 2e9 };
    n3.certificates.push(now + 40 * 86400);
  });
  assert.equal(headline.level, "good");
  assert.equal(cards.map((card) => card.value).join(), "3 of 3,5 s behind,2 h ago,3.0 GB free,40 days left");
});

test("what is missing or unknown is not safe, even without a finding", () => {
  for (const [level, change] of [
    ["unknown", (shop) => delete shop.jobs],
    ["unknown", (shop) => Object.assign(shop.jobs, { test_restore: now + 3600 })],
    ["unknown", (_, n3) => delete n3.disk],
    ["unknown", (_, n3) => delete n3.certificates],
    ["unknown", (_, __, report) => delete report.nodes],
    ["unknown", (_, __, report) => report.databases.splice(0)],
    ["warn", (shop) => delete shop.jobs.archive],
    ["warn", (shop) => delete shop.jobs.test_restore],
    ["warn", (shop) => Object.assign(shop.jobs, { test_restore: 0 })],
    ["warn", (shop) => Object.assign(shop.jobs.archive, { restorable: false })],
    ["warn", (shop) => Object.assign(shop, { voters: 1, current: 1 })],
    ["warn", (shop) => Object.assign(shop, { voters: 5, current: 4 })],
    ["bad", (_, n3) => n3.certificates.push(null)],
    ["bad", (_, n3) => n3.certificates.push(now - 1)],
  ])
    assert.equal(judged(change).headline.level, level, String(change));
});

test("every finding counts, and overrides an earlier success", () => {
  const found = (code, severity) => judged((_, __, all) => all.findings.push({ code, severity, database: "shop" }));
  assert.equal(found("of_a_later_release", "warning").headline.level, "warn");
  assert.equal(found("of_a_later_release", "critical").headline.level, "bad");
  assert.equal(found("awaits_rebuild", "critical").cards[1].value, "Not restored");
  const { cards, databases } = found("test_restore", "critical");
  assert.deepEqual([cards[2].value, databases[0].checks[2].level], ["Failed", "good"]);
});

test("an empty database needs no backup, but an empty cluster is not called safe", () => {
  const empty = (one) => Object.assign(one, { bytes: 4096, jobs: { archive: { restorable: false, lag: 0 } } });
  assert.equal(judged(empty).headline.level, "good");
  assert.equal(judged((_, __, report) => report.databases.forEach(empty)).headline.level, "none");
});
