// Foreign keys as a picture: who refers stands right of whom it refers to.
import { svg } from "./el.js";

/** @typedef {import("./schema.js").Table} Table */

const kBox = { width: 170, height: 34, right: 90, below: 14 };
const kLane = 12;

/** Null if no table refers to another. @param {Table[]} tables @param {(table: Table) => void} onpick */
export function relations(tables, onpick) {
  const byName = new Map(tables.map((table) => [table.name.toLowerCase(), table]));
  const edges = tables.flatMap((table) =>
    table.foreignKeys.flatMap((key) => {
      const to = byName.get(key.table.toLowerCase());
      return to ? [{ from: table, to, text: key.from.join(", ") }] : [];
    }),
  );
  if (edges.length === 0) return null;
  const { places, paths, width, height } = arrange([...new Set(edges.flatMap((edge) => [edge.to, edge.from]))], edges);

  const lines = edges.map(({ from, to, text }, i) =>
    svg(
      "path",
      { d: paths[i], class: "relation", "marker-end": "url(#arrow)" },
      svg("title", { text: `${from.name}(${text}) references ${to.name}` }),
    ),
  );
  const boxes = [...places].map(([table, { x, y }]) =>
    svg(
      "g",
      {
        class: "relation-box",
        transform: `translate(${x} ${y})`,
        tabindex: 0,
        role: "button",
        "aria-label": table.name,
        onclick: () => onpick(table),
        onkeydown: (/** @type {KeyboardEvent} */ event) => event.key === "Enter" && onpick(table),
      },
      svg("rect", { width: kBox.width, height: kBox.height, rx: 6 }),
      svg("text", { x: 10, y: 22, text: table.name.length > 22 ? `${table.name.slice(0, 21)}…` : table.name }),
    ),
  );
  const arrow = svg(
    "marker",
    { id: "arrow", viewBox: "0 0 8 8", refX: 7, refY: 4, markerWidth: 7, markerHeight: 7, orient: "auto" },
    svg("path", { d: "M0 0l8 4-8 4z" }),
  );
  return svg(
    "svg",
    {
      class: "relations",
      width,
      height,
      viewBox: `0 0 ${width} ${height}`,
      role: "group",
      "aria-label": "Foreign keys",
    },
    svg("defs", {}, arrow),
    lines,
    boxes,
  );
}

/**
 * Places the boxes in columns. An arrow that crosses a column gets a lane of its own there, below the boxes, so that it
 * never runs behind one.
 * @template T @param {T[]} tables @param {{from: T, to: T}[]} edges
 */
export function arrange(tables, edges) {
  const columns = new Map(tables.map((table) => [table, 0]));
  const columnOf = (/** @type {T} */ table) => columns.get(table) ?? 0;
  // Each round moves tables right of those they refer to; circles end with the rounds.
  for (let round = 0; round < Math.min(tables.length, 12); ++round) {
    for (const { from, to } of edges) {
      if (from !== to) columns.set(from, Math.max(columnOf(from), Math.min(columnOf(to) + 1, 11)));
    }
  }
  const used = [...new Set(columns.values())].sort((a, b) => a - b);
  for (const table of tables) columns.set(table, used.indexOf(columnOf(table)));
  const filled = used.map(() => 1);
  const take = (/** @type {number} */ column, /** @type {number} */ height) => {
    filled[column] += height;
    return { x: 1 + column * (kBox.width + kBox.right), y: filled[column] - height };
  };
  const places = new Map(tables.map((table) => [table, take(columnOf(table), kBox.height + kBox.below)]));
  const paths = edges.map(({ from, to }) => {
    const [a, b] = [places.get(from), places.get(to)];
    if (!a || !b) return "";
    const middle = kBox.height / 2;
    if (from === to) return `M${a.x + kBox.width} ${a.y + middle - 8}c24 0 24 16 0 16`; // a tree within one table
    const bend = kBox.right / 2;
    // Within a circle of references: from right edge to right edge, or from left to right.
    if (a.x === b.x)
      return `M${a.x + kBox.width} ${a.y + middle}C${a.x + kBox.width + bend} ${a.y + middle} ${a.x + kBox.width + bend} ${b.y + middle} ${a.x + kBox.width} ${b.y + middle}`;
    const step = a.x > b.x ? -1 : 1;
    const [entry, exit] = step < 0 ? [kBox.width, 0] : [0, kBox.width];
    let [x, y] = [a.x + exit, a.y + middle];
    let path = `M${x} ${y}`;
    const curve = (/** @type {number} */ u, /** @type {number} */ v) =>
      `C${x + step * bend} ${y} ${u - step * bend} ${v} ${u} ${v}`;
    for (let column = columnOf(from) + step; column !== columnOf(to); column += step) {
      const lane = take(column, kLane);
      path += `${curve(lane.x + entry, lane.y)}H${lane.x + exit}`;
      [x, y] = [lane.x + exit, lane.y];
    }
    return path + curve(b.x + entry, b.y + middle);
  });
  return {
    places,
    paths,
    width: used.length * (kBox.width + kBox.right) - kBox.right / 2,
    height: Math.max(...filled),
  };
}
