// A table that scrolls over any number of rows: only what is seen is in the page.
//
//   const grid = new Grid({ label: "Result 1", columns: [{ name: "id" }, { name: "name" }], rows });
//   root.append(grid.element);
//   grid.setRows(rows);                     // others, or the same with more at their end
//
// One tab stop. Arrows, Home, End and Page keys move (Ctrl: to the edge; Shift: select), Enter opens a cell or sorts by a
// column, Ctrl+C copies what is selected as cells that spreadsheets take, Alt+arrows in the head change a width. Screen
// readers follow `aria-activedescendant`.
import { el } from "./el.js";
import { Changes, forSpreadsheet } from "./export.js";
import { Bytes } from "./json64.js";
import { copyText, fillCell, plain } from "./value.js";

/** @typedef {import("./json64.js").Value} Value */
/**
 * @typedef {object} Column
 * @property {string} name
 * @property {string} [type]  shown in small letters
 * @property {string} [mark]  a sign before the name, e.g. of a key
 * @property {string} [hint]
 *
 * @typedef {object} RowSource
 * @property {number} length
 * @property {(index: number) => Value[]} at
 *
 * @typedef {object} GridOptions
 * @property {string} label
 * @property {Column[]} columns
 * @property {RowSource} rows
 * @property {number} [firstNumber]  of the first row; 1 if not given
 * @property {(row: number, column: number) => void} [onopen]  Enter or a double click on a cell
 * @property {(column: number) => void} [onsort]  without it the head doesn't sort
 * @property {(row: number) => void} [onselect]  the active row changed
 * @property {(cell: HTMLElement, row: number, column: number) => void} [decorate]
 */

const kRow = 27; // pixels, as in work.css
const kHeightMax = 16_000_000; // browsers cut taller elements off
const kMargin = 6; // rows drawn above and below what is seen
const kWidthMin = 48;
const kWidthMax = 900;

let grids = 0;
/** @type {CanvasRenderingContext2D | null} */
let ruler = null;

export class Grid {
  /** @param {GridOptions} options */
  constructor(options) {
    this.options = options;
    this.rows = options.rows;
    this.id = `grid${++grids}`;
    /** Row -1 is the head. */
    this.active = { row: 0, column: 0 };
    this.anchor = { row: 0, column: 0 };
    /** Whether the user has chosen the active cell. */
    this.touched = false;
    /** @type {{column: number, descending: boolean} | null} */
    this.sorted = null;
    /** @type {number[]} */
    this.widths = [];
    this.head = el("div", { class: "grid-head", role: "row", "aria-rowindex": 1 });
    this.window = el("div", { class: "grid-window", role: "presentation" });
    this.body = el("div", { class: "grid-body", role: "rowgroup" }, this.window);
    this.element = el(
      "div",
      { class: "grid", role: "grid", tabindex: 0, "aria-label": options.label, "aria-multiselectable": "true" },
      el("div", { role: "rowgroup", class: "grid-top" }, this.head),
      this.body,
    );
    this.fit();
    this.element.addEventListener("scroll", () => this.draw());
    this.element.addEventListener("keydown", (event) => this.#key(event));
    this.element.addEventListener("pointerdown", (event) => this.#press(event));
    this.element.addEventListener("dblclick", (event) => {
      const at = this.#cellAt(document.elementFromPoint(event.clientX, event.clientY));
      if (at && at.row >= 0) this.options.onopen?.(at.row, at.column);
    });
    this.element.addEventListener("copy", (event) => {
      event.preventDefault();
      this.copy();
    });
    new ResizeObserver(() => this.draw()).observe(this.element);
    this.setRows(options.rows);
  }

  /** @param {RowSource} rows */
  setRows(rows) {
    const height = rows.length * kRow;
    this.body.style.height = `${Math.min(height, kHeightMax)}px`;
    this.element.setAttribute("aria-rowcount", String(rows.length + 1));
    this.element.setAttribute("aria-colcount", String(this.options.columns.length));
    // In an empty table only the head can be active.
    const row = Math.min(this.rows.length === 0 ? 0 : this.active.row, rows.length - 1);
    if (row !== this.active.row) this.active.row = this.anchor.row = row;
    this.rows = rows;
    this.draw();
  }

  /** @param {number} first  the number of the first row */
  numberFrom(first) {
    if (first === (this.options.firstNumber ?? 1)) return;
    this.options.firstNumber = first;
    this.#place();
    this.draw();
  }

  /** Widths by the first rows. */
  fit() {
    ruler ??= document.createElement("canvas").getContext("2d");
    const style = getComputedStyle(document.documentElement);
    if (ruler) ruler.font = `13px ${style.fontFamily}`;
    const measure = (/** @type {string} */ text) => ruler?.measureText(text).width ?? text.length * 7;
    const sample = Array.from({ length: Math.min(this.rows.length, 60) }, (_, i) => this.rows.at(i));
    this.widths = this.options.columns.map((column, i) => {
      const texts = sample.map(({ [i]: value = null }) =>
        value instanceof Bytes ? 60 + 7.3 * Math.min(value.size * 2, 60) : measure(plain(value).slice(0, 80)),
      );
      const head =
        measure(column.name) +
        measure(column.type ?? "") +
        34 +
        (column.mark ? measure(column.mark) + 6 : 0) +
        (this.options.onsort ? 12 : 0);
      return Math.round(Math.min(Math.max(head, kWidthMin, ...texts.map((width) => width + 22)), 380));
    });
    this.#place();
  }

  #place() {
    const digits = String((this.options.firstNumber ?? 1) + this.rows.length).length;
    const numbers = 18 + digits * 8;
    /** Left edges; the last one is the end. */
    this.edges = [numbers];
    let end = numbers;
    for (const width of this.widths) {
      end += width;
      this.edges.push(end);
    }
    const total = `${end}px`;
    this.body.style.width = total;
    this.head.style.width = total;
  }

  /** Pixels of the list for one of the scroll bar: more than 1 for very long ones. */
  get #scale() {
    const seen = this.element.clientHeight - kRow;
    const full = this.rows.length * kRow - seen;
    const there = Math.min(this.rows.length * kRow, kHeightMax) - seen;
    return there > 0 ? Math.max(full / there, 1) : 1;
  }

