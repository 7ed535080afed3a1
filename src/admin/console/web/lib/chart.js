// Graphs over time: uPlot in the page's colours, with the values under the cursor in the legend.
import uPlot from "../vendor/uplot.js";
import { el, setText } from "./el.js";
import { clock, day } from "./format.js";

/**
 * @typedef {object} Series
 * @property {string} label
 * @property {number} [color]  1 to 8: `--c1` … of frame.css; the series' place if not given
 *
 * @typedef {object} ChartOptions
 * @property {string} title
 * @property {Series[]} series
 * @property {(value: number | null | undefined) => string} format
 * @property {string} [sync]  graphs of the same name share their cursor
 * @property {number} [height]
 * @property {boolean} [whole]  the axis has whole numbers only
 * @property {boolean} [bars]  later series cover earlier ones, and the legend has their sums
 * @property {number} [least]  the axis reaches at least this value
 * @property {(index: number) => void} [onpick]  a click, with the index of the nearest time
 */

const kWhole = Array.from({ length: 10 }, (_, i) => [1, 2, 5].map((step) => step * 10 ** i)).flat();
const kDay = 86_400;
const styles = el("link", { rel: "stylesheet", href: "vendor/uplot.css" });

export class Chart {
  #options;
  /** @type {uPlot | null} */
  #plot = null;
  /** @type {(number | null | undefined)[][]} */
  #data = [];
  /** @type {[number, number]} */
  #range = [0, 1];
  /** @type {[number, number] | null} */
  #selected = null;
  #values;
  #host = el("div", { class: "plot" });
  root;
  #resized = new ResizeObserver(() => this.#fit());
  #redraw = () => {
    this.#plot?.destroy();
    this.#plot = null;
    this.#fit();
  };

  /** @param {ChartOptions} options */
  constructor(options) {
    this.#options = options;
    if (!styles.isConnected) document.head.append(styles);
    this.#values = options.series.map(() => el("b", { text: "–" }));
    this.#host.style.height = `${options.height ?? 140}px`;
    this.root = el(
      "figure",
      { class: "panel chart" },
      el(
        "figcaption",
        {},
        el("h2", { text: options.title }),
        el("div", { class: "keys" }, ...options.series.map((series, i) => this.#key(series, i))),
      ),
      this.#host,
    );
    this.#resized.observe(this.#host);
    window.addEventListener("theme", this.#redraw);
  }

  /** @param {Series} series @param {number} i */
  #key(series, i) {
    const mark = el("i", { class: `c${colorOf(series, i)}` });
    return el("span", {}, mark, `${series.label} `, this.#values[i]);
  }

  /**
   * @param {(number | null | undefined)[][]} data  Unix times in seconds, then each series' values; null: not known
   * @param {[number, number]} range  in seconds
   */
  set(data, range) {
    this.#data = data;
    this.#range = range;
    if (this.#plot) this.#plot.setData(/** @type {any} */ (data));
    else this.#fit();
    this.#tell();
  }

  /** @param {[number, number] | null} range  in seconds, to be shaded */
  select(range) {
    this.#selected = range;
    if (this.#plot) this.#shade(this.#plot);
  }

  /** @param {uPlot} plot */
  #shade(plot) {
    const [left, right] = this.#selected?.map((time) => plot.valToPos(time, "x")) ?? [0, 0];
    plot.setSelect({ left, width: right - left, top: 0, height: plot.over.clientHeight }, false);
  }

  destroy() {
    this.#resized.disconnect();
    window.removeEventListener("theme", this.#redraw);
    this.#plot?.destroy();
  }

  #tell() {
    const at = this.#plot?.cursor.idx;
    const shown = (/** @type {(number | null | undefined)[]} */ values) => {
      if (typeof at === "number") return values[at];
      return this.#options.bars ? values.reduce((sum, value) => (sum ?? 0) + (value ?? 0), 0) : values.at(-1);
    };
    this.#values.forEach((value, i) => setText(value, this.#options.format(shown(this.#data[i + 1] ?? []))));
  }

  #fit() {
    const width = this.#host.clientWidth;
    const height = this.#host.clientHeight;
    if (!width || !this.#data.length) return;
    if (this.#plot) {
      this.#plot.setSize({ width, height });
      return;
    }
    const style = getComputedStyle(document.documentElement);
    const color = (/** @type {string} */ name) => style.getPropertyValue(name).trim();
    const axis = {
      stroke: color("--muted"),
      font: "11px system-ui, sans-serif",
      grid: { stroke: color("--line"), width: 1 },
      ticks: { show: false },
    };
    this.#plot = new uPlot(
      {
        width,
        height,
        padding: [8, 6, 0, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false, y: false }, sync: { key: this.#options.sync ?? "" } },
        scales: {
          x: { time: true, range: () => this.#range },
          y: { range: (_, _low, high) => [0, Math.max(high > 0 ? high * 1.1 : 1, this.#options.least ?? 0)] },
        },
        axes: [
          {
            ...axis,
            size: 22,
            space: 60,
            values: (_, times, _axis, _space, step) =>
              times.map((time) => (step < kDay ? clock(time * 1000).slice(0, 5) : day(time * 1000).slice(5))),
          },
          {
            ...axis,
            size: 62,
            space: 32,
            ...(this.#options.whole && { incrs: kWhole }),
            values: (_, values) => values.map((value) => (value === 0 ? "0" : this.#options.format(value))),
          },
        ],
        series: [
          {},
          ...this.#options.series.map((series, i) => ({
            label: series.label,
            stroke: color(`--c${colorOf(series, i)}`),
            width: 1.5,
            points: { show: false },
            ...(this.#options.bars && {
              paths: uPlot.paths.bars?.({ size: [0.9, 60] }),
              fill: color(`--c${colorOf(series, i)}`),
              width: 0,
            }),
          })),
        ],
        hooks: { setCursor: [() => this.#tell()], draw: [(plot) => this.#shade(plot)] },
      },
      /** @type {any} */ (this.#data),
      this.#host,
    );
    const plot = this.#plot;
    plot.over.addEventListener("click", (event) =>
      this.#options.onpick?.(plot.posToIdx(event.clientX - plot.over.getBoundingClientRect().left)),
    );
  }
}

/** @param {Series} series @param {number} i */
const colorOf = (series, i) => series.color ?? (i % 8) + 1;
