// Live Raft: the nodes as a ring with the leader on top, their logs as bars, and the messages between them as dots.
//
// All is drawn from what the nodes count. Of many messages only some are shown, each kind at least once; with reduced
// motion there are numbers at the edges instead.
import { setText, svg } from "../../lib/el.js";
import { count, plural } from "../../lib/format.js";
import { behind, health, isClose, roleWord } from "./words.js";

/** @typedef {import("../../lib/live.js").ClusterState} ClusterState */
/** @typedef {import("../../lib/live.js").NodeState} NodeState */
/** @typedef {import("../../lib/live.js").Messages} Messages */
/** @typedef {"append" | "reply" | "heartbeat" | "vote" | "snapshot"} Kind */
/** @typedef {{x: number, y: number}} Point */
/**
 * @typedef {object} Drawn  a node in the picture
 * @property {Point} at
 * @property {Point} goal
 * @property {SVGGElement} group
 * @property {(node: NodeState, state: ClusterState, place: Place) => void} update
 *
 * @typedef {{width: number, barWidth: number, above: boolean, scale: Scale, votes: boolean}} Place
 * @typedef {{from: number, size: number, last: number, leader: string | null}} Scale  the part of the log that the bars
 *   show, and the newest entry of the leader
 */

/** @type {Kind[]} */
export const kKinds = ["append", "reply", "heartbeat", "vote", "snapshot"];
const kRadius = 22;
const kBarHeight = 12;
const kTextWidth = 106; // of the longest usual line below a node
const kNarrow = 500; // a phone: shorter texts
const kTravelMs = 650;
const kDotsPerEdge = 20; // a second
const kDotsInAll = 120;
const kFrameMs = 30; // smooth enough for dots, and half the work of every frame

const kMarks = {
  leader: "M-10 7-12-6-5 0 0-9 5 0 12-6 10 7z",
  good: "M-7-3.500H7M-7 3.500H7",
  lagging: "M-7-3.500H7M-7 3.500H0",
  candidate: "M-4.500-4a4.500 4.500 0 1 1 6.500 4.200C.500 1 0 1.600 0 3M0 8v.100",
  down: "M-7-7 7 7M7-7-7 7",
};