  draw() {
    if (!this.edges) return;
    const { scrollTop, scrollLeft, clientWidth, clientHeight } = this.element;
    const top = scrollTop * this.#scale; // of the list
    const first = Math.max(Math.floor(top / kRow) - kMargin, 0);
    const last = Math.min(Math.ceil((top + clientHeight) / kRow) + kMargin, this.rows.length);
    const edges = this.edges;
    const from = Math.max(edges.findIndex((edge) => edge > scrollLeft) - 1, 0);
    let to = edges.findIndex((edge) => edge > scrollLeft + clientWidth);
    if (to < 0) to = this.widths.length;
    this.head.replaceChildren(el("div", { class: "grid-number", role: "presentation" }), ...this.#headCells(from, to));
    this.window.style.transform = `translateY(${first * kRow - top + scrollTop}px)`;
    const rows = [];
    for (let row = first; row < last; ++row) rows.push(this.#row(row, from, to));
    this.window.replaceChildren(...rows);
    this.#mark();
  }

  /** @param {number} from @param {number} to */
  #headCells(from, to) {
    return this.options.columns.slice(from, to).map((column, i) => {
      const index = from + i;
      const sort = this.sorted?.column === index ? (this.sorted.descending ? "descending" : "ascending") : null;
      const cell = el(
        "div",
        {
          class: "grid-cell",
          role: "columnheader",
          id: `${this.id}-h-${index}`,
          "aria-colindex": index + 1,
          "aria-sort": sort ?? (this.options.onsort ? "none" : null),
          title: column.hint ?? `${column.name}${column.type ? ` ${column.type}` : ""}`,
          dataset: { row: -1, column: index },
        },
        column.mark && el("span", { class: "grid-mark", text: column.mark }),
        el("span", { class: "grid-name", text: column.name }),
        column.type && el("small", { text: column.type }),
        sort && el("span", { class: "grid-sort", "aria-hidden": "true", text: sort === "descending" ? "▼" : "▲" }),
        el("span", { class: "grid-grip", dataset: { grip: index } }),
      );
      this.#position(cell, index);
      return cell;
    });
  }

  /** @param {number} row @param {number} from @param {number} to */
  #row(row, from, to) {
    const values = this.rows.at(row);
    const line = el(
      "div",
      { class: "grid-row", role: "row", "aria-rowindex": row + 2 },
      el("div", { class: "grid-number", role: "presentation", text: String(row + (this.options.firstNumber ?? 1)) }),
    );
    for (let column = from; column < to; ++column) {
      const cell = el("div", {
        class: "grid-cell",
        role: "gridcell",
        id: `${this.id}-${row}-${column}`,
        "aria-colindex": column + 1,
        dir: "auto",
        dataset: { row, column },
      });
      fillCell(cell, values[column] ?? null);
      this.options.decorate?.(cell, row, column);
      this.#position(cell, column);
      line.append(cell);
    }
    return line;
  }

