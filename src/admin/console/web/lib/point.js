// Points in time of the archive (GET /db/history) as text. Every time that is shown or sent names its zone.

/** @typedef {{index: number, time: string}} Point */

/** @param {number} value */
const padded = (value) => String(value).padStart(2, "0");

/**
 * RFC 3339 in the browser's zone, with a space instead of the T: 2026-03-01 15:05:00.250+01:00.
 * @param {string} time  RFC 3339, or the value of a datetime-local input, which is in the browser's zone
 */
export function zoned(time) {
  const date = new Date(time);
  const east = -date.getTimezoneOffset();
  const local = new Date(date.getTime() + east * 60_000).toISOString().replace("T", " ");
  const offset = `${east < 0 ? "-" : "+"}${padded(Math.floor(Math.abs(east) / 60))}:${padded(Math.abs(east) % 60)}`;
  return local.replace(/(\.000)?Z$/, east === 0 ? "Z" : offset);
}

/** index 8811 (2026-03-01 15:05:00+01:00) @param {Point} point */
export const pointText = ({ index, time }) => `index ${index} (${zoned(time)})`;