export class Picture {
  /** @type {Map<string, Drawn>} */
  #nodes = new Map();
  /** @type {Map<string, {line: SVGLineElement, text: SVGTextElement}>} */
  #edges = new Map();
  /** @type {{dot: SVGCircleElement, from: string, to: string, start: number}[]} */
  #dots = [];
  #frame = 0;
  #moved = 0;
  #width = 0;
  /** @type {string | null} */
  #top = null;
  #still = matchMedia("(prefers-reduced-motion: reduce)");
  #lines = svg("g");
  #moving = svg("g");
  #groups = svg("g");
  root = svg("svg", { class: "raft", role: "img" }, this.#lines, this.#moving, this.#groups);

  /**
   * @param {ClusterState} state
   * @param {{width: number, live: boolean, votes: boolean, label: string}} options  `live`: messages move; `votes`:
   *   there is or was an election just now
   */
  draw(state, { width, live, votes, label }) {
    this.root.setAttribute("aria-label", label);
    const nodes = [...state.nodes].sort((a, b) => a.id.localeCompare(b.id, "en", { numeric: true }));
    if (state.leader) this.#top = state.leader;
    const first = Math.max(
      0,
      nodes.findIndex((node) => node.id === this.#top),
    );
    const ring = [...nodes.slice(first), ...nodes.slice(0, first)];

    const height = heightFor(ring.length);
    const barWidth = Math.round(Math.min(170, Math.max(84, width * 0.26), (width * 2.6) / ring.length));
    const points = places(ring.length, width, height, barWidth);
    const jump = this.#width !== width || this.#still.matches;
    this.#width = width;
    this.root.setAttribute("viewBox", `0 0 ${width} ${height}`);
    this.root.setAttribute("width", String(width));
    this.root.setAttribute("height", String(height));

    for (const [id, drawn] of this.#nodes) {
      if (ring.some((node) => node.id === id)) continue;
      drawn.group.remove();
      this.#nodes.delete(id);
    }
    const scale = logScale(ring, state.leader);
    ring.forEach((node, i) => {
      let drawn = this.#nodes.get(node.id);
      if (!drawn) {
        drawn = drawNode(points[i]);
        this.#nodes.set(node.id, drawn);
        this.#groups.append(drawn.group);
      }
      drawn.goal = points[i];
      if (jump) drawn.at = { ...points[i] };
      drawn.update(node, state, {
        width,
        barWidth,
        above: ring.length > 1 && points[i].y < height * 0.36,
        scale,
        votes,
      });
    });
    this.#drawEdges(state, ring);
    if (live && !this.#still.matches) this.#send(state.messages ?? []);
    this.#place();
    this.#run();
  }

  stop() {
    cancelAnimationFrame(this.#frame);
    this.#frame = 0;
  }

  /** @param {ClusterState} state @param {NodeState[]} ring */
  #drawEdges(state, ring) {
    /** @type {Map<string, {down: boolean, vote: boolean, number: number}>} */
    const wanted = new Map();
    for (const node of ring) {
      if (state.leader && node.id !== state.leader) {
        wanted.set(edge(state.leader, node.id), { down: node.role === "down", vote: false, number: 0 });
      }
    }
    for (const message of state.messages ?? []) {
      if (!this.#nodes.has(message.from) || !this.#nodes.has(message.to) || total(message) === 0) continue;
      const key = edge(message.from, message.to);
      const one = wanted.get(key) ?? { down: false, vote: true, number: 0 };
      one.number += total(message);
      wanted.set(key, one);
    }
    for (const [key, { line, text }] of this.#edges) {
      if (wanted.has(key)) continue;
      line.remove();
      text.remove();
      this.#edges.delete(key);
    }
    for (const [key, { down, vote, number }] of wanted) {
      let drawn = this.#edges.get(key);
      if (!drawn) {
        drawn = { line: svg("line"), text: svg("text", { class: "rate" }) };
        this.#edges.set(key, drawn);
        this.#lines.append(drawn.line, drawn.text);
      }
      drawn.line.setAttribute("class", `edge${down ? " down" : ""}${vote ? " vote" : ""}`);
      setText(drawn.text, this.#still.matches && number ? `${count(number)}/s` : "");
    }
  }

  /** Lets the messages of one second set out during the next. @param {Messages[]} messages */
  #send(messages) {
    const now = performance.now();
    const most = Math.max(2, Math.min(kDotsPerEdge, Math.floor(kDotsInAll / Math.max(1, messages.length))));
    for (const message of messages) {
      if (!this.#nodes.has(message.from) || !this.#nodes.has(message.to)) continue;
      const all = total(message);
      const share = Math.min(1, most / all);
      for (const kind of kKinds) {
        const number = message[kind] > 0 ? Math.max(1, Math.round(message[kind] * share)) : 0;
        for (let i = 0; i < number; i++) {
          const dot = svg("circle", { class: `dot ${kind}`, r: kind === "heartbeat" ? 2 : 3.5, visibility: "hidden" });
          this.#moving.append(dot);
          // A reply sets out when what it answers has arrived.
          const delay = kind === "reply" ? kTravelMs / 2 : 0;
          this.#dots.push({
            dot,
            from: message.from,
            to: message.to,
            start: now + delay + ((i + Math.random() * 0.5) * 1000) / number,
          });
        }
      }
    }
  }

  #run() {
    if (this.#frame) return;
    const step = (/** @type {number} */ now) => {
      if (now - this.#moved < kFrameMs) {
        this.#frame = requestAnimationFrame(step);
        return;
      }
      this.#frame = 0;
      this.#moved = now;
      let moves = false;
      for (const drawn of this.#nodes.values()) {
        const x = drawn.goal.x - drawn.at.x;
        const y = drawn.goal.y - drawn.at.y;
        if (Math.abs(x) + Math.abs(y) < 0.5) {
          drawn.at = { ...drawn.goal };
        } else {
          drawn.at.x += x * 0.2;
          drawn.at.y += y * 0.2;
          moves = true;
        }
      }
      if (moves) this.#place();
      this.#moveDots(now);
      if (moves || this.#dots.length) this.#frame = requestAnimationFrame(step);
    };
    this.#frame = requestAnimationFrame(step);
  }

  /** @param {number} now */
  #moveDots(now) {
    this.#dots = this.#dots.filter(({ dot, from, to, start }) => {
      const part = (now - start) / kTravelMs;
      const a = this.#nodes.get(from)?.at;
      const b = this.#nodes.get(to)?.at;
      if (part > 1 || !a || !b) {
        dot.remove();
        return false;
      }
      if (part < 0) return true;
      const [begin, end] = rims(a, b, 5);
      dot.setAttribute("cx", (begin.x + (end.x - begin.x) * part).toFixed(1));
      dot.setAttribute("cy", (begin.y + (end.y - begin.y) * part).toFixed(1));
      dot.setAttribute("visibility", "visible");
      return true;
    });
  }

  #place() {
    for (const { group, at } of this.#nodes.values()) {
      group.setAttribute("transform", `translate(${at.x.toFixed(1)} ${at.y.toFixed(1)})`);
    }
    for (const [key, { line, text }] of this.#edges) {
      const [from, to] = JSON.parse(key);
      const a = this.#nodes.get(from)?.at;
      const b = this.#nodes.get(to)?.at;
      if (!a || !b) continue;
      const [begin, end] = rims(a, b, 0);
      line.setAttribute("x1", String(begin.x));
      line.setAttribute("y1", String(begin.y));
      line.setAttribute("x2", String(end.x));
      line.setAttribute("y2", String(end.y));
      text.setAttribute("x", String((begin.x + end.x) / 2));
      text.setAttribute("y", String((begin.y + end.y) / 2));
    }
  }
}