  /** @param {HTMLElement} cell @param {number} column */
  #position(cell, column) {
    cell.style.left = `${this.edges?.[column]}px`;
    cell.style.width = `${this.widths[column]}px`;
  }

  /** Shows what is selected. */
  #mark() {
    const { active } = this;
    const { top, bottom, left, right, one } = this.selection;
    let current = "";
    for (const cell of /** @type {NodeListOf<HTMLElement>} */ (this.element.querySelectorAll(".grid-cell"))) {
      const [row, column] = [Number(cell.dataset.row), Number(cell.dataset.column)];
      const is = row === active.row && column === active.column;
      cell.classList.toggle("active", is);
      const selected = !one && row >= top && row <= bottom && column >= left && column <= right;
      cell.classList.toggle("selected", selected);
      if (row >= 0) cell.setAttribute("aria-selected", String(is || selected));
      if (is) current = cell.id;
    }
    this.element.classList.toggle("touched", this.touched);
    if (current) this.element.setAttribute("aria-activedescendant", current);
    else this.element.removeAttribute("aria-activedescendant");
  }

  /** @param {number} row @param {number} column @param {boolean} [extend] */
  select(row, column, extend = false) {
    const before = this.touched ? this.active.row : null;
    this.touched = true;
    this.active = {
      row: Math.max(Math.min(row, this.rows.length - 1), -1),
      column: Math.max(Math.min(column, this.widths.length - 1), 0),
    };
    if (!extend) this.anchor = { ...this.active };
    this.#reveal();
    if (before !== this.active.row) this.options.onselect?.(this.active.row);
  }

  #reveal() {
    const { row, column } = this.active;
    const { scrollTop, scrollLeft } = this.element;
    const edges = this.edges ?? [0];
    const { clientWidth, clientHeight } = this.element;
    const scale = this.#scale;
    if (row >= 0) {
      const seen = this.element.scrollTop * scale;
      const top = row * kRow;
      if (top < seen) this.element.scrollTop = Math.floor(top / scale);
      else if (top + 2 * kRow > seen + clientHeight)
        this.element.scrollTop = Math.ceil((top + 2 * kRow - clientHeight) / scale);
    }
    const [left = 0, right = 0] = [edges[column], edges[column + 1]];
    if (left - (edges[0] ?? 0) < this.element.scrollLeft) this.element.scrollLeft = left - (edges[0] ?? 0);
    else if (right > this.element.scrollLeft + clientWidth)
      this.element.scrollLeft = Math.min(right - clientWidth, left);
    if (scrollTop !== this.element.scrollTop || scrollLeft !== this.element.scrollLeft) this.draw();
    else this.#mark();
  }

  /** The first and last row and column that are selected. */
  get selection() {
    const { active, anchor } = this;
    const [top, bottom] = [Math.min(active.row, anchor.row), Math.max(active.row, anchor.row)];
    const [left, right] = [Math.min(active.column, anchor.column), Math.max(active.column, anchor.column)];
    return { top, bottom, left, right, one: top === bottom && left === right };
  }

  /** What is selected, as cells for spreadsheets. `all`: everything, with names, if it is one cell only. @param {boolean} [all] */
  copy(all = false) {
    let { top, bottom, left, right, one } = this.selection;
    if (all && one) [top, bottom, left, right, one] = [-1, this.rows.length - 1, 0, this.widths.length - 1, false];
    const lines = [];
    const changes = new Changes();
    for (let row = top; row <= bottom; ++row) {
      const values = row < 0 ? this.options.columns.map((column) => column.name) : this.rows.at(row);
      const texts = values
        .slice(left, right + 1)
        .map((value) => (value === null && !one ? "" : plain(forSpreadsheet(value, changes.report))));
      lines.push(
        one ? texts : texts.map((text) => (/["\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text)),
      );
    }
    copyText(lines.map((cells) => cells.join("\t")).join("\n"), changes.sentence());
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    if (event.target !== this.element) return;
    const { row, column } = this.active;
    const page = Math.max(Math.floor(this.element.clientHeight / kRow) - 2, 1);
    const far = event.ctrlKey || event.metaKey;
    const end = this.rows.length - 1;
    if (row === -1 && event.altKey && (event.key === "ArrowLeft" || event.key === "ArrowRight")) {
      event.preventDefault();
      return this.#resize(column, (this.widths[column] ?? 0) + (event.key === "ArrowLeft" ? -16 : 16));
    }
    /** @type {Record<string, () => [number, number]>} */
    const moves = {
      ArrowUp: () => [far ? 0 : row - 1, column],
      ArrowDown: () => [far ? end : row + 1, column],
      ArrowLeft: () => [row, far ? 0 : column - 1],
      ArrowRight: () => [row, far ? this.widths.length - 1 : column + 1],
      Home: () => [far ? 0 : row, 0],
      End: () => [far ? end : row, this.widths.length - 1],
      PageUp: () => [Math.max(row - page, 0), column],
      PageDown: () => [row + page, column],
    };
    const move = moves[event.key];
    if (move && !event.altKey) {
      event.preventDefault();
      this.select(...move(), event.shiftKey);
    } else if (event.key === "Enter" && !far) {
      event.preventDefault();
      if (row < 0) this.options.onsort?.(column);
      else this.options.onopen?.(row, column);
    } else if (far && event.key === "a") {
      event.preventDefault();
      this.touched = true;
      this.anchor = { row: 0, column: 0 };
      this.active = { row: end, column: this.widths.length - 1 };
      this.#mark();
      this.options.onselect?.(end);
    } else if (far && event.key === "c") {
      event.preventDefault();
      this.copy();
    }
  }

  /** @param {EventTarget | null} target */
  #cellAt(target) {
    const cell = target instanceof Element ? /** @type {HTMLElement | null} */ (target.closest(".grid-cell")) : null;
    return cell && { row: Number(cell.dataset.row), column: Number(cell.dataset.column) };
  }

  /** @param {PointerEvent} event */
  #press(event) {
    if (event.button !== 0) return;
    const grip = event.target instanceof HTMLElement ? event.target.dataset.grip : undefined;
    const done = new AbortController();
    const { signal } = done;
    window.addEventListener("pointerup", () => done.abort(), { signal });
    window.addEventListener("pointercancel", () => done.abort(), { signal });
    if (grip !== undefined) {
      event.preventDefault();
      const column = Number(grip);
      const begin = (this.widths[column] ?? 0) - event.clientX;
      window.addEventListener("pointermove", (move) => this.#resize(column, begin + move.clientX), { signal });
      return;
    }
    const at = this.#cellAt(event.target);
    if (!at) return;
    if (at.row < 0) {
      this.select(-1, at.column);
      this.options.onsort?.(at.column);
      return;
    }
    this.select(at.row, at.column, event.shiftKey);
    if (event.pointerType !== "mouse") return; // a finger scrolls
    window.addEventListener(
      "pointermove",
      (move) => {
        const to = this.#cellAt(document.elementFromPoint(move.clientX, move.clientY));
        if (!to || to.row < 0 || (to.row === this.active.row && to.column === this.active.column)) return;
        this.active = to;
        this.#mark();
      },
      { signal },
    );
  }

  /** @param {number} column @param {number} width */
  #resize(column, width) {
    this.widths[column] = Math.round(Math.min(Math.max(width, kWidthMin), kWidthMax));
    this.#place();
    this.draw();
  }
}
