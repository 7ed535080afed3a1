// The dialogs that change users, and their requests to /access. A secret exists only in the dialog that shows it.
import { api, clusterRoot, session } from "../../lib/api.js";
import { ask, notify } from "../../lib/dialog.js";
import { el } from "../../lib/el.js";
import { list } from "../../lib/format.js";

/**
 * @typedef {{id: string, created?: string, expires?: string, expired?: boolean}} Token
 * @typedef {{name: string, source: "cluster" | "file", perms: string[], database?: string, tokens: Token[]}} User
 * @typedef {{id: string, version?: number, error?: string}} Member
 * @typedef {{version: number, users: User[], dropped: string[], nodes: Member[]}} Access
 */

const kVerbatim = { autocomplete: "off", autocapitalize: "off", spellcheck: false };

/** @param {AbortSignal} signal @returns {Promise<Access>} */
export const loadAccess = (signal) => api.get(`${clusterRoot()}access`, { signal });

const userPath = (/** @type {string} */ name) => `users/${encodeURIComponent(name)}`;

/** @param {string} method @param {string} path @param {AbortSignal} signal @param {object} [json] */
async function change(method, path, signal, json) {
  const response = await api.request(`${clusterRoot()}access/${path}`, { method, json, signal });
  return { status: response.status, ...(await response.json()) };
}

/** @param {string} done @param {{pending?: string[]}} response */
function report(done, { pending = [] }) {
  if (pending.length === 0) return notify(`${done}.`);
  const risk = "Until a node has caught up, it may accept the earlier users, permissions and tokens.";
  notify(`${done}, but this is not confirmed by ${list(pending)}. ${risk}`, "warn");
}

/** @param {string} text @param {HTMLElement} input @param {string} [hint] */
const field = (text, input, hint) =>
  el("label", { class: "field" }, el("span", { text }), input, hint && el("span", { text: hint }));

/** @param {string[]} held */
function permissionsField(held) {
  const input = el("textarea", { name: "perms", class: "mono", rows: 5, value: held.join("\n"), ...kVerbatim });
  const hint = "For example: all, query@shop, execute@shop, or read@shop:orders for one table.";
  // Only the name of a table may contain spaces and commas.
  const items = (/** @type {string} */ line) => line.trim().split(line.includes(":") ? /[\s,]+(?=[a-z-]+@)/ : /[\s,]+/);
  const value = () => input.value.split("\n").flatMap((line) => (held.includes(line) ? line : items(line)));
  return { root: field("Permissions, one per line", input, hint), value: () => value().filter(Boolean) };
}

function expiryField() {
  const days = [1, 7, 30, 90, 365].map((n) => el("option", { value: `${n}d`, text: `In ${n} day${n > 1 ? "s" : ""}` }));
  const input = el("select", { name: "expires" }, el("option", { value: "", text: "Never" }), days);
  return { root: field("The token expires", input), json: () => (input.value ? { expires: input.value } : {}) };
}

/** @param {string} name @param {object} json @param {AbortSignal} signal */
async function issueToken(name, json, signal) {
  const token = await change("POST", `${userPath(name)}/tokens`, signal, json);
  report(`The token ${token.id} of ${name} was created`, token);
  const title = `The new password of ${name}`;
  const dialog = el(
    "dialog",
    { "aria-label": title, onclose: () => dialog.remove() },
    el(
      "form",
      { method: "dialog" },
      el("h2", { text: title }),
      el("p", { text: "Save this secret now. It cannot be shown again." }),
      el("code", { class: "secret", text: token.secret }),
      el("div", { class: "buttons" }, el("button", { class: "primary", text: "I have saved it" })),
    ),
  );
  document.body.append(dialog);
  dialog.showModal();
}

export function addUser() {
  const input = el("input", { type: "text", name: "name", required: true, ...kVerbatim });
  const database = el("select", { name: "database" }, ...session.databases.map((text) => el("option", { text })));
  database.value = session.database;
  const permissions = permissionsField([]);
  const expiry = expiryField();
  const fields = [field("Name", input), permissions.root, field("Default database", database), expiry.root];
  const done = ask({
    title: "New user",
    body: el("div", { class: "database-form" }, fields),
    action: "Create",
    async run(signal) {
      const name = input.value.trim();
      if (permissions.value().length === 0) throw new Error("Give the user at least one permission.");
      if ((await loadAccess(signal)).users.some((user) => user.name === name))
        throw new Error(`The user ${name} already exists. Edit it, or give it a new token.`);
      const json = { perms: permissions.value(), ...(database.value !== "main" && { database: database.value }) };
      const response = await change("PUT", userPath(name), signal, json);
      if (response.status !== 201) throw new Error(`${name} was added meanwhile, and now has these permissions.`);
      report(`The user ${name} was created`, response);
      await issueToken(name, expiry.json(), signal);
    },
  });
  input.focus();
  return done;
}

/** Sends only the difference, so that another administrator's change is not undone. @param {User} user */
export function editUser({ name, perms }) {
  const permissions = permissionsField(perms);
  return ask({
    title: `Edit the user ${name}`,
    body: permissions.root,
    action: "Save",
    async run(signal) {
      const wanted = permissions.value();
      const grant = wanted.filter((one) => !perms.includes(one));
      const revoke = perms.filter((one) => !wanted.includes(one));
      if (grant.length + revoke.length === 0) return;
      report(`The user ${name} was changed`, await change("PATCH", userPath(name), signal, { grant, revoke }));
    },
  });
}

/** @param {User} user */
export function dropUser({ name }) {
  return ask({
    title: `Drop the user ${name}?`,
    body: `All its tokens stop working.${name === session.user ? " You are logged in as this user." : ""}`,
    action: "Drop",
    danger: true,
    name,
    run: async (signal) => report(`The user ${name} was dropped`, await change("DELETE", userPath(name), signal)),
  });
}

/** @param {User} user */
export function createToken({ name }) {
  const expiry = expiryField();
  return ask({
    title: `New token for ${name}`,
    body: el("div", { class: "database-form" }, "Other tokens keep working until you revoke them.", expiry.root),
    action: "Create",
    run: (signal) => issueToken(name, expiry.json(), signal),
  });
}

/** @param {User} user @param {string} id */
export function revokeToken({ name, tokens }, id) {
  const isLast = tokens.every((token) => token.id === id || token.expired);
  const path = `tokens/${encodeURIComponent(id)}`;
  return ask({
    title: `Revoke the token ${id}?`,
    body: `Clients that use it are refused from then on.${isLast ? ` ${name} has no other valid token.` : ""}`,
    action: "Revoke",
    danger: true,
    run: async (signal) => report(`The token ${id} was revoked`, await change("DELETE", path, signal)),
  });
}
