import assert from "node:assert/strict";
import { test } from "node:test";
import { arrange } from "../../../src/admin/console/web/lib/relations.js";

/** Points along a path of M, C and H commands. */
function* pointsOf(path) {
  let [x, y] = [0, 0];
  for (const [, command, list] of path.matchAll(/([MCH])([^A-Z]+)/g)) {
    const n = list.split(" ").map(Number);
    const to = command === "H" ? [x, y, n[0], y, n[0], y] : n;
    for (let t = 0; command !== "M" && t <= 1; t += 0.02) {
      const at = (a, i) => (1 - t) ** 3 * a + 3 * t * (1 - t) * ((1 - t) * to[i] + t * to[i + 2]) + t ** 3 * to[i + 4];
      yield [at(x, 0), at(y, 1)];
    }
    [x, y] = to.slice(-2);
  }
}

test("no arrow runs behind a box, whatever refers to what", () => {
  const tables = ["a", "b", "c", "d"];
  const possible = tables.flatMap((from) => tables.filter((to) => to !== from).map((to) => ({ from, to })));
  for (let chosen = 1; chosen < 2 ** possible.length; chosen += 7) {
    const edges = possible.filter((_, i) => chosen & (1 << i));
    const { places, paths, width, height } = arrange(tables, edges);
    for (const [x, y] of paths.flatMap((path) => [...pointsOf(path)])) {
      const inside = (box) => x > box.x + 1 && x < box.x + 169 && y > box.y && y < box.y + 34;
      if ([...places.values()].some(inside) || x > width || y > height) assert.fail(JSON.stringify(edges));
    }
  }
});
