// Kysely with the dialect for libSQL: tables made, rows written and read, transactions.
'use strict'
const assert = require('assert')
const { Kysely, sql } = require('kysely')
const { LibsqlDialect } = require('@libsql/kysely-libsql')
const { TEXT, checkInsertIds, fails, run, overBothTransports } = require('./flows')

const { RQ_AUTH } = process.env

const open = (url, authToken) => new Kysely({ dialect: new LibsqlDialect({ url, authToken }) })

async function withPets (url, flow) {
  const db = open(url)
  try {
    await db.schema.dropTable('pet').ifExists().execute()
    await db.schema.createTable('pet').addColumn('id', 'integer', column => column.primaryKey())
      .addColumn('name', 'text', column => column.notNull().unique()).addColumn('age', 'integer').execute()
    await flow(db)
  } finally {
    await db.destroy()
  }
}

const flows = {
  queries: url => withPets(url, async db => {
    const made = await db.insertInto('pet').values([{ name: TEXT, age: 3 }, { name: 'b', age: null }])
      .returning(['id', 'name']).execute()
    assert.deepStrictEqual(made, [{ id: 1, name: TEXT }, { id: 2, name: 'b' }])
    const changed = await db.updateTable('pet').set({ age: 4 }).where('age', '=', 3).executeTakeFirst()
    assert.strictEqual(changed.numUpdatedRows, 1n)
    assert.deepStrictEqual(await db.selectFrom('pet').selectAll().where('name', '=', TEXT).executeTakeFirst(),
      { id: 1, name: TEXT, age: 4 })
    await fails(db.insertInto('pet').values({ name: 'b' }).execute(), 'UNIQUE constraint failed: pet.name')
    const tables = await db.introspection.getTables()
    assert.deepStrictEqual(tables.find(table => table.name === 'pet').columns.map(column => column.name),
      ['id', 'name', 'age'])
  }),

  insertIds: url => withPets(url, db => checkInsertIds(
    age => db.transaction().execute(async tx => {
      await sql`PRAGMA concurrent`.execute(tx)
      return (await tx.insertInto('pet').values({ name: 'pet ' + age, age }).executeTakeFirst()).insertId
    }),
    async id => (await db.selectFrom('pet').select('age').where('id', '=', id).executeTakeFirst()).age)),

  transactions: url => withPets(url, async db => {
    const count = async on => (await on.selectFrom('pet').select(on.fn.countAll().as('n')).executeTakeFirst()).n
    await db.transaction().execute(async tx => {
      await tx.insertInto('pet').values({ name: 'a' }).execute()
      assert.deepStrictEqual([await count(tx), await count(db)], [1, 0])
    })
    await fails(db.transaction().execute(async tx => {
      await tx.deleteFrom('pet').execute()
      throw new Error('changed my mind')
    }), 'changed my mind')
    assert.strictEqual(await count(db), 1)
  })
}

const once = {
  async auth () {
    const db = open('http://' + RQ_AUTH, Buffer.from('app:pw-app').toString('base64'))
    assert.deepStrictEqual((await sql`SELECT ${5} AS five`.execute(db)).rows, [{ five: 5 }])
    await db.destroy()
    await fails(sql`SELECT 1`.execute(open('http://' + RQ_AUTH)), 'unauthorized')
  }
}

run(overBothTransports(flows), once)
