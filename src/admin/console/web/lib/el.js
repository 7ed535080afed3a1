// Elements without a framework. Texts become text nodes, never HTML, so what users name or store can't turn into markup.

/** @typedef {Node | string | number | null | undefined | false} Child */
/** @typedef {Record<string, any>} Props */

/**
 * Makes an element. `props`: `class`, `text`, `style` (an object of CSS properties, `--x` too), `dataset` (an object),
 * `onclick` and other handlers as functions; `aria-label`, `role`, `for` ... as attributes; the rest as properties.
 * What is null or undefined is left out, an attribute or child that is false likewise.
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Props} [props]
 * @param {...(Child | Child[])} children
 * @returns {HTMLElementTagNameMap[K]}
 */
export function el(tag, props = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(props)) {
    if (value === null || value === undefined) continue;
    if (name in element && !name.startsWith("aria") && name !== "style" && name !== "dataset" && name !== "list") {
      /** @type {any} */ (element)[name] = value;
    } else if (value !== false) {
      setAttribute(element, name, value);
    }
  }
  add(element, children);
  return element;
}

/**
 * The same for SVG; all props are attributes.
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} tag
 * @param {Props} [props]
 * @param {...(Child | Child[])} children
 * @returns {SVGElementTagNameMap[K]}
 */
export function svg(tag, props = {}, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(props)) {
    if (value !== null && value !== undefined && value !== false) setAttribute(element, name, value);
  }
  add(element, children);
  return element;
}

/** @param {HTMLElement | SVGElement} element @param {string} name @param {any} value */
function setAttribute(element, name, value) {
  if (name === "text") {
    element.textContent = String(value);
  } else if (name === "style") {
    for (const [key, text] of Object.entries(value)) element.style.setProperty(key, String(text));
  } else if (name === "dataset") {
    Object.assign(element.dataset, value);
  } else if (name.startsWith("on")) {
    element.addEventListener(name.slice(2), value);
  } else {
    element.setAttribute(name, value === true ? "" : String(value));
  }
}

/** @param {Element} element @param {(Child | Child[])[]} children */
function add(element, children) {
  for (const child of children.flat()) {
    if (child !== null && child !== undefined && child !== false) {
      element.append(typeof child === "number" ? String(child) : child);
    }
  }
}

/**
 * Changes a text only if it differs: cheap to call each second, and selections stay.
 * @param {Node} node @param {string} text
 */
export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** A message of the server, with its `commands` as code. @param {string} text */
export const withCode = (text) =>
  text.split(/`([^`]+)`/).map((part, i) => (i % 2 === 1 ? el("code", { text: part }) : part));

/** Names the cells of a row of `table.stacked`. @param {HTMLTableRowElement} row @param {string[]} columns */
export function titled(row, columns) {
  for (const cell of row.cells) cell.dataset.column = columns[cell.cellIndex];
  return row;
}
