// The database as a file: taken away, and brought back.
import { theDatabase, api, can, effectOfError, inWords, isAbort, session } from "../lib/api.js";
import { ask, notify } from "../lib/dialog.js";
import { editionFindings, findingsHint } from "../lib/edition.js";
import { effectOf, kConsequences } from "../lib/effect.js";
import { el } from "../lib/el.js";
import { dateTime } from "../lib/format.js";
import { save } from "../lib/save.js";
import { endsWithSemicolon } from "../lib/sql.js";
import { upload } from "../lib/upload.js";
import { inBytes } from "../lib/value.js";

/** @param {import("../app.js").View} view */
export function show(view) {
  if (can("backup")) view.root.append(download(view));
  if (can("load") && can("ui")) view.root.append(restore(view));
  if (can("status") && can("ui")) view.root.append(restored(view));
  if (can("status")) view.root.append(automatic(view));
}

/** @param {string} title @param {...import("../lib/el.js").Child | import("../lib/el.js").Child[]} content */
function panel(title, ...content) {
  return el("section", { class: "panel stack", "aria-label": title }, el("h2", { text: title }), ...content);
}

/** A bar with words. */
function progress() {
  const bar = el("progress", { max: 1, "aria-label": "Progress" });
  const text = el("span", { role: "status" });
  const cancel = el("button", { type: "button", text: "Cancel" });
  const element = el("div", { class: "progress", hidden: true }, bar, text, cancel);
  return {
    element,
    /** @param {string} words @param {number} [part]  of 1; unknown if left out */
    say(words, part) {
      element.hidden = false;
      text.textContent = words;
      if (part === undefined) bar.removeAttribute("value");
      else bar.value = part;
    },
    /** @param {() => void} stop */
    whenCancelled(stop) {
      cancel.onclick = stop;
    },
    hide() {
      element.hidden = true;
    },
  };
}

/** @param {import("../app.js").View} view */
function download(view) {
  const format = el(
    "select",
    {},
    el("option", { value: "", text: "SQLite file" }),
    el("option", { value: "vacuum", text: "SQLite file, vacuumed" }),
    el("option", { value: "sql", text: "SQL dump" }),
  );
  const tables = el("input", {
    type: "text",
    placeholder: "all",
    title: "Names, separated by commas",
    spellcheck: false,
  });
  const tablesField = el("label", { class: "field", hidden: true }, el("span", { text: "Tables" }), tables);
  const packed = el("input", { type: "checkbox" });
  const local = el("input", { type: "checkbox" });
  const begin = el("button", { type: "button", class: "primary", text: "Download" });
  const state = progress();
  format.addEventListener("change", () => {
    tablesField.hidden = format.value !== "sql";
  });
  begin.addEventListener("click", async () => {
    const query = new URLSearchParams();
    if (format.value === "vacuum") query.set("vacuum", "");
    if (format.value === "sql") query.set("fmt", "sql");
    if (format.value === "sql" && tables.value.trim())
      query.set(
        "tables",
        tables.value
          .split(",")
          .map((one) => one.trim())
          .join(","),
      );
    if (packed.checked) query.set("compress", "");
    if (local.checked) query.set("noleader", "");
    const stop = new AbortController();
    state.whenCancelled(() => stop.abort());
    state.say("Preparing the backup…");
    begin.disabled = true;
    try {
      const answer = await api.request(`../db/backup?${query}`, {
        signal: AbortSignal.any([stop.signal, view.signal]),
        timeout: 0,
      });
      const total = Number(answer.headers.get("Content-Length"));
      const reader = answer.body?.getReader();
      /** @type {Blob[]} */
      const parts = [];
      /** @type {BlobPart[]} */
      let fresh = [];
      let size = 0;
      let gathered = 0;
      for (let piece = await reader?.read(); piece && !piece.done; piece = await reader?.read()) {
        fresh.push(/** @type {BlobPart} */ (piece.value));
        size += piece.value.length;
        gathered += piece.value.length;
        // The browser may put blobs on the disk.
        if (gathered > 16_000_000) {
          parts.push(new Blob(fresh));
          fresh = [];
          gathered = 0;
        }
        state.say(
          total ? `${inBytes(size)} of ${inBytes(total)}` : `${inBytes(size)} so far`,
          total ? size / total : undefined,
        );
      }
      const at = new Date().toISOString().slice(0, 16).replace(":", "");
      save(
        new Blob([...parts, ...fresh]),
        `${session.database === "main" ? session.node || "rqlite" : session.database} ${at}.${format.value === "sql" ? "sql" : "sqlite3"}${packed.checked ? ".gz" : ""}`,
      );
      notify(`${inBytes(size)} downloaded`);
    } catch (error) {
      if (!isAbort(error)) notify(`The backup failed: ${inWords(error)}`, "bad");
    }
    state.hide();
    begin.disabled = false;
  });
  return panel(
    "Download",
    el("p", { class: "muted", text: "A consistent copy of the whole database. Writes continue during the download." }),
    el(
      "div",
      { class: "fields" },
      el("label", { class: "field" }, el("span", { text: "Format" }), format),
      tablesField,
      el("label", { class: "check" }, packed, "Compress (gzip)"),
      el(
        "label",
        { class: "check", title: "By default the backup comes from the leader, which has the newest data" },
        local,
        "From this node",
      ),
      begin,
    ),
    state.element,
  );
}

