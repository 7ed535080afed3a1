import { randomBytes } from "node:crypto";

const ID_DIGITS = 32;
const IDS_PER_CALL = 128; // of the generator, which takes as long for one

let digits = "";
let used = 0;

/** For an idempotency key or a transaction. */
export function randomId(): string {
  if (used === digits.length) [digits, used] = [randomBytes((IDS_PER_CALL * ID_DIGITS) / 2).toString("hex"), 0];
  used += ID_DIGITS;
  return digits.slice(used - ID_DIGITS, used);
}
