// The frame: navigation, log-in, and the page that the address names (#/cluster, #/data/TABLE?sort=-id …).
//
// A page is a module in pages/ and a link in the navigation of index.html, `<a href="#/example" data-needs="status">`:
//
//   // pages/example.js
//   import { api } from "../lib/api.js";
//   import { el } from "../lib/el.js";
//
//   /** @param {import("../app.js").View} view */
//   export async function show(view) {
//     view.actions.append(el("button", { text: "Refresh", onclick: () => … }));   // right of the title
//     const rows = await api.get("../nodes", { signal: view.signal });
//     view.root.append(el("p", {}, `${view.path[0] ?? "nothing"} of ${rows.length}`));
//   }
//
// `show` is called for each new address; what it throws is shown as an error with "Try again". When the user leaves,
// `view.signal` is aborted: give it to requests, listeners and `listen()` of lib/live.js. Whoever lacks the page's
// permission doesn't see it in the navigation, and is told so when they open its address. Classes for tables, fields,
// buttons, panels: app.css, "Parts for pages".
import {
  api,
  can,
  checkSession,
  clusterRoot,
  inWords,
  isAbort,
  loadSession,
  login,
  logout,
  mayListUsers,
  session,
  sessionEvents,
} from "./lib/api.js";
import { consoleOf, destination, withData } from "./lib/databases.js";
import { notify } from "./lib/dialog.js";
import { el } from "./lib/el.js";
import { icon } from "./lib/icon.js";
import { reconnect } from "./lib/live.js";
import { attachMenu } from "./lib/menu.js";
import { openPalette } from "./lib/palette.js";

/**
 * @typedef {object} View
 * @property {HTMLElement} root  empty; for the page
 * @property {HTMLElement} actions  at the right of the title
 * @property {string[]} path  of `#/data/a%2Fb`: ["a/b"]
 * @property {URLSearchParams} query
 * @property {AbortSignal} signal  aborted when the user leaves the page
 * @property {(title: string) => void} setTitle
 * @property {(query: URLSearchParams | Record<string, string>, options?: {push?: boolean}) => void} setQuery
 *   changes the address without showing the page anew; `push`: the browser's "back" returns to the old one
 *
 * @typedef {object} Page
 * @property {string} id
 * @property {string} title
 * @property {string} needs  permissions, in the form “a, or b and c”
 * @property {HTMLAnchorElement} link
 */

const main = /** @type {HTMLElement} */ (document.getElementById("main"));
const nav = /** @type {HTMLElement} */ (document.getElementById("nav"));
const more = /** @type {HTMLButtonElement} */ (nav.querySelector(".more"));
const foot = /** @type {HTMLElement} */ (document.getElementById("foot"));
const selector = /** @type {HTMLElement} */ (document.getElementById("database"));
/** @type {Page[]} */
const kPages = [...nav.querySelectorAll("a")].map((link) => ({
  id: link.hash.slice(2),
  title: link.textContent.trim(),
  needs: link.dataset.needs ?? "all",
  link,
}));
let leave = new AbortController();
let first = true;

/** @param {Page} page */
function mayOpen(page) {
  if (page.id === "users") return mayListUsers();
  if (page.id !== "databases") return page.needs.split(", or ").some((all) => all.split(" and ").every(can));
  return clusterRoot() !== null && (session.manages.length > 0 || (otherDatabases().length > 0 && can("status")));
}

const otherDatabases = () =>
  clusterRoot() === null ? [] : session.databases.filter((name) => name !== session.database);

/** The same page in another database, without what belongs to this one, such as a table. @param {string} name */
function openDatabase(name) {
  if (name !== session.database) location.assign(`${consoleOf(clusterRoot() ?? "/", name, session)}#/${address().id}`);
}

