// The states of the last 15 minutes, oldest first, for looking back.

import { api } from "./api.js";

/** @typedef {import("./live.js").ClusterState} ClusterState */

export const kPastMs = 15 * 60 * 1000;

/**
 * An object comes as the list of its values, with the number of its shape behind them: that is the list of its names. A
 * list has -1 behind its elements.
 * @param {any} row @param {string[][]} shapes @returns {any}
 */
function whole(row, shapes) {
  if (!Array.isArray(row)) return row;
  const names = shapes[row.at(-1)];
  const values = row.slice(0, -1).map((value) => whole(value, shapes));
  return names ? Object.fromEntries(names.map((name, i) => [name, values[i]])) : values;
}

export class Past {
  /** @type {ClusterState[]} */
  states = [];

  /**
   * Takes what the node remembers: now, and whenever the page was hidden, and so heard nothing, for a while.
   * @param {AbortSignal} signal
   * @param {() => void} changed
   */
  async load(signal, changed) {
    const ask = async () => {
      const { rows, shapes } = await api.get("api/history?fmt=packed", { signal });
      this.#fill(rows.map((/** @type {any[]} */ row) => whole(row, shapes)));
      changed();
    };
    const again = () => {
      if (document.visibilityState === "visible") ask().catch(() => {}); // the stream tells when nobody answers
    };
    document.addEventListener("visibilitychange", again, { signal });
    await ask();
  }

  /** @param {ClusterState[]} states */
  #fill(states) {
    const seconds = new Set(this.states.map((state) => Math.round(state.at / 1000)));
    const missing = states.filter((state) => !seconds.has(Math.round(state.at / 1000)));
    this.states = [...this.states, ...missing].sort((a, b) => a.at - b.at);
  }

  /** @param {ClusterState} state */
  add(state) {
    const last = this.states.at(-1);
    if (last && state.at <= last.at) return;
    this.states.push(state);
    const old = this.states.findIndex((one) => one.at >= state.at - kPastMs);
    if (old > 0) this.states.splice(0, old);
  }

  /** The state nearest to a time. @param {number} at @returns {ClusterState | undefined} */
  near(at) {
    let best;
    for (const state of this.states) {
      if (!best || Math.abs(state.at - at) < Math.abs(best.at - at)) best = state;
    }
    return best;
  }

  /**
   * When the leader of a state began to lead; undefined when that was before all that is known.
   * @param {ClusterState} state
   */
  leadsSince(state) {
    let since;
    for (let i = this.states.length - 1; i >= 0; i--) {
      const one = this.states[i];
      if (one.at > state.at) continue;
      if (one.leader !== state.leader || one.term !== state.term) return since;
      since = one.at;
    }
    return undefined;
  }
}
