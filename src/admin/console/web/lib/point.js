// Points in time of the archive (GET /db/history) as text. Every time that is shown or sent names its zone.
import { zoned } from "./format.js";

/** @typedef {{index: number, time: string}} Point */

export { zoned };

/** index 8811 (2026-03-01 15:05:00+01:00) @param {Point} point */
export const pointText = ({ index, time }) => `index ${index} (${zoned(time)})`;