/** @param {Messages} message */
const total = (message) => kKinds.reduce((sum, kind) => sum + message[kind], 0);

/** @param {string} a @param {string} b */
const edge = (a, b) => JSON.stringify([a, b].sort());

/** @param {number} nodes */
export const heightFor = (nodes) => (nodes === 1 ? 190 : nodes <= 3 ? 340 : nodes <= 5 ? 420 : 500);

/**
 * The centres of the circles, the first on top.
 * @param {number} nodes @param {number} width @param {number} height @param {number} barWidth
 * @returns {Point[]}
 */
function places(nodes, width, height, barWidth) {
  if (nodes === 1) return [{ x: width / 2, y: 60 }];
  const angles = Array.from({ length: nodes }, (_, i) => (2 * Math.PI * i) / nodes);
  const lowest = Math.max(...angles.map((angle) => -Math.cos(angle)));
  const widest = Math.max(0.5, ...angles.map((angle) => Math.sin(angle)));
  const reach = Math.min(width / 2 - Math.max(barWidth, kTextWidth) / 2 - 4, 330);
  const top = 100;
  const bottom = height - 96;
  return angles.map((angle) => ({
    x: width / 2 - (Math.sin(angle) / widest) * reach,
    y: top + ((1 - Math.cos(angle)) / (1 + lowest)) * (bottom - top),
  }));
}

/** Where a line between two circles begins and ends, `aside` pixels to its right. @param {Point} a @param {Point} b @param {number} aside */
function rims(a, b, aside) {
  const x = b.x - a.x;
  const y = b.y - a.y;
  const length = Math.hypot(x, y) || 1;
  const out = kRadius + 5;
  const side = { x: (-y / length) * aside, y: (x / length) * aside };
  return [
    { x: a.x + (x / length) * out + side.x, y: a.y + (y / length) * out + side.y },
    { x: b.x - (x / length) * out + side.x, y: b.y - (y / length) * out + side.y },
  ];
}

/**
 * The newest entries, as many as needed to see who is how far behind.
 * @param {NodeState[]} nodes @param {string | null} leader
 * @returns {Scale}
 */
function logScale(nodes, leader) {
  const last = nodes.find((node) => node.id === leader)?.last ?? Math.max(1, ...nodes.map((node) => node.last ?? 0));
  const lag = Math.max(0, ...nodes.filter((node) => node.role !== "down").map((node) => node.lag ?? 0));
  let size = 24;
  while (size * 0.7 < lag) size *= 4;
  return { from: Math.max(0, last - size), size, last, leader };
}

