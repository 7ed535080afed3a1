// The users of the cluster with their permissions and tokens, and the nodes that may not have them yet.
import { inWords, isAbort, session } from "../lib/api.js";
import { el, setText, titled } from "../lib/el.js";
import { dateTime, day, list } from "../lib/format.js";
import { addUser, createToken, dropUser, editUser, loadAccess, revokeToken } from "./users/changes.js";

/** @typedef {import("./users/changes.js").Access} Access */
/** @typedef {import("./users/changes.js").User} User */
/** @typedef {(text: string, label: string, run: () => Promise<unknown>) => HTMLElement | false} Button */

const kRefreshMs = 5000;
const kColumns = ["Name", "Permissions", "Tokens", "Actions"];

/** @param {import("../app.js").View} view */
export async function show(view) {
  const problem = el("p", { class: "verdict bad", role: "alert", hidden: true });
  const doubt = el("p", { class: "verdict warn", role: "alert", hidden: true });
  const rows = el("tbody");
  const dropped = el("p", { class: "muted" });
  let drawn = "";
  let asked = 0;

  /** @type {Button} */
  const button = (text, label, run) =>
    !session.read_only &&
    el("button", { type: "button", class: "plain", text, "aria-label": label, onclick: () => run().then(again) });

  async function refresh() {
    const number = ++asked;
    const access = await loadAccess(view.signal);
    if (number !== asked) return;
    problem.hidden = true;
    setText(doubt, nodesInDoubt(access));
    doubt.hidden = !doubt.textContent;
    setText(dropped, access.dropped.length ? `Dropped, even if a users file has them: ${list(access.dropped)}.` : "");
    if (JSON.stringify(access.users) === drawn) return;
    drawn = JSON.stringify(access.users);
    rows.replaceChildren(...access.users.map((user) => titled(row(user, button), kColumns)));
  }
  const again = () =>
    refresh().catch((error) => {
      if (isAbort(error)) return;
      setText(problem, `This list may be out of date. ${inWords(error)}`);
      problem.hidden = false;
    });

  await refresh();
  if (!session.read_only)
    view.actions.append(
      el("button", { type: "button", class: "primary", text: "New user…", onclick: () => addUser().then(again) }),
    );
  const head = kColumns.map((text) => el("th", { scope: "col", class: text === "Actions" ? "n" : null, text }));
  const table = el("table", { class: "stacked" }, el("thead", {}, el("tr", {}, head)), rows);
  // A warning above the table would move another user's buttons under the pointer when it appears.
  const warnings = el("div", { class: "pinned" }, doubt, problem);
  view.root.append(el("div", { class: "panel scroll", tabindex: 0 }, table), dropped, warnings);
  while (!view.signal.aborted) {
    await new Promise((resolve) => setTimeout(resolve, kRefreshMs));
    if (document.visibilityState === "visible") await again();
  }
}

/** @param {Access} access */
function nodesInDoubt({ nodes, version }) {
  const others = nodes.filter((node) => node.version !== version);
  if (others.length === 0) return "";
  const names = list(others.map((node) => `${node.id} (${node.error ?? `version ${node.version}`})`));
  return `This list, version ${version}, is not confirmed by ${names}. Other users and tokens may work there.`;
}

/** @param {User} user @param {Button} button */
function row(user, button) {
  const { name } = user;
  const tokens = user.tokens.map((token) =>
    el(
      "div",
      { class: "token" },
      el(
        "span",
        {},
        el("code", { text: token.id }),
        token.created &&
          el("small", { class: "muted", title: dateTime(token.created), text: `created ${day(token.created)}` }),
        token.expires &&
          el("span", {
            class: token.expired ? "badge bad" : "badge",
            title: dateTime(token.expires),
            text: `${token.expired ? "expired" : "expires"} ${day(token.expires)}`,
          }),
      ),
      button("Revoke…", `Revoke ${token.id}`, () => revokeToken(user, token.id)),
    ),
  );
  return el(
    "tr",
    {},
    el(
      "th",
      { scope: "row" },
      name === "*" ? "everybody (*)" : name,
      user.source === "file" && el("small", { class: "muted", text: "from the users file" }),
    ),
    el(
      "td",
      {},
      el("span", { class: "badges" }, ...user.perms.map((text) => el("span", { class: "badge", text }))),
      user.database && el("small", { class: "muted", text: `default database ${user.database}` }),
    ),
    el("td", {}, tokens.length > 0 ? tokens : el("span", { class: "muted", text: "None" })),
    el(
      "td",
      { class: "n" },
      name !== "*" && [
        button("New token…", `New token for ${name}`, () => createToken(user)),
        button("Edit…", `Edit ${name}`, () => editUser(user)),
        button("Drop…", `Drop ${name}`, () => dropUser(user)),
      ],
    ),
  );
}