/** True: this user works in another console, which is being loaded. */
async function relocates() {
  const root = clusterRoot();
  if (root === null) return false;
  let name = destination(session);
  // Only the bare address leaves the choice open. The console's own links to `main` have a #.
  if (name === null && !location.hash && !session.prefixed && otherDatabases().length > 0 && can("status")) {
    const list = await api.get(`${root}databases`, { once: true, timeout: 2000 }).catch(() => null);
    name = withData(list?.databases ?? [], session.databases);
  }
  if (name === null) return false;
  location.replace(consoleOf(root, name, session) + location.hash);
  return true;
}

const showsDatabase = () => session.database !== "main" || otherDatabases().length > 0;

/** Of `#/data/a%2Fb?x=1`. */
function address() {
  const [path = "", query = ""] = location.hash.replace(/^#\/?/, "").split(/\?(.*)/s);
  const [id = "", ...rest] = path.split("/").filter(Boolean).map(decode);
  return { id, path: rest, query: new URLSearchParams(query) };
}

/** @param {string} text */
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

async function showPage() {
  leave.abort();
  leave = new AbortController();
  const { signal } = leave;
  const { id, path, query } = address();
  const page = kPages.find((one) => one.id === id) ?? (id ? null : (kPages.find((one) => mayOpen(one)) ?? kPages[0]));

  const heading = el("h1", { tabindex: -1, text: page?.title ?? "Not found" });
  const actions = el("div", { class: "actions" });
  const root = el("div", { class: `page page-${page?.id ?? "none"}` });
  main.replaceChildren(el("header", { class: "page-head" }, heading, actions), root);
  markCurrent(page?.id);
  const setTitle = (/** @type {string} */ title) => {
    heading.textContent = title;
    document.title = [title, ...(showsDatabase() ? [session.database] : []), session.node, "rqlite++"].join(" · ");
  };
  setTitle(heading.textContent ?? "");
  if (!first) heading.focus({ preventScroll: true });
  first = false;

  if (!page) {
    root.append(
      el(
        "div",
        { class: "state" },
        el("p", { text: "This page does not exist." }),
        el("a", { href: "#/", text: "Go to the start page" }),
      ),
    );
    return;
  }
  if (!mayOpen(page)) {
    root.append(forbidden(page));
    root.querySelector("input")?.focus({ preventScroll: true });
    return;
  }
  /** @type {View} */
  const view = {
    root,
    actions,
    path,
    query,
    signal,
    setTitle,
    setQuery(next, { push = false } = {}) {
      if (signal.aborted) return;
      const text = new URLSearchParams(next).toString();
      const hash = `#/${[page.id, ...path].map(encodeURIComponent).join("/")}${text ? `?${text}` : ""}`;
      if (hash === location.hash) return;
      if (push) history.pushState(null, "", hash);
      else history.replaceState(null, "", hash);
    },
  };
  try {
    const module = await load(page);
    if (!signal.aborted) await module.show(view);
  } catch (error) {
    if (signal.aborted || isAbort(error)) return;
    actions.replaceChildren();
    root.replaceChildren(
      el(
        "div",
        { class: "state", role: "alert" },
        icon("warning", 28),
        el("p", { text: inWords(error) }),
        el("button", { type: "button", text: "Try again", onclick: showPage }),
      ),
    );
  }
}

/** What somebody sees who may not see the page. @param {Page} page */
function forbidden(page) {
  if (page.id === "users" && !session.auth)
    return el("p", {
      class: "state",
      text: "There are no users: this node runs without -auth, so every client has full access.",
    });
  const who = session.user === null ? "You are not logged in" : `You are logged in as ${session.user}`;
  return el(
    "div",
    { class: "state" },
    icon("user", 28),
    el("p", { text: `${who}. The ${page.title} page requires these permissions: ${page.needs}.` }),
    loginForm(),
  );
}

/** @param {(() => void)} [done] */
function loginForm(done) {
  const name = el("input", {
    type: "text",
    name: "username",
    autocomplete: "username",
    required: true,
    autocapitalize: "off",
    spellcheck: false,
  });
  const password = el("input", { type: "password", name: "password", autocomplete: "current-password" });
  const error = el("p", { class: "error", role: "alert", hidden: true });
  const button = el("button", { class: "primary", type: "submit", text: "Log in" });
  const form = el(
    "form",
    { class: "login" },
    el("label", { class: "field" }, el("span", { text: "User name" }), name),
    el("label", { class: "field" }, el("span", { text: "Password" }), password),
    error,
    button,
  );
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    button.disabled = true;
    error.hidden = true;
    try {
      await login(name.value, password.value);
      done?.();
    } catch (failure) {
      error.textContent = inWords(failure);
      error.hidden = false;
      password.select();
    } finally {
      button.disabled = false;
    }
  });
  return form;
}

