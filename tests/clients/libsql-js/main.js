// @libsql/client and Drizzle on top of it: batches, interactive transactions, scripts, migrations.
'use strict'
const assert = require('assert')
const fs = require('fs')
const os = require('os')
const path = require('path')
const { createClient } = require('@libsql/client')
const { drizzle } = require('drizzle-orm/libsql')
const { migrate } = require('drizzle-orm/libsql/migrator')
const { sqliteTable, integer, text } = require('drizzle-orm/sqlite-core')
const { eq } = require('drizzle-orm')

const { TEXT, checkInsertIds, fails, run, overBothTransports } = require('./flows')
const transact = require('./retry') // these two are extracted from the manual
const transactWithDrizzle = require('./retry_drizzle')

const { RQ_FOLLOWER, RQ_LEADER, RQ_AUTH } = process.env

const open = (url, options) => createClient({ url, ...options })
const values = result => result.rows.map(row => Array.from(row))

// Workers increment one counter through `retry`. Their first attempts all write before any commits, which the write
// lock would not allow, so all but one of those must conflict.
async function checkRetries (client, retry, read, write) {
  const WORKERS = 4; const ROUNDS = 10
  await client.batch(['DROP TABLE IF EXISTS contended', 'CREATE TABLE contended(id INTEGER PRIMARY KEY, n INTEGER)',
    'INSERT INTO contended VALUES(1, 0)'], 'write')
  let attempts = 0; let written = 0; let release
  const allHaveWritten = new Promise(resolve => { release = resolve })
  await Promise.all(Array.from({ length: WORKERS }, async () => {
    for (let i = 0; i < ROUNDS; ++i) {
      await retry(async tx => {
        ++attempts
        await write(tx, await read(tx) + 1)
        if (++written === WORKERS) release()
        await allHaveWritten
      })
    }
  }))
  await fails(retry(async tx => { await write(tx, 0); throw new Error('not a conflict') }), 'not a conflict')
  assert.strictEqual(await retry(read), WORKERS * ROUNDS)
  assert(attempts >= WORKERS * ROUNDS + WORKERS - 1, `${attempts} attempts`)
}

const concurrentFlows = {
  async concurrentTransactions (url) {
    const client = open(url)
    await checkRetries(client, work => transact(client, work),
      async tx => (await tx.execute('SELECT n FROM contended')).rows[0].n,
      (tx, n) => tx.execute({ sql: 'UPDATE contended SET n=?', args: [n] }))
    const inserted = await transact(client, tx => tx.execute('INSERT INTO contended(n) VALUES(0)'))
    assert.strictEqual(inserted.lastInsertRowid, 2n)
  },

  async concurrentTransactionsWithDrizzle (url) {
    const client = open(url)
    const db = drizzle(client)
    const contended = sqliteTable('contended', { id: integer('id').primaryKey(), n: integer('n') })
    await checkRetries(client, work => transactWithDrizzle(db, work),
      async tx => (await tx.select().from(contended))[0].n, (tx, n) => tx.update(contended).set({ n }))
    // RETURNING falls back to locking, so the INSERT reports the conflict instead of the COMMIT.
    let attempts = 0
    const inserted = await transactWithDrizzle(db, async tx => {
      const [{ n }] = await tx.select().from(contended)
      if (++attempts === 1) await client.execute('UPDATE contended SET n=-1')
      return tx.insert(contended).values({ n }).returning()
    })
    assert.deepStrictEqual([attempts, inserted], [2, [{ id: 2, n: -1 }]])
    await checkInsertIds(n => transactWithDrizzle(db, async tx => (await tx.insert(contended).values({ n })).lastInsertRowid),
      async id => (await db.select().from(contended).where(eq(contended.id, id)))[0].n)
  }
}

