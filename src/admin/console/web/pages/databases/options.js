// The fields for a database's quota and placement.
import { el } from "../../lib/el.js";

/**
 * `changes()` returns the body for PUT or PATCH, with only the options that the user has changed.
 * @param {import("../databases.js").Entry | null} entry  null: a new database
 * @param {string[]} nodes  the IDs that are known, as a hint
 */
export function optionFields(entry, nodes) {
  const quota = el("input", { type: "number", name: "quota", min: "0", step: "any", placeholder: "None" });
  if (entry?.max_bytes) quota.value = String(entry.max_bytes / 1e6);
  const placement = el(
    "select",
    { name: "placement" },
    el("option", { value: "all", text: "Every node" }),
    el("option", { value: "replicas", text: "A number of replicas" }),
    el("option", { value: "nodes", text: "Specific nodes" }),
  );
  placement.value = entry?.pinned ? "nodes" : entry?.replicas ? "replicas" : "all";
  const replicas = el("input", { type: "number", name: "replicas", min: "1", step: "1", required: true });
  replicas.value = String(entry?.replicas || Math.min(3, nodes.length || 3));
  const ids = el("input", {
    type: "text",
    name: "nodes",
    required: true,
    autocomplete: "off",
    spellcheck: false,
    placeholder: nodes.join(", "),
  });
  ids.value = entry?.nodes.join(", ") ?? "";

  const field = (/** @type {string} */ text, /** @type {HTMLElement} */ input) =>
    el("label", { class: "field" }, el("span", { text }), input);
  const replicasField = field("Replicas", replicas);
  const idsField = field("Node IDs, separated by commas", ids);
  function draw() {
    replicasField.hidden = replicas.disabled = placement.value !== "replicas";
    idsField.hidden = ids.disabled = placement.value !== "nodes";
  }
  placement.addEventListener("change", draw);
  draw();

  // A quota that rounds to 0 would mean none.
  const size = () => ({ max_bytes: Number(quota.value) > 0 ? Math.max(1, Math.round(Number(quota.value) * 1e6)) : 0 });
  const place = () =>
    placement.value === "nodes"
      ? {
          nodes: ids.value
            .split(",")
            .map((id) => id.trim())
            .filter(Boolean),
        }
      : { replicas: placement.value === "replicas" ? Number(replicas.value) : 0 };
  const parts = [size, place];
  const before = parts.map((part) => JSON.stringify(part()));
  return {
    fields: [field("Quota in MB", quota), field("Placement", placement), replicasField, idsField],
    /** @returns {object} */
    changes: () =>
      Object.assign({}, ...parts.map((part) => part()).filter((now, i) => JSON.stringify(now) !== before[i])),
  };
}
