// Seeded choices for the fuzz tests.

let seed = (Number(process.env.RQ_COMMIT_SEED) % 2147483646) + 1;

export function below(limit) {
  seed = (seed * 48271) % 2147483647;
  return seed % limit;
}

export const pick = (choices) => choices[below(choices.length)];
export const some = (make) => Array.from({ length: below(6) }, make);

/** Replaces, inserts or removes one character. */
export function mutate(text, characters) {
  const at = below(text.length);
  return text.slice(0, at) + pick(["", pick(characters)]) + text.slice(at + below(2));
}