/** @param {import("../app.js").View} view */
function restore(view) {
  const input = el("input", { type: "file", "aria-label": "File to restore" });
  const drop = el(
    "div",
    { class: "drop" },
    el("p", { text: "Drop a SQLite file or SQL dump here, or choose one. It may be compressed with gzip." }),
    input,
  );
  const found = el("div", { class: "stack", role: "status" });
  const state = progress();
  const { user } = session;

  /** @param {File} file @param {number} sent @param {string} doing @param {string} then */
  const sayProgress = (file, sent, doing, then) =>
    sent < file.size
      ? state.say(`${doing}: ${inBytes(sent)} of ${inBytes(file.size)}`, sent / file.size)
      : state.say(then);

  const check = async (/** @type {File | undefined} */ file) => {
    if (input.disabled) return; // a restore is running
    found.replaceChildren();
    if (!file) return;
    if (file.size === 0) return refuse(`${file.name} is empty.`);
    const stop = new AbortController();
    state.whenCancelled(() => stop.abort());
    const signal = AbortSignal.any([stop.signal, view.signal]);
    const onprogress = (/** @type {number} */ sent) =>
      sayProgress(file, sent, "Checking", "Checking the file's integrity…");
    onprogress(0);
    try {
      const answer = JSON.parse((await upload("api/check", file, { signal, onprogress })).text);
      if (answer.error) return refuse(`${file.name} can't be restored: ${answer.error}`);
      offer(file, answer, answer.kind === "sqlite" ? journalHint(file) : await cutOffHint(file));
    } catch (error) {
      if (!isAbort(error)) refuse(inWords(error));
    } finally {
      state.hide();
    }
  };
  /** @param {string} why @param {string} consequence */
  const report = (why, consequence) => {
    found.replaceChildren(el("p", { class: "error", role: "alert", text: why }), el("p", { text: consequence }));
  };
  /** A check only reads the file. @param {string} why */
  const refuse = (why) => report(why, kConsequences.none);
  /** @param {File} file @param {{kind: string, tables?: number}} checked @param {string} hint */
  const offer = (file, { kind, tables }, hint) => {
    const image = kind === "sqlite";
    const about = image
      ? `a valid SQLite database with ${tables === 1 ? "1 table" : `${tables ?? "?"} tables`}`
      : "a SQL script";
    const action = image ? "Replace the database…" : "Run the SQL script…";
    found.replaceChildren(
      el("p", {}, el("strong", { text: file.name }), ` is ${about} (${inBytes(file.size)}).`),
      ...hints(hint),
      el("button", { type: "button", class: "danger", text: action, onclick: () => bring(file, image) }),
    );
  };
  const bring = async (/** @type {File} */ file, /** @type {boolean} */ image) => {
    const sure = await ask({
      title: image ? `Replace ${theDatabase()}?` : "Run the SQL script?",
      body: image
        ? `The database on all nodes will be replaced with ${file.name}. Download a backup first if you may need the current data.`
        : `All statements in ${file.name} will run against ${theDatabase()}.`,
      action: image ? "Replace" : "Run",
      name: image ? "replace" : "run",
      danger: true,
    });
    if (!sure) return;
    found.replaceChildren();
    // Closing the connection would not stop a restore, so it continues when the user leaves the page.
    const stop = new AbortController();
    let uploaded = false;
    state.whenCancelled(() =>
      uploaded
        ? state.say("The upload is complete, so the restore is still running and cannot be canceled here…")
        : stop.abort(),
    );
    const onprogress = (/** @type {number} */ sent) => {
      uploaded = sent >= file.size;
      sayProgress(file, sent, "Uploading", "Restoring on all nodes…");
    };
    onprogress(0);
    input.disabled = true;
    let warning = "";
    const failure = await upload("../db/load?exact", file, { signal: stop.signal, onprogress })
      .then(({ text, effect }) => {
        const response = text ? JSON.parse(text) : {};
        if (response.warning) warning = `Warning: ${response.warning}`;
        return failureOfLoad(response, effect);
      })
      .catch(failureOfUpload);
    const findings = failure ? [] : await editionFindings();
    input.disabled = false;
    state.hide();
    const done = `${file.name} was ${image ? "restored" : "loaded"}.`;
    if (session.user !== user) return;
    if (view.signal.aborted && failure) return notify(`${file.name}: ${failure.join(" ")}`, "bad");
    if (view.signal.aborted && findings[0]) notify(findings[0], "warn");
    if (view.signal.aborted) return warning ? notify(`${done} ${warning}`, "warn") : notify(done);
    if (failure) return report(...failure);
    found.replaceChildren(el("p", { class: "badge good", text: "Done" }), el("p", { text: done }), ...hints(warning));
    found.append(...findingsHint(findings));
    input.value = "";
  };

  input.addEventListener("change", () => check(input.files?.[0]));
  drop.addEventListener("dragover", (event) => {
    event.preventDefault();
    drop.classList.add("over");
  });
  drop.addEventListener("dragleave", () => drop.classList.remove("over"));
  drop.addEventListener("drop", (event) => {
    event.preventDefault();
    drop.classList.remove("over");
    check(event.dataTransfer?.files[0]);
  });
  return panel(
    "Restore",
    el("p", { class: "muted", text: "The file is checked first. Nothing is replaced until you confirm." }),
    drop,
    state.element,
    found,
  );
}

