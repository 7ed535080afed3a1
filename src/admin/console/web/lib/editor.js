// The SQL editor: a plain text area at once, CodeMirror in its place as soon as that is loaded.
import { el } from "./el.js";

/**
 * @typedef {object} EditorOptions
 * @property {string} label
 * @property {(text: string) => void} [onchange]
 * @property {() => void} [onselect]  the cursor moved, or a selection changed
 */

/** The page's variables hold in the shadow root, too. */
const kLook = {
  "&": { height: "100%", fontSize: "13px" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--mono)", lineHeight: "1.5" },
  ".cm-content": { caretColor: "var(--text)", padding: "6px 0" },
  ".cm-cursor": { borderLeftColor: "var(--text)" },
  ".cm-gutters": { background: "var(--surface)", color: "var(--muted)", border: "0", minWidth: "34px" },
  ".cm-activeLine, .cm-activeLineGutter": { background: "color-mix(in srgb, var(--accent-soft) 35%, transparent)" },
  "&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground, .cm-selectionBackground": {
    background: "var(--accent-soft)",
  },
  ".cm-selectionMatch": { background: "var(--warn-soft)" },
  "&.cm-focused .cm-matchingBracket": { background: "var(--good-soft)", color: "inherit" },
  ".cm-tooltip, .cm-panels": { background: "var(--surface)", color: "var(--text)", border: "1px solid var(--line)" },
  ".cm-tooltip-autocomplete ul li[aria-selected]": { background: "var(--accent)", color: "var(--accent-text)" },
  ".cm-panels input, .cm-panels button": { font: "13px system-ui", color: "var(--text)", background: "var(--page)" },
};

/** @param {typeof import("../vendor/codemirror.js")} cm */
function colours({ HighlightStyle, tags }) {
  return HighlightStyle.define([
    { tag: tags.keyword, color: "var(--accent)", fontWeight: "600" },
    { tag: tags.string, color: "var(--good)" },
    { tag: [tags.number, tags.bool, tags.null], color: "var(--vote)" },
    { tag: [tags.lineComment, tags.blockComment], color: "var(--muted)", fontStyle: "italic" },
    { tag: tags.typeName, color: "var(--warn)" },
  ]);
}

export class Editor {
  /** @type {import("../vendor/codemirror.js").EditorView | null} */
  #view = null;
  /** @type {Record<string, string[]>} */
  #tables = {};
  /** Takes `#tables` over. @type {(() => void) | null} */
  #complete = null;

  /** @param {EditorOptions} options */
  constructor(options) {
    this.options = options;
    this.area = el("textarea", {
      "aria-label": options.label,
      spellcheck: false,
      autocapitalize: "off",
      autocomplete: "off",
      oninput: () => this.#changed(),
    });
    this.area.addEventListener("select", () => options.onselect?.());
    this.area.addEventListener("keyup", () => options.onselect?.());
    this.element = el("div", { class: "editor" }, this.area);
    this.#load();
  }

  async #load() {
    /** @type {typeof import("../vendor/codemirror.js")} */
    let cm;
    try {
      cm = await import("../vendor/codemirror.js");
    } catch {
      return; // the text area does
    }
    const { selectionStart, selectionEnd, value } = this.area;
    const focused = document.activeElement === this.area;
    // Only there it can add styles that the page's Content-Security-Policy allows.
    const host = el("div", { class: "editor-host" });
    const root = host.attachShadow({ mode: "open", delegatesFocus: true });
    const tables = new cm.Compartment();
    const language = () => cm.sql({ dialect: cm.SQLite, schema: this.#tables, upperCaseKeywords: true });
    const view = new cm.EditorView({
      root,
      parent: root,
      doc: value,
      selection: { anchor: selectionStart, head: selectionEnd },
      extensions: [
        cm.lineNumbers(),
        cm.history(),
        cm.drawSelection(),
        cm.indentOnInput(),
        cm.bracketMatching(),
        cm.closeBrackets(),
        cm.autocompletion(),
        cm.highlightActiveLine(),
        cm.highlightSelectionMatches(),
        cm.syntaxHighlighting(colours(cm)),
        cm.EditorView.lineWrapping,
        cm.EditorView.theme(kLook),
        cm.EditorView.contentAttributes.of({ "aria-label": this.options.label }),
        cm.EditorView.updateListener.of((update) => {
          if (update.docChanged) this.#changed();
          if (update.selectionSet) this.options.onselect?.();
        }),
        // Ctrl+Enter runs; Tab leaves the editor, as everywhere: only within a completion it takes it.
        cm.keymap.of([
          { key: "Tab", run: cm.acceptCompletion },
          ...cm.closeBracketsKeymap,
          ...cm.defaultKeymap.filter((binding) => binding.key !== "Mod-Enter" && binding.key !== "Alt-Enter"),
          ...cm.searchKeymap,
          ...cm.historyKeymap,
          ...cm.completionKeymap,
        ]),
        tables.of(language()),
      ],
    });
    this.#complete = () => view.dispatch({ effects: tables.reconfigure(language()) });
    this.#view = view;
    this.element.replaceChildren(host);
    if (focused) view.focus();
  }

  #changed() {
    this.options.onchange?.(this.value);
  }

  get value() {
    return this.#view ? this.#view.state.doc.toString() : this.area.value;
  }
  set value(text) {
    const view = this.#view;
    if (view)
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text }, selection: { anchor: 0 } });
    else this.area.value = text;
  }

  /** Places in the text; equal when nothing is selected. */
  get selection() {
    if (!this.#view) return { begin: this.area.selectionStart, end: this.area.selectionEnd };
    const { from, to } = this.#view.state.selection.main;
    return { begin: from, end: to };
  }

  /** @param {number} begin @param {number} end */
  select(begin, end) {
    if (this.#view) {
      this.#view.dispatch({ selection: { anchor: begin, head: end }, scrollIntoView: true });
    } else {
      this.area.setSelectionRange(begin, end);
    }
    this.focus();
  }

  focus() {
    (this.#view ?? this.area).focus();
  }

  /** Names that are offered while typing. @param {import("./schema.js").Table[]} tables */
  offer(tables) {
    this.#tables = Object.fromEntries(
      tables
        .filter((table) => !table.internal)
        .map((table) => [table.name, table.columns.map((column) => column.name)]),
    );
    this.#complete?.();
  }
}
