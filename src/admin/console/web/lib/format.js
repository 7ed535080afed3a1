// Numbers as people read them. What isn't known is a dash.

const kDash = "–";
const kWhole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

/** 1,204 @param {number | null | undefined} value */
export const count = (value) => (known(value) ? kWhole.format(value) : kDash);

/** What matters of it: 0.12, 9.4, 1,204. @param {number | null | undefined} value */
export function short(value) {
  if (!known(value)) return kDash;
  if (value >= 100 || Number.isInteger(value)) return kWhole.format(value);
  return String(Number(value.toFixed(value >= 1 ? 1 : 2)));
}

/** 4.2 MB @param {number | null | undefined} value */
export function bytes(value) {
  if (!known(value)) return kDash;
  const units = ["B", "KB", "MB", "GB", "TB", "PB"];
  let unit = 0;
  let rest = value;
  while (rest >= 1000 && unit < units.length - 1) {
    rest /= 1000;
    unit++;
  }
  return `${unit === 0 || rest >= 100 ? Math.round(rest) : rest.toFixed(1)} ${units[unit]}`;
}

/** 0.21 ms, 3 min, 2 h 5 min, 12 days @param {number | null | undefined} milliseconds */
export function duration(milliseconds) {
  if (!known(milliseconds)) return kDash;
  if (milliseconds === 0) return "0 ms";
  if (milliseconds < 10) return `${milliseconds.toFixed(milliseconds < 1 ? 2 : 1)} ms`;
  if (milliseconds < 1000) return `${Math.round(milliseconds)} ms`;
  const seconds = milliseconds / 1000;
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 48) return minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`;
  return `${Math.floor(hours / 24)} days`;
}

/** Time of day, with seconds. @param {number} at  Unix time in milliseconds */
export const clock = (at) =>
  new Date(at).toLocaleTimeString("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit" });

/** n1, n2 and n3 @param {string[]} names */
export const list = (names) =>
  names.length < 2 ? (names[0] ?? "") : `${names.slice(0, -1).join(", ")} and ${names[names.length - 1]}`;

/** 1 entry, 2 entries @param {number} value @param {string} one @param {string} [many] */
export const plural = (value, one, many = `${one}s`) => `${count(value)} ${value === 1 ? one : many}`;

/** @param {number | null | undefined} value @returns {value is number} */
function known(value) {
  return typeof value === "number" && Number.isFinite(value);
}
