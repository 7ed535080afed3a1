// Numbers and times as people read them. What isn't known is a dash.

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

/** @param {number} value */
const padded = (value) => String(value).padStart(2, "0");

/**
 * RFC 3339 in the browser's zone, with a space instead of the T: 2026-03-01 15:05:00.250+01:00.
 * @param {string | number} time  Unix milliseconds, RFC 3339, or the value of a datetime-local input, which is in the browser's zone
 */
export function zoned(time) {
  const date = new Date(time);
  if (Number.isNaN(date.getTime())) return kDash;
  const east = -date.getTimezoneOffset();
  const local = new Date(date.getTime() + east * 60_000).toISOString().replace("T", " ");
  const offset = `${east < 0 ? "-" : "+"}${padded(Math.floor(Math.abs(east) / 60))}:${padded(Math.abs(east) % 60)}`;
  return local.replace(/(\.000)?Z$/, east === 0 ? "Z" : offset);
}

/** The same in whole seconds, as pages show a time. The shell accepts it too. @param {string | number} time */
export const dateTime = (time) => zoned(time).replace(/\.\d+/, "");

/** Its date alone. @param {string | number} time */
export const day = (time) => zoned(time).slice(0, 10);

/** Its time of day alone. @param {string | number} time */
export const clock = (time) => zoned(time).slice(11, 19);

/** n1, n2 and n3 @param {string[]} names */
export const list = (names) =>
  names.length < 2 ? (names[0] ?? "") : `${names.slice(0, -1).join(", ")} and ${names[names.length - 1]}`;

/** 1 entry, 2 entries @param {number} value @param {string} one @param {string} [many] */
export const plural = (value, one, many = `${one}s`) => `${count(value)} ${value === 1 ? one : many}`;

/** @param {number | null | undefined} value @returns {value is number} */
function known(value) {
  return typeof value === "number" && Number.isFinite(value);
}
