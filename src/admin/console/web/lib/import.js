// Data > Import: shows the rows of a CSV or JSON file as they will be stored, and inserts them.
import { inWords } from "./api.js";
import { storedIn } from "./column.js";
import { decode, kSeparators, readSheet } from "./csv.js";
import { ask, notify } from "./dialog.js";
import { el } from "./el.js";
import { count, plural } from "./format.js";
import { insertRows, matchColumns, warningsFor } from "./insert.js";
import { fillCell, inBytes } from "./value.js";

const kFileMax = 100_000_000; // bytes: the import is one write, which every node holds in memory
const kNulls = {
  unquoted: 'NULL, but "" is text',
  all: "all NULL",
  none: "all text",
  word: "text, but the word NULL is NULL",
};
const kEncodings = [
  "UTF-8",
  "UTF-16LE",
  "UTF-16BE",
  "Windows-1252",
  "Windows-1250",
  "Windows-1251",
  "Macintosh",
  "Shift_JIS",
  "GB18030",
  "Big5",
  "EUC-KR",
];

/** @param {import("./schema.js").Table} table @returns {Promise<boolean>} */
export async function importFile(table) {
  const columns = table.columns.filter((column) => !column.generated);
  /** @type {Uint8Array | null} */
  let bytes = null;
  /** @type {import("./csv.js").Sheet | null} */
  let sheet = null;
  /** @type {import("./insert.js").Targets} */
  let targets = [];

  const file = el("input", { type: "file", accept: ".csv,.tsv,.txt,.json,.jsonl,.ndjson", "aria-label": "File" });
  const select = (/** @type {string[][]} */ choices) =>
    el(
      "select",
      {},
      [["", "detect"], ...choices].map(([value, text]) => el("option", { value, text })),
    );
  const field = (/** @type {string} */ text, /** @type {HTMLElement} */ input) =>
    el("label", { class: "field" }, el("span", { text }), input);
  const encoding = select(kEncodings.map((one) => [one, one]));
  const separator = select(Object.entries(kSeparators));
  const skip = el("input", { type: "number", class: "short", min: "0", value: "0" });
  const header = el("input", { type: "checkbox", checked: true });
  const nulls = el(
    "select",
    {},
    Object.entries(kNulls).map(([value, text]) => el("option", { value, text })),
  );
  const ofCsv = [
    field("Separator", separator),
    field("Skip lines", skip),
    field("Empty cells", nulls),
    el("label", { class: "check" }, header, "The first row is a header"),
  ];
  const options = el("div", { class: "fields", hidden: true }, field("Encoding", encoding), ofCsv);
  const about = el("p", {
    class: "muted",
    role: "status",
    text: "Choose a CSV or JSON file. A preview is shown before anything is written.",
  });
  const shown = el("div", { class: "scroll sheet" });
  const warnings = el("div", { class: "warnings", "aria-live": "polite" });

  /** @param {unknown} error */
  const refuse = (error) => {
    sheet = null;
    shown.replaceChildren();
    warnings.replaceChildren();
    about.textContent = inWords(error);
    about.className = "error";
  };
  /** @param {import("./csv.js").Sheet} read */
  const preview = (read) => {
    const body = el("tbody");
    const update = () => {
      const cell = (/** @type {import("./json64.js").Value} */ value, /** @type {number} */ i) => {
        const element = el("td");
        fillCell(element, targets[i] ? storedIn(value, targets[i]) : value);
        return element;
      };
      body.replaceChildren(...read.rows.slice(0, 8).map((row) => el("tr", {}, row.map(cell))));
      const all = [...read.warnings, ...warningsFor(table, read, targets)];
      warnings.replaceChildren(...all.map((text) => el("p", { class: "hint", text })));
    };
    const head = read.columns.map((source, i) => {
      const target = el(
        "select",
        { "aria-label": `Column for ${source}` },
        el("option", { text: "skip" }),
        columns.map((column) => el("option", { text: column.name, selected: column === targets[i] })),
      );
      target.addEventListener("change", () => {
        targets[i] = columns[target.selectedIndex - 1];
        update();
      });
      return el("th", {}, el("div", { text: source }), target);
    });
    shown.replaceChildren(el("table", {}, el("thead", {}, el("tr", {}, head)), body));
    update();
  };
  const read = () => {
    if (!bytes) return;
    options.hidden = false;
    for (const one of ofCsv) one.hidden = false;
    try {
      const content = decode(bytes, encoding.value);
      sheet = readSheet(content.text, {
        fileName: file.files?.[0]?.name,
        separator: separator.value,
        skip: Number(skip.value),
        header: header.checked,
        nulls: nulls.value,
      });
      if (content.warning) sheet.warnings.unshift(content.warning);
      about.className = "muted";
      about.textContent = `${sheet.about}, ${content.encoding}: ${plural(sheet.rows.length, "row")}. Preview:`;
      for (const one of ofCsv) one.hidden = !sheet.about.startsWith("CSV");
      targets = matchColumns(table, sheet);
      preview(sheet);
    } catch (error) {
      refuse(error);
    }
  };
  options.addEventListener("change", read);
  file.addEventListener("change", async () => {
    const chosen = file.files?.[0];
    bytes = null;
    refuse("");
    if (!chosen) return;
    if (chosen.size > kFileMax)
      return refuse(
        `The file is too large: ${inBytes(chosen.size)}, and the limit is ${inBytes(kFileMax)}. The rqlite shell has no limit: use “.import” for CSV (with --exact for “CSV for programs”) or “.read” for SQL.`,
      );
    try {
      bytes = new Uint8Array(await chosen.arrayBuffer());
    } catch (error) {
      return refuse(error);
    }
    read();
  });

  return ask({
    title: `Import into ${table.name}`,
    body: [file, options, about, shown, warnings],
    action: "Import",
    async run(signal) {
      if (!sheet) throw new Error(bytes ? "The file can't be read: see above." : "Choose a file first.");
      const { length } = sheet.rows;
      const inserted = await insertRows(table, sheet, targets, signal);
      if (inserted === length) notify(`${plural(length, "row")} imported`);
      else
        notify(
          `${count(inserted)} of ${plural(length, "row")} imported. An ON CONFLICT clause or a trigger of the table skipped the others.`,
          "warn",
        );
    },
  });
}