const flows = {
  async executeAndTypes (url) {
    const client = open(url, { intMode: 'bigint' })
    await client.execute('DROP TABLE IF EXISTS kinds')
    await client.execute('CREATE TABLE kinds(i INTEGER, f REAL, t TEXT, b BLOB, n INTEGER)')
    const blob = Uint8Array.from({ length: 256 }, (_, i) => i)
    const done = await client.execute({
      sql: 'INSERT INTO kinds VALUES(:i, @f, $t, :b, :n)', args: { i: 2n ** 63n - 1n, f: 0.1, t: TEXT, b: blob, n: null } })
    assert.strictEqual(done.rowsAffected, 1)
    assert.strictEqual(done.lastInsertRowid, 1n)
    const result = await client.execute({ sql: 'SELECT *, 1 AS one FROM kinds LIMIT ?', args: [1] })
    assert.deepStrictEqual(result.columns, ['i', 'f', 't', 'b', 'n', 'one'])
    assert.deepStrictEqual(result.columnTypes, ['INTEGER', 'REAL', 'TEXT', 'BLOB', 'INTEGER', ''])
    const [row] = values(result)
    assert.deepStrictEqual([row[0], row[1], row[2], row[4], row[5]], [2n ** 63n - 1n, 0.1, TEXT, null, 1n])
    assert.deepStrictEqual(new Uint8Array(row[3]), blob)
  },

  async largeResult (url) { // spilled to disk, and sent in chunks or fragments
    if (process.env.RQ_RECORDS) return // too large for a recording
    const sql = 'WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000) SELECT i, hex(zeroblob(1000)) FROM n'
    const client = open(url)
    for (const { rows } of [await client.execute(sql), ...await client.batch([sql, sql], 'read')]) {
      assert.strictEqual(rows.length, 10000)
      assert(rows.every((row, i) => row[0] === i + 1 && row[1].length === 2000))
    }
  },

  async batch (url) {
    const client = open(url)
    const results = await client.batch(['DROP TABLE IF EXISTS b', 'CREATE TABLE b(id INTEGER PRIMARY KEY, v)',
      { sql: 'INSERT INTO b(v) VALUES(?)', args: ['x'] }, { sql: 'INSERT INTO b(v) VALUES(?)', args: ['y'] },
      'SELECT v FROM b ORDER BY id'], 'write')
    assert.deepStrictEqual(values(results[4]), [['x'], ['y']])
    assert.strictEqual(results[3].lastInsertRowid, 2n)
    await fails(client.batch(['INSERT INTO b VALUES(3,0)', 'INSERT INTO b VALUES(1,0)', 'INSERT INTO b VALUES(4,0)'],
      'write'), 'UNIQUE constraint failed: b.id')
    assert.deepStrictEqual(values((await client.batch(['SELECT count(*) FROM b'], 'read'))[0]), [[2]])
    await fails(client.batch(['DELETE FROM b'], 'read'), '')
    assert.deepStrictEqual(values(await client.execute('SELECT count(*) FROM b')), [[2]])
  },

  async transaction (url) {
    const client = open(url)
    await client.batch(['DROP TABLE IF EXISTS accounts', 'CREATE TABLE accounts(id INTEGER PRIMARY KEY, money INTEGER)',
      'INSERT INTO accounts VALUES(1, 10), (2, 0)'], 'write')
    for (const mode of ['write', 'deferred']) {
      const tx = await client.transaction(mode)
      const money = (await tx.execute('SELECT money FROM accounts WHERE id=1')).rows[0].money
      await tx.execute({ sql: 'UPDATE accounts SET money=? WHERE id=1', args: [money - 1] })
      await tx.batch(['UPDATE accounts SET money=money+1 WHERE id=2', 'SELECT 1'])
      // Nobody else sees it yet.
      assert.strictEqual((await client.execute('SELECT money FROM accounts WHERE id=1')).rows[0].money, money)
      assert.strictEqual((await tx.execute('SELECT sum(money) AS s FROM accounts')).rows[0].s, 10)
      await tx.commit()
      assert(tx.closed)
    }
    const undone = await client.transaction('write')
    await undone.execute('DELETE FROM accounts')
    await undone.rollback()
    const left = await client.transaction('write')
    await left.execute('DELETE FROM accounts')
    left.close()
    assert.deepStrictEqual(values(await client.execute('SELECT money FROM accounts ORDER BY id')), [[8], [2]])
  },

  async readTransaction (url) {
    const client = open(url)
    await client.batch(['DROP TABLE IF EXISTS snap', 'CREATE TABLE snap(v)'], 'write')
    const tx = await client.transaction('read')
    assert.strictEqual((await tx.execute('SELECT count(*) AS n FROM snap')).rows[0].n, 0)
    await client.execute('INSERT INTO snap VALUES(1)')
    assert.strictEqual((await tx.execute('SELECT count(*) AS n FROM snap')).rows[0].n, 0)
    await fails(tx.execute('INSERT INTO snap VALUES(2)'), '', 'SQLITE_READONLY')
    await tx.commit()
    assert.strictEqual((await client.execute('SELECT count(*) AS n FROM snap')).rows[0].n, 1)
  },

  // Each reads, decides, writes: none may be lost.
  async counters (url) {
    const client = open(url)
    await client.batch(['DROP TABLE IF EXISTS counter', 'CREATE TABLE counter(n INTEGER)', 'INSERT INTO counter VALUES(0)'],
      'write')
    await Promise.all(Array.from({ length: 8 }, async () => {
      for (let i = 0; i < 5; ++i) {
        const tx = await client.transaction('write')
        const n = (await tx.execute('SELECT n FROM counter')).rows[0].n
        await tx.execute({ sql: 'UPDATE counter SET n=?', args: [n + 1] })
        await tx.commit()
      }
    }))
    assert.strictEqual((await client.execute('SELECT n FROM counter')).rows[0].n, 40)
  },

  async scripts (url) {
    const client = open(url)
    await client.executeMultiple(`DROP TABLE IF EXISTS script; CREATE TABLE script(v); -- a comment
      BEGIN; INSERT INTO script VALUES(1); INSERT INTO script VALUES(2); COMMIT;`)
    await fails(client.executeMultiple('INSERT INTO script VALUES(3); INSERT INTO nowhere VALUES(1); DELETE FROM script'),
      'no such table: nowhere')
    assert.strictEqual((await client.execute('SELECT count(*) AS n FROM script')).rows[0].n, 3)
  },

  async errors (url) {
    const client = open(url)
    await client.batch(['DROP TABLE IF EXISTS e', 'CREATE TABLE e(v UNIQUE)', 'INSERT INTO e VALUES(1)'], 'write')
    await fails(client.execute('INSERT INTO e VALUES(1)'), 'SQLITE_CONSTRAINT: SQLite error: UNIQUE constraint failed: e.v',
      'SQLITE_CONSTRAINT')
    await fails(client.execute('SELECT * FROM nowhere'), 'no such table: nowhere')
    await fails(client.execute('SELEKT 1'), 'syntax error', 'SQL_PARSE_ERROR')
    await fails(client.execute({ sql: 'SELECT ?, ?', args: [1] }), 'no value for parameter 2', 'ARGS_INVALID')
    const tx = await client.transaction('write')
    await fails(tx.execute('INSERT INTO e VALUES(1)'), 'UNIQUE constraint failed')
    await tx.execute('INSERT INTO e VALUES(2)')
    await tx.commit()
    assert.strictEqual((await client.execute('SELECT count(*) AS n FROM e')).rows[0].n, 2)
  },

  async drizzleQueriesAndMigrations (url) {
    const client = open(url)
    await client.batch(['DROP TABLE IF EXISTS users', 'DROP TABLE IF EXISTS __drizzle_migrations'], 'write')
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'drizzle-'))
    fs.mkdirSync(path.join(folder, 'meta'))
    const entry = (idx, tag) => ({ idx, version: '6', when: 1700000000000 + idx, tag, breakpoints: true })
    const journal = entries =>
      fs.writeFileSync(path.join(folder, 'meta/_journal.json'), JSON.stringify({ version: '7', dialect: 'sqlite', entries }))
    fs.writeFileSync(path.join(folder, '0000_one.sql'), 'CREATE TABLE `users` (`id` integer PRIMARY KEY NOT NULL, `name` ' +
      'text NOT NULL);\n--> statement-breakpoint\nCREATE UNIQUE INDEX `names` ON `users` (`name`);')
    fs.writeFileSync(path.join(folder, '0001_two.sql'), 'ALTER TABLE `users` ADD `age` integer;')
    const db = drizzle(client)
    journal([entry(0, '0000_one')])
    await migrate(db, { migrationsFolder: folder })
    journal([entry(0, '0000_one'), entry(1, '0001_two')])
    await migrate(db, { migrationsFolder: folder })
    await migrate(db, { migrationsFolder: folder })
    fs.rmSync(folder, { recursive: true })
    const users = sqliteTable('users', { id: integer('id').primaryKey(), name: text('name').notNull(), age: integer('age') })
    assert.deepStrictEqual(await db.insert(users).values({ name: TEXT, age: 5 }).returning(), [{ id: 1, name: TEXT, age: 5 }])
    await db.transaction(async tx => {
      const [user] = await tx.select().from(users).where(eq(users.id, 1))
      await tx.update(users).set({ age: user.age + 1 }).where(eq(users.id, 1))
      await tx.transaction(async inner => {
        await inner.insert(users).values({ name: 'b' })
        inner.rollback()
      }).catch(() => {})
      await tx.insert(users).values({ name: 'c' })
    })
    await assert.rejects(db.transaction(async tx => {
      await tx.delete(users)
      throw new Error('no')
    }), /no/)
    assert.deepStrictEqual((await db.select().from(users)).map(u => [u.name, u.age]), [[TEXT, 6], ['c', null]])
  }
}