/**
 * How far the log of a node goes. The nodes are asked one after the other, so on a busy cluster the numbers of a follower
 * are newer or older than the leader's: what counts is by how much it is behind.
 * @param {NodeState} node @param {Scale} scale
 */
function reach(node, scale) {
  const last = node.last ?? 0;
  const commit = Math.min(last, node.commit ?? last); // of a silent node one knows only what the leader sent
  const applied = Math.min(commit, node.applied ?? 0);
  if (node.id === scale.leader || node.lag === undefined || node.applied === undefined)
    return { last, commit, applied };
  const shift = scale.last - node.lag - applied;
  return { last: last + shift, commit: commit + shift, applied: applied + shift };
}

/** @param {Point} at @returns {Drawn} */
function drawNode(at) {
  const title = svg("title");
  const ring = svg("circle", { class: "ring", r: kRadius });
  const mark = svg("path", { class: "mark" });
  const name = svg("text", { class: "name" });
  const role = svg("text", { class: "role" });
  const note = svg("text", { class: "note" });
  const track = svg("rect", { class: "track", height: kBarHeight, rx: 2 });
  const compacted = svg("rect", { class: "compacted", height: kBarHeight });
  const waiting = svg("rect", { class: "waiting", height: kBarHeight });
  const committed = svg("rect", { class: "committed", height: kBarHeight });
  const applied = svg("rect", { class: "applied", height: kBarHeight });
  const cells = svg("path", { class: "cells" });
  const bar = svg("g", {}, track, waiting, committed, applied, compacted, cells);
  const group = svg("g", { class: "node" }, title, ring, mark, name, role, bar, note);

  /** @type {Drawn["update"]} */
  const update = (node, state, { width, barWidth, above, scale, votes }) => {
    const state_ = health(node);
    group.setAttribute("class", `node ${state_}${node.voter ? "" : " replica"}`);
    mark.setAttribute("d", kMarks[state_]);
    const letters = width < kNarrow ? 12 : 24;
    const cut = node.id.length > letters ? `${node.id.slice(0, letters - 1)}…` : node.id;
    setText(name, cut);
    setText(title, `${node.id}: ${roleWord(node)}${node.error ? ` (${node.error})` : ""}`);
    const vote = votes && node.voted_for && state_ !== "down" ? `, voted for ${node.voted_for}` : "";
    setText(role, `${roleWord(node)}${node.term === undefined ? "" : ` · term ${count(node.term)}`}${vote}`);
    let text = "";
    if (node.id === state.leader) text = node.last === undefined ? "" : plural(node.last, "entry", "entries");
    else if (node.lag !== undefined) {
      text = isClose(node) ? "up to date" : `${width < kNarrow ? count(node.lag) : behind(node)} behind`;
    }
    setText(note, text);

    const top = above ? -kRadius - 74 : kRadius + 4;
    name.setAttribute("y", String(top + 14));
    role.setAttribute("y", String(top + 29));
    bar.setAttribute("transform", `translate(${-barWidth / 2} ${top + 36})`);
    note.setAttribute("y", String(top + 61));

    const x = (/** @type {number} */ index) =>
      Math.max(0, Math.min(barWidth, ((index - scale.from) / scale.size) * barWidth));
    const span = (/** @type {SVGRectElement} */ rect, /** @type {number} */ from, /** @type {number} */ to) => {
      rect.setAttribute("x", x(from).toFixed(1));
      rect.setAttribute("width", Math.max(0, x(to) - x(from)).toFixed(1));
    };
    const { last, commit, applied: done } = reach(node, scale);
    track.setAttribute("width", String(barWidth));
    span(applied, scale.from, done);
    span(committed, done, commit);
    span(waiting, commit, last);
    span(compacted, scale.from, Math.min(done, (node.first ?? 1) - 1));
    let lines = "";
    if (scale.size <= 24) {
      for (let i = 1; i < scale.size; i++) lines += `M${((i * barWidth) / scale.size).toFixed(1)} 0v${kBarHeight}`;
    }
    cells.setAttribute("d", lines);
  };
  return { at: { ...at }, goal: at, group, update };
}