/** @param {string} text  may be empty */
const hints = (text) => (text ? [el("p", { class: "hint", text })] : []);

/** A page cannot look beside the file. @param {File} file */
function journalHint(file) {
  const name = file.name.replace(/\.gz$/, "");
  return `Only this file is read. If there is a ${name}-wal or ${name}-journal beside it, this file lacks the last commits or is inconsistent: use “.restore” in the rqlite shell, which includes them.`;
}

/** A script that ends after DELETE FROM t is valid SQL. gzip has a checksum. @param {File} file */
async function cutOffHint(file) {
  if ((await file.slice(0, 1).text()) === "\x1f") return "";
  const end = (await file.slice(-16_384).text()).replaceAll("\0", ""); // UTF-16 has a NUL beside each ASCII character
  return endsWithSemicolon(end) ? "" : "The script does not end with a semicolon, so it may have been cut off.";
}

/** @typedef {[why: string, consequence: string]} Failure */

/**
 * @param {{error?: string, results?: {error?: string, line?: number}[]}} response  of /db/load
 * @param {string | null} effect @returns {Failure | null}
 */
function failureOfLoad({ error, results }, effect) {
  const failed = results?.find((one) => one.error);
  // A SQL file is not atomic unless it is one transaction.
  if (failed)
    return [
      `The script failed${failed.line ? ` at line ${failed.line}` : ""}: ${failed.error}`,
      "It may have been applied in part. Earlier statements are not undone, except those of a transaction that was still open. Check the data before you run it again.",
    ];
  return error ? [error, kConsequences[effectOf({ effect, status: 200 })]] : null;
}

