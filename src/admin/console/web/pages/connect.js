// The settings that connect an application to this database. The node writes them, as it does for `.app add`.
import { api, inWords, isAbort, session } from "../lib/api.js";
import { rowsOf } from "../lib/db.js";
import { loadEdition, pragma } from "../lib/edition.js";
import { el } from "../lib/el.js";
import { copyText } from "../lib/value.js";

/** @param {import("../app.js").View} view */
export async function show(view) {
  const { signal } = view;
  const edition = await loadEdition(signal);
  const { rows } = await rowsOf("SELECT 1 FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' LIMIT 1", { signal });
  const setting = async (/** @type {string} */ name) => `${name}=${Number((await pragma(name, signal))[0]?.[0] ?? 0)}`;
  const facts = `${await setting("row_locks")}&${rows.length > 0 ? await setting("application_id") : "empty"}`;
  // `.app add` names the user after the database, and `rqlited init` creates `app` for `main`.
  const usual = session.database === "main" ? "app" : session.database;
  const user = el("input", { type: "text", name: "user", spellcheck: false, autocomplete: "off", placeholder: usual });
  user.value = view.query.get("user") ?? "";
  /** @returns {Promise<Record<string, string>>} */
  const load = () => {
    const query = new URLSearchParams({ user: session.auth ? user.value.trim() || usual : "", edition: `${edition}` });
    return api.get(`api/connect?${query}&${facts}`, { signal });
  };
  let texts = await load();
  const wanted = view.query.get("stack");
  const choices = Object.keys(texts).map((text) => el("option", { text, selected: text === wanted }));
  const stack = el("select", { name: "stack" }, choices);
  const code = el("pre", { class: "statement", tabIndex: 0, role: "region", "aria-label": "Settings to paste" });
  const problem = el("p", { class: "error", role: "alert", hidden: true });
  const draw = () => {
    code.textContent = texts[stack.value] ?? "";
    view.setQuery({ stack: stack.value, ...(user.value && { user: user.value }) });
  };
  stack.addEventListener("change", draw);
  user.addEventListener("input", async () => {
    const typed = user.value;
    const loaded = await load().catch((error) => (isAbort(error) ? "" : inWords(error)));
    if (typed !== user.value) return;
    problem.hidden = typeof loaded !== "string";
    if (typeof loaded === "string") problem.textContent = loaded;
    else texts = loaded;
    draw();
  });
  draw();
  const field = (/** @type {string} */ text, /** @type {Node} */ input) =>
    el("label", { class: "field" }, el("span", { text }), input);
  const copy = el("button", { type: "button", text: "Copy", onclick: () => copyText(code.textContent) });
  const about = `The database ${session.database} is in edition ${edition}.`;
  const fields = el("div", { class: "fields" }, field("Stack", stack), session.auth && field("User", user), copy);
  view.root.append(el("section", { class: "panel stack" }, el("p", { text: about }), fields, problem, code));
}