/** Over the page, which stays as it is. @param {string} [why] */
function askForLogin(why) {
  if (document.querySelector("dialog.login-dialog")) return;
  const dialog = el("dialog", { class: "login-dialog", "aria-label": "Log in" });
  const close = () => {
    dialog.close();
    dialog.remove();
  };
  dialog.append(
    el("h2", { text: why ? "Your session has ended" : "Log in" }),
    ...(why ? [el("p", { text: why })] : []),
    loginForm(close),
    el("button", { class: "plain close", type: "button", "aria-label": "Close", onclick: close }, icon("close")),
  );
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {Page} page @returns {Promise<{show: (view: View) => void | Promise<void>}>} */
const load = (page) => import(`./pages/${page.id}.js`);

function drawNavigation() {
  const pages = kPages.filter((page) => mayOpen(page));
  for (const page of kPages) {
    page.link.hidden = !pages.includes(page);
    page.link.classList.toggle("folded", pages.indexOf(page) >= 4);
  }
  more.hidden = pages.length <= 5;
  nav.classList.toggle("many", pages.length > 5);
  try {
    localStorage.setItem("rqlite.pages", pages.map((page) => page.id).join(" ")); // for frame.js
  } catch {
    // The first picture shows all of them then.
  }
  selector.hidden = !showsDatabase();
  selector.title = `Database ${session.database}`;
  selector.setAttribute("aria-label", selector.title);
  selector.firstElementChild?.replaceChildren(session.database);
  drawFoot();
  markCurrent(address().id || pages[0]?.id);
}

/** On a phone: the pages that don't fit into the bar. @param {boolean} open */
function fold(open) {
  nav.classList.toggle("open", open);
  more.setAttribute("aria-expanded", String(open));
}

function drawFoot() {
  const theme = el(
    "button",
    {
      class: "plain",
      type: "button",
      title: "Toggle dark mode",
      "aria-label": "Toggle dark mode",
      onclick: switchTheme,
    },
    icon("theme"),
  );
  const who = !session.auth
    ? null
    : session.user === null
      ? el(
          "button",
          { class: "plain", type: "button", onclick: () => askForLogin() },
          icon("user"),
          el("span", { text: "Log in" }),
        )
      : el(
          "button",
          { class: "plain", type: "button", title: `Log out ${session.user}`, onclick: leaveSession },
          icon("logout"),
          el("span", { text: session.user }),
        );
  foot.replaceChildren(
    el(
      "div",
      { class: "node", title: `Served by node ${session.node}, API version ${session.version}` },
      el("strong", { text: session.node }),
      el("small", { text: session.release }),
    ),
    el("div", { class: "foot-buttons" }, theme, who),
  );
}

function switchTheme() {
  const root = document.documentElement;
  root.dataset.theme = root.dataset.theme === "dark" ? "light" : "dark";
  try {
    localStorage.setItem("rqlite.theme", root.dataset.theme);
  } catch {
    // It holds until the page is closed.
  }
  window.dispatchEvent(new Event("theme"));
}

async function leaveSession() {
  try {
    await logout();
  } catch (error) {
    notify(inWords(error), "bad");
  }
}

/** @param {string | undefined} id */
function markCurrent(id) {
  for (const page of kPages) {
    if (page.id === id) page.link.setAttribute("aria-current", "page");
    else page.link.removeAttribute("aria-current");
  }
  fold(false);
}

/** Where one can go from anywhere: pages, and tables where there is a page for them. */
function goTo() {
  const pages = kPages.filter((page) => mayOpen(page));
  const go = (/** @type {string} */ hash) => () => {
    location.hash = hash;
  };
  openPalette(
    [
      ...pages.map((page) => ({ text: page.title, kind: "page", run: go(`#/${page.id}`) })),
      ...otherDatabases().map((name) => ({ text: name, kind: "database", run: () => openDatabase(name) })),
      { text: "Toggle dark mode", kind: "switch", run: switchTheme },
    ],
    async () => {
      if (!pages.some((page) => page.id === "data")) return [];
      const { rowsOf } = await import("./lib/db.js");
      const sql = "SELECT name, type FROM sqlite_schema WHERE type IN ('table', 'view') ORDER BY name";
      const { rows } = await rowsOf(sql, { level: "none" });
      return Array.from(rows, (row) => row.map(String)).map(([name, type]) => ({
        text: name,
        kind: type,
        run: go(`#/data/${encodeURIComponent(name)}`),
      }));
    },
  );
}

async function start() {
  // Its files come while the node says who is logged in.
  const page = kPages.find((one) => one.id === (address().id || "overview"));
  if (page) load(page).catch(() => {}); // showPage() tries again, and says what is wrong
  try {
    await loadSession();
  } catch (error) {
    main.replaceChildren(
      el(
        "div",
        { class: "state", role: "alert" },
        icon("warning", 28),
        el("p", { text: inWords(error) }),
        el("button", { type: "button", text: "Try again", onclick: start }),
      ),
    );
    return;
  }
  if (await relocates()) return;
  drawNavigation();
  await showPage();
}

window.addEventListener("hashchange", showPage);
window.addEventListener("keydown", (event) => {
  if (event.key.toLowerCase() !== "k" || !(event.ctrlKey || event.metaKey) || event.shiftKey || event.altKey) return;
  event.preventDefault();
  goTo();
});
document.getElementById("go-to")?.addEventListener("click", goTo);
attachMenu(selector, () =>
  [session.database, ...otherDatabases()].sort().map((name) => ({ text: name, run: () => openDatabase(name) })),
);
more.addEventListener("click", () => fold(!nav.classList.contains("open")));
document.querySelector(".skip")?.addEventListener("click", (event) => {
  event.preventDefault(); // "#main" is no page
  main.focus();
});
// A session is kept while the page is used; who comes back to an old window learns at once that it has ended.
const kSessionCheckMs = 10 * 60 * 1000;
const stillLoggedIn = () => {
  if (session.user !== null && document.visibilityState === "visible") checkSession();
};
setInterval(stillLoggedIn, kSessionCheckMs);
window.addEventListener("focus", stillLoggedIn);

sessionEvents.addEventListener("user", () => {
  leave.abort();
  for (const dialog of document.querySelectorAll("dialog:not(.login-dialog)")) {
    dialog.dispatchEvent(new Event("cancel"));
    dialog.remove();
  }
  document.getElementById("notices")?.replaceChildren();
});
sessionEvents.addEventListener("databases", drawNavigation);
sessionEvents.addEventListener("changed", async () => {
  // Read before waiting: the dialog closes meanwhile. A page with content stays, as its user has only logged in again.
  const redraws =
    leave.signal.aborted || !document.querySelector("dialog.login-dialog") || main.querySelector(".state");
  if (await relocates()) return;
  reconnect();
  drawNavigation();
  if (redraws) showPage();
});
sessionEvents.addEventListener("ended", () => {
  askForLogin("Log in again to continue. Your work on this page is kept.");
});
start();