const once = {
  async auth () {
    const token = user => ({ authToken: Buffer.from(user).toString('base64') })
    const app = open('http://' + RQ_AUTH, token('app:pw-app'))
    await app.batch(['DROP TABLE IF EXISTS js', 'CREATE TABLE js(v)'], 'write')
    const reader = open('http://' + RQ_AUTH, token('reader:pw-reader'))
    assert.strictEqual((await reader.execute('SELECT count(*) AS n FROM js')).rows[0].n, 0)
    await fails(reader.execute('INSERT INTO js VALUES(1)'), '', 'SQLITE_READONLY')
    await fails(open('http://' + RQ_AUTH, token('app:wrong')).execute('SELECT 1'), 'unauthorized')
    await fails(open('http://' + RQ_AUTH).execute('SELECT 1'), 'unauthorized')
  },

  async authOverWebSocket () {
    const as = user => open('ws://' + RQ_AUTH, { authToken: Buffer.from(user).toString('base64') })
    await as('app:pw-app').execute('INSERT INTO js VALUES(1)')
    await fails(as('reader:pw-reader').execute('INSERT INTO js VALUES(1)'), '', 'SQLITE_READONLY')
    await fails(as('app:wrong').execute('SELECT 1'), 'unauthorized', 'UNAUTHORIZED')
  },

  // @libsql/client asks for version 2 at most, which has no cursors.
  async cursorsOverWebSocket () {
    const client = require('@libsql/hrana-client').openWs('ws://' + RQ_FOLLOWER, undefined, 3)
    assert.strictEqual(await client.getVersion(), 3)
    const stream = client.openStream()
    const batch = stream.batch(true)
    const counted = batch.step().query('WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20000) SELECT i FROM n')
    await batch.execute()
    assert.deepStrictEqual((await counted).rows.map(row => row.i), Array.from({ length: 20000 }, (_, i) => i + 1))
    assert.strictEqual(await stream.getAutocommit(), true)
    client.close()
  },

  async leaderAndFollowerShareATransactionsData () {
    const tx = await open('http://' + RQ_FOLLOWER).transaction('write')
    await tx.batch(['DROP TABLE IF EXISTS both', 'CREATE TABLE both(v)', 'INSERT INTO both VALUES(1)'])
    await tx.commit()
    assert.strictEqual((await open('http://' + RQ_LEADER).execute('SELECT v FROM both')).rows[0].v, 1)
  }
}

if (process.env.RQ_RECORDS) delete flows.counters  // what runs at the same time can't be played one after the other
else Object.assign(flows, concurrentFlows)
run(overBothTransports(flows), once)
