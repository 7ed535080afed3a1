// The whole cluster, moving: who leads, who lags, elections as they happen, and the last 15 minutes to go back over.
import { api, inWords, isAbort, session } from "../lib/api.js";
import { el, setText } from "../lib/el.js";
import { clock, count, duration } from "../lib/format.js";
import { listen } from "../lib/live.js";
import { Facts } from "./cluster/facts.js";
import { Findings } from "./cluster/findings.js";
import { Past } from "../lib/past.js";
import { Picture, heightFor, kKinds } from "./cluster/picture.js";
import { TimeLine } from "./cluster/timeline.js";
import { quorum, story } from "./cluster/words.js";

/** @typedef {import("../lib/live.js").ClusterState} ClusterState */
/** @typedef {import("../lib/live.js").LogEvent} LogEvent */

const kVotesShownMs = 8000; // after an election one still sees who voted for whom
const kEventsShown = 40;
const kLegend = { append: "entries", reply: "replies", heartbeat: "heartbeats", vote: "votes", snapshot: "snapshots" };

/** @param {import("../app.js").View} view */
export function show(view) {
  const past = new Past();
  const picture = new Picture();
  const facts = new Facts();
  const findings = new Findings();
  /** The time that is looked at; null: now. @type {number | null} */
  let looking = null;

  const badge = el("span", { class: "badge big", text: "…" });
  const quorumLine = el("span", { class: "quorum" });
  const stalled = el("a", { href: "#/queries", text: "Show the statement", hidden: true });
  const storyLine = el("p", { class: "story", text: "Contacting the nodes…" });
  const stage = el("div", { class: "stage" }, picture.root);
  stage.style.minHeight = `${heightFor(3)}px`;
  const join = el("code");
  const alone = el(
    "div",
    { class: "alone", hidden: true },
    el("p", {
      text: "This is a single-node cluster. Three nodes tolerate the failure of one. To add a node, run this on another machine, with its address as HOST:",
    }),
    join,
  );
  const rates = kKinds.map(() => el("b", { text: "0" }));
  const legend = el(
    "p",
    { class: "legend" },
    ...kKinds.map((kind, i) => el("span", {}, el("i", { class: `dot ${kind}` }), rates[i], ` ${kLegend[kind]}/s`)),
  );
  const logLegend = el(
    "p",
    { class: "legend" },
    el("span", { text: "Raft logs, newest entries:" }),
    ...["applied", "committed", "waiting", "compacted"].map((part) =>
      el(
        "span",
        {},
        el("i", { class: `box ${part}` }),
        { applied: "applied", committed: "committed", waiting: "not yet committed", compacted: "in the database only" }[
          part
        ],
      ),
    ),
  );
  const events = el("ol", { class: "events", tabIndex: 0, "aria-label": "Recent events" });
  const noEvents = el("p", { class: "muted", text: "Elections, joins and snapshots appear here as they happen." });
  const timeline = new TimeLine((at) => {
    looking = at;
    draw();
  });

  view.root.append(
    el("div", { class: "summary" }, badge, quorumLine, stalled, storyLine),
    el(
      "div",
      { class: "live" },
      el("section", { class: "panel", "aria-label": "Live diagram" }, stage, alone, legend, logLegend, timeline.root),
      el(
        "section",
        { class: "panel happened", "aria-label": "Events" },
        el("header", {}, el("h2", { text: "Recent events" })),
        noEvents,
        events,
      ),
    ),
    findings.root,
    facts.root,
  );

  function draw() {
    const state = looking === null ? past.states.at(-1) : past.near(looking);
    if (!state) return;
    const nodes = [...state.nodes].sort((a, b) => a.id.localeCompare(b.id, "en", { numeric: true }));
    const health = quorum(state, looking === null ? findings.severity : "ok");
    badge.className = `badge big ${health.kind}`;
    setText(badge, health.word);
    setText(quorumLine, health.text);
    stalled.hidden = !health.stalled || looking !== null;
    const text = story(state, past.leadsSince(state));
    setText(storyLine, looking === null ? text : `At ${clock(state.at)}: ${text}`);
    const recent = past.states.some(
      (one) => one.at <= state.at && one.at > state.at - kVotesShownMs && one.term !== state.term,
    );
    picture.draw(state, { width: stage.clientWidth, live: true, votes: recent || !state.leader, label: text });
    stage.style.minHeight = `${heightFor(nodes.length)}px`;
    alone.hidden = nodes.length !== 1;
    setText(join, `rqlited -node-id n2 -http-addr HOST:4001 -raft-addr HOST:4002 -join ${nodes[0].raft} data`);
    kKinds.forEach((kind, i) =>
      setText(rates[i], count((state.messages ?? []).reduce((sum, one) => sum + one[kind], 0))),
    );
    facts.draw({ ...state, nodes });
    view.root.classList.toggle("past", looking !== null);
  }

  /** @param {LogEvent[]} news  oldest first */
  function tell(news) {
    for (const event of news) {
      events.prepend(
        el(
          "li",
          { class: event.kind },
          el("time", { text: clock(event.at), datetime: new Date(event.at).toISOString() }),
          el("span", { text: event.text }),
        ),
      );
    }
    while (events.childElementCount > kEventsShown) events.lastElementChild?.remove();
    noEvents.hidden = events.childElementCount > 0;
  }

  /** Since when the node that serves this page is silent. @type {number | null} */
  let silent = null;
  const waiting = setInterval(() => {
    if (silent === null) return;
    const others = (past.states.at(-1)?.nodes ?? []).filter(
      (node) => node.api && node.role !== "down" && node.id !== session.node,
    );
    badge.className = "badge big bad";
    setText(badge, "No contact");
    setText(
      quorumLine,
      `This node has not responded for ${duration(Date.now() - silent)}. The diagram shows the last known state.`,
    );
    storyLine.replaceChildren(
      "Open the console of another node: ",
      ...others.flatMap((node) => [el("a", { href: `${node.api}/console/`, text: node.id }), " "]),
    );
  }, 1000);

  listen(
    {
      state(state) {
        silent = null;
        past.add(state);
        timeline.draw(past.states);
        if (looking === null) draw();
      },
      log: (event) => tell([event]),
      connected(connected) {
        if (!connected) silent ??= Date.now();
      },
    },
    view.signal,
  );

  findings.follow(view.signal, draw);

  const resized = new ResizeObserver(() => draw());
  resized.observe(stage);
  view.signal.addEventListener("abort", () => {
    clearInterval(waiting);
    resized.disconnect();
    timeline.stop();
    picture.stop();
  });

  const remember = async () => {
    await past.load(view.signal, () => {
      timeline.draw(past.states);
      draw();
    });
    const log = await api.get("api/events", { signal: view.signal });
    events.replaceChildren();
    tell(log.events.slice(-kEventsShown));
  };
  remember().catch((error) => {
    if (!isAbort(error)) setText(noEvents, inWords(error));
  });
}
