// Data > Export: all rows of a table or view as a file.
import { ask, notify } from "./dialog.js";
import { el } from "./el.js";
import { kFormats, write } from "./export.js";
import { count, plural } from "./format.js";
import { save } from "./save.js";
import { scan } from "./scan.js";
import { inBytes } from "./value.js";

/** @param {import("./schema.js").Table} table @param {import("./browse.js").Shown} shown */
export function exportTable(table, shown) {
  const format = el(
    "select",
    {},
    Object.entries(kFormats).map(([value, { label }]) => el("option", { value, text: label })),
  );
  const chosen = () => /** @type {import("./export.js").Format} */ (format.value);
  const about = el("p", { class: "muted", text: kFormats[chosen()].about });
  format.addEventListener("change", () => {
    about.textContent = kFormats[chosen()].about;
  });
  const filtered = el("input", { type: "checkbox", checked: true });
  const bar = el("progress", { max: 1, "aria-label": "Progress" });
  const status = el("span", { role: "status" });
  const progress = el("div", { class: "progress", hidden: true }, bar, status);
  const say = (/** @type {string} */ text, /** @type {number | undefined} */ part = undefined) => {
    progress.hidden = false;
    status.textContent = text;
    if (part === undefined) bar.removeAttribute("value");
    else bar.value = part;
  };
  return ask({
    title: `Export ${table.name}`,
    body: [
      el("label", { class: "field" }, el("span", { text: "Format" }), format),
      about,
      shown.filters.length > 0 && el("label", { class: "check" }, filtered, "Only rows that match the filters"),
      table.kind === "virtual" && el("p", { class: "hint", text: "The rowid and hidden columns are not exported." }),
      progress,
    ],
    action: "Export",
    reads: true,
    async run(signal) {
      const kind = chosen();
      try {
        say("Reading…");
        const rows = await scan(table, filtered.checked ? shown : { ...shown, filters: [] }, {
          signal,
          onprogress: (bytes, part) => say(`Reading: ${inBytes(bytes)}`, part),
        });
        const sheet = {
          table: table.name,
          columns: table.columns.map((column) => column.name),
          generated: table.columns.map((column) => column.generated !== ""),
        };
        const { blob, changes } = await write(kind, sheet, rows.pages(), (done) =>
          say(`Writing: ${count(done)} of ${plural(rows.length, "row")}`, done / rows.length),
        );
        signal.throwIfAborted();
        save(blob, `${table.name}.${kFormats[kind].ending}`);
        notify(`${plural(rows.length, "row")} exported. ${changes ?? ""}`, changes ? "warn" : "good");
      } finally {
        progress.hidden = true;
      }
    },
  });
}
