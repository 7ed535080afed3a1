// The last 15 minutes as one lane a node, and a slider over them to go back.
import { el, setText, svg } from "../../lib/el.js";
import { clock, duration } from "../../lib/format.js";
import { icon } from "../../lib/icon.js";
import { kPastMs } from "../../lib/past.js";
import { health } from "./words.js";

/** @typedef {import("../../lib/live.js").ClusterState} ClusterState */

const kSeconds = kPastMs / 1000;
const kGapMs = 4000; // a longer silence: nobody looked then
const kLane = 14;
const kCharPixels = 7; // at most, in the labels of terms
const kPlayStepMs = 250; // a second of the past: four times as fast

export class TimeLine {
  #labels = el("div", { class: "lane-names", "aria-hidden": "true" });
  #lanes = svg("svg", { preserveAspectRatio: "none", "aria-hidden": "true" });
  #marks = el("div", { class: "terms", "aria-hidden": "true" });
  #slider = el("input", {
    type: "range",
    min: String(-kSeconds),
    max: "0",
    step: "1",
    value: "0",
    "aria-label": "Time",
  });
  #when = el("output", { class: "when" });
  #live = el("button", { type: "button", text: "Live", disabled: true });
  #play = el(
    "button",
    { type: "button", class: "plain", "aria-label": "Play", title: "Play at 4× speed" },
    icon("play"),
  );
  /** @type {ReturnType<typeof setInterval> | undefined} */
  #playing;
  #select;
  #now = Date.now();
  /** @type {number | null} */
  #selected = null;

  root = el(
    "div",
    { class: "timeline" },
    el("div", { class: "timeline-head" }, el("h3", { text: "Last 15 minutes" }), this.#when, this.#play, this.#live),
    el(
      "div",
      { class: "lanes" },
      this.#labels,
      el("div", { class: "track" }, this.#marks, this.#lanes, this.#slider),
      el("div"),
      el(
        "div",
        { class: "axis", "aria-hidden": "true" },
        ...["15 min", "10 min", "5 min", "now"].map((text) => el("span", { text })),
      ),
    ),
  );

  /** @param {(at: number | null) => void} select  called with a time of the past, or null for now */
  constructor(select) {
    this.#select = select;
    this.#slider.addEventListener("input", () => {
      this.stop();
      this.#go(Number(this.#slider.value) < 0 ? this.#now + Number(this.#slider.value) * 1000 : null);
    });
    this.#live.addEventListener("click", () => {
      this.stop();
      this.#go(null);
    });
    this.#play.addEventListener("click", () => {
      if (this.#playing) {
        this.stop();
        return;
      }
      this.#play.replaceChildren(icon("pause"));
      this.#play.setAttribute("aria-label", "Pause");
      if (this.#selected === null) this.#go(this.#now - 60_000);
      this.#playing = setInterval(() => {
        const next = (this.#selected ?? this.#now) + 1000;
        if (next >= this.#now) this.stop();
        this.#go(next < this.#now ? next : null);
      }, kPlayStepMs);
    });
  }

  stop() {
    clearInterval(this.#playing);
    this.#playing = undefined;
    this.#play.replaceChildren(icon("play"));
    this.#play.setAttribute("aria-label", "Play");
  }

  /** @param {number | null} at */
  #go(at) {
    this.#selected = at;
    this.#select(at);
    this.#tell();
  }

  #tell() {
    const at = this.#selected;
    const text = at === null ? "now" : `${clock(at)}, ${duration(this.#now - at)} ago`;
    setText(this.#when, text);
    this.#slider.setAttribute("aria-valuetext", text);
    const value = String(at === null ? 0 : Math.round((at - this.#now) / 1000));
    if (this.#slider.value !== value) this.#slider.value = value;
    this.#live.disabled = at === null;
    this.root.classList.toggle("past", at !== null);
  }

  /** @param {ClusterState[]} states  oldest first */
  draw(states) {
    const last = states.at(-1);
    if (!last) return;
    this.#now = last.at;
    if (this.#selected !== null && this.#selected < this.#now - kPastMs) this.#go(this.#now - kPastMs);
    const ids = [...new Set(states.flatMap((state) => state.nodes.map((node) => node.id)))].sort((a, b) =>
      a.localeCompare(b, "en", { numeric: true }),
    );
    if (
      this.#labels.childElementCount !== ids.length ||
      ids.some((id, i) => this.#labels.children[i].textContent !== id)
    ) {
      this.#labels.replaceChildren(...ids.map((id) => el("span", { text: id, title: id })));
    }
    const height = ids.length * kLane;
    this.#lanes.setAttribute("viewBox", `0 0 ${kSeconds} ${height}`);
    this.#lanes.style.height = `${height}px`;

    const begin = last.at - kPastMs;
    const x = (/** @type {number} */ at) => Math.max(0, (at - begin) / 1000);
    /** @type {SVGRectElement[]} */
    const rects = [];
    ids.forEach((id, lane) => {
      let from = 0;
      let until = 0;
      let kind = "";
      const end = () => {
        if (kind) {
          const width = Math.max(1, x(until) - x(from)).toFixed(1);
          rects.push(
            svg("rect", { class: kind, x: x(from).toFixed(1), y: lane * kLane + 2, width, height: kLane - 4 }),
          );
        }
      };
      for (const state of states) {
        const node = state.nodes.find((one) => one.id === id);
        const now = node ? health(node) : "";
        if (now !== kind || state.at - until > kGapMs) {
          if (state.at - until <= kGapMs) until = state.at;
          end();
          kind = now;
          from = state.at;
        }
        until = state.at;
      }
      end();
    });
    this.#lanes.replaceChildren(...rects);

    const terms = [];
    // From the newest term back: a label is left out where it would run into the one after it.
    const pixels = this.#marks.clientWidth / kSeconds;
    let free = this.#marks.clientWidth;
    for (let i = states.length - 1; i > 0; i--) {
      if (states[i].term === states[i - 1].term) continue;
      const at = x(states[i].at);
      const text = `term ${states[i].term}`;
      const width = text.length * kCharPixels + 8;
      const before = at * pixels + width > this.#marks.clientWidth; // no room after the mark
      const left = at * pixels - (before ? width : 0);
      const fits = left + width <= free;
      const mark = el(
        "i",
        { class: before ? "end" : "", title: `Term ${states[i].term} began` },
        fits && el("span", { text }),
      );
      if (fits) free = left;
      mark.style.left = `${(100 * at) / kSeconds}%`;
      terms.push(mark);
    }
    this.#marks.replaceChildren(...terms);
    this.#tell();
  }
}