/** @param {unknown} error @returns {Failure} */
function failureOfUpload(error) {
  if (!isAbort(error)) return [inWords(error), kConsequences[effectOfError(error)]];
  return [
    "The upload was canceled.",
    "An incomplete file is not loaded. If its last bytes had just been sent, the restore is still running: check the data.",
  ];
}

/** What became of the last restores, whoever asked for them: of this page, of the API, of -auto-restore. @param {import("../app.js").View} view */
function restored(view) {
  const list = el("ul", { class: "parts", "aria-label": "Recent restores" });
  const update = async () => {
    const { events } = await api.get("api/events", { signal: view.signal });
    const found = /** @type {import("../lib/live.js").LogEvent[]} */ (events)
      .filter(({ kind, text }) => kind === "load" || kind === "restore" || /auto-restore|restor/.test(text))
      .slice(-3)
      .reverse();
    const lines = found.map(({ at, kind, text }) =>
      el(
        "li",
        {},
        el("time", { class: "muted", text: dateTime(at) }),
        ` `,
        el("span", { class: kind === "error" ? "error" : "", text }),
      ),
    );
    if (lines.length === 0) lines.push(el("li", { class: "muted", text: "None since the nodes were started." }));
    list.replaceChildren(...lines);
  };
  const look = () =>
    update().catch(
      (error) => isAbort(error) || list.replaceChildren(el("li", { class: "error", text: inWords(error) })),
    );
  look();
  const timer = setInterval(() => document.hidden || look(), 5000);
  view.signal.addEventListener("abort", () => clearInterval(timer));
  return panel("Recent restores", list);
}

/** @param {import("../app.js").View} view */
function automatic(view) {
  const facts = el("div");
  const update = async () => {
    /** @type {any} */
    const state = await api.get("../status?key=auto_backups", { signal: view.signal }).catch(() => null);
    if (!state || typeof state !== "object" || !state.upload_destination) {
      facts.replaceChildren(
        el(
          "p",
          { class: "muted" },
          "Disabled. The flag ",
          el("code", { text: "-auto-backup FILE" }),
          " saves the database to S3, Google Cloud Storage, Azure or a directory whenever it has changed.",
        ),
      );
      return;
    }
    // Only the leader makes backups, and this node may never have led.
    /** @type {import("./overview/verdict.js").Report | null} */
    const report = await api.get("api/safety", { signal: view.signal, once: true }).catch(() => null);
    const ofLeader = report?.databases.find(({ name }) => name === session.database)?.jobs?.backup;
    const success = Math.max((ofLeader ?? 0) * 1000, Date.parse(state.last_success_time) || 0);
    const pairs = [
      [
        "Destination",
        typeof state.upload_destination === "string"
          ? state.upload_destination
          : JSON.stringify(state.upload_destination),
      ],
      ["Interval", String(state.upload_interval ?? "")],
      ["Last success", success > 0 ? dateTime(success) : ofLeader === 0 ? "not yet" : "unknown"],
      Date.parse(state.last_upload_time) > 0 && [
        "Last upload by this node",
        `${dateTime(state.last_upload_time)}, ${inBytes(Number(state.last_upload_bytes))}`,
      ],
      state.under_way && [
        "In progress",
        `${inBytes(Number(state.under_way.bytes))} of ${inBytes(Number(state.under_way.of))}`,
      ],
      state.error && ["Last error", String(state.error)],
    ].filter(Boolean);
    const list = pairs.flatMap(([title, text]) => [
      el("dt", { text: title }),
      el("dd", { text, class: title === "Last error" ? "error" : "" }),
    ]);
    facts.replaceChildren(el("dl", { class: "pairs" }, list));
  };
  update();
  const timer = setInterval(() => document.hidden || update(), 5000);
  view.signal.addEventListener("abort", () => clearInterval(timer));
  return panel("Automatic backups", facts);
}
