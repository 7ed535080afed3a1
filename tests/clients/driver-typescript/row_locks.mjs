// Checks a framework's FOR UPDATE on the table account(id, balance).

import assert from "node:assert/strict";

/** Resolves to the work's result and the function that commits. */
function leaveOpen(transaction, work) {
  return new Promise((opened, failed) => {
    const ended = transaction(async (tx) => {
      const result = await work(tx);
      await new Promise((end) => opened([result, () => Promise.all([end(), ended])]));
    });
    ended.catch(failed);
  });
}

/** The rows 2 and 3 must have the balance 0. claim() locks the first free one of them, and returns a list. */
export async function checkRowLocks({ transaction, lock, claim, store }) {
  const deposit = (id) => async (tx) => {
    const { balance } = await lock(tx, id);
    await store(tx, id, balance + 1);
    return balance + 1;
  };
  const claimed = async (tx) => (await claim(tx)).map(({ id }) => id);

  const [first, commitFirst] = await leaveOpen(transaction, claimed);
  const [second, commitSecond] = await leaveOpen(transaction, claimed);
  assert.deepEqual([first, second, await transaction(claimed)], [[2], [3], []]);
  await Promise.all([commitFirst(), commitSecond()]);

  // With one write lock, the second transaction would wait until the first is rolled back.
  const [, commit] = await leaveOpen(transaction, deposit(2));
  assert.equal(await transaction(deposit(3)), 1);
  await commit();

  const balances = await Promise.all(Array.from({ length: 30 }, () => transaction(deposit(2))));
  assert.deepEqual(new Set(balances), new Set(balances.map((_, i) => i + 2)));
}
