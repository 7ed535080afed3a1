// Composes the commands that undo a mistake. They run on a workstation, where the SQL can be read before it is applied.
import { session } from "../../lib/api.js";
import { el, setText } from "../../lib/el.js";

/** @param {string} text @returns {string} one word of a POSIX shell */
const word = (text) => (/^[\w:.+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

export function undoSteps() {
  const plain = { type: "text", spellcheck: false, autocomplete: "off", autocapitalize: "off" };
  const match = el("input", { ...plain, name: "match", placeholder: "DELETE FROM orders", size: 32 });
  const first = el("input", { ...plain, name: "first", inputmode: "numeric" });
  const last = el("input", { ...plain, name: "last", inputmode: "numeric" });
  const [find, plan, apply] = [el("code"), el("code"), el("code")];
  const draw = () => {
    const database = (/** @type {string} */ flag) =>
      session.database === "main" ? "" : ` ${flag} ${word(session.database)}`;
    const archive = `-config cluster/history.json${database("-database")}`;
    const text = match.value.trim().replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
    const filter = text && ` -match ${word(text)}`;
    const [from, to] = [word(first.value.trim() || "INDEX"), last.value.trim()];
    // The filter also keeps the requests of other clients that share a log entry with the mistake.
    const writes = to || filter ? `-from ${from} -to ${to ? word(to) : from}${filter}` : `-index ${from}`;
    setText(find, `rqlited history log ${archive} -from -24h${filter}`);
    setText(plan, `rqlited history undo ${archive} ${writes} -o undo.sql`);
    setText(apply, `rqlite --profile cluster/admin.toml${database("-D")} -f undo.sql`);
  };
  draw();
  const field = (/** @type {string} */ text, /** @type {Node} */ input) =>
    el("label", { class: "field" }, el("span", { text }), input);
  const step = (/** @type {string} */ text, /** @type {Node} */ command) => el("li", {}, text, el("p", {}, command));
  return el(
    "div",
    { class: "stack", oninput: draw },
    el("p", { text: "Try this before a rewind. It keeps all other writes, and the application can keep running." }),
    el(
      "div",
      { class: "fields" },
      field("Part of the wrong SQL", match),
      field("Its log index", first),
      field("Last index, for a range", last),
    ),
    el(
      "ol",
      {},
      step("On a machine that can read the archive, find the log index:", find),
      step("Write the SQL that reverses it. If the summary lists conflicts, add -skip-conflicts:", plan),
      step("Apply the file, which is one transaction:", apply),
    ),
  );
}
