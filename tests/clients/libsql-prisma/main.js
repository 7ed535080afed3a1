// Prisma with its adapter for libSQL: relations written at once, both kinds of transactions, raw SQL, errors.
'use strict'
const assert = require('assert')
const { PrismaClient } = require('@prisma/client')
const { PrismaLibSql } = require('@prisma/adapter-libsql')
const { TEXT, fails, run, overBothTransports } = require('./flows')

const { RQ_AUTH } = process.env

// As in docs/develop/libsql.md. The adapter classifies errors by a numeric code that @libsql/client sets for local files only,
// so no server can cause P2002 without this.
const { ResponseError } = require('@libsql/hrana-client')
const CODES = { UNIQUE: 2067, 'NOT NULL': 1299, 'FOREIGN KEY': 787 }
Object.defineProperty(ResponseError.prototype, 'rawCode', {
  get () { return CODES[/^SQLite error: (.*?) constraint failed/.exec(this.message)?.[1]] }
})

const open = (url, authToken) =>
  new PrismaClient({ adapter: new PrismaLibSql({ url, authToken }) })

// What `prisma migrate diff` writes for schema.prisma.
const TABLES = [
  'DROP TABLE IF EXISTS "Post"', 'DROP TABLE IF EXISTS "User"',
  `CREATE TABLE "User" ("id" INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT, "name" TEXT NOT NULL, "born" DATETIME,
    "face" BLOB)`,
  `CREATE TABLE "Post" ("id" INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT, "title" TEXT NOT NULL, "userId" INTEGER NOT
    NULL, CONSTRAINT "Post_userId_fkey" FOREIGN KEY ("userId") REFERENCES "User" ("id") ON DELETE RESTRICT ON UPDATE
    CASCADE)`,
  'CREATE UNIQUE INDEX "User_name_key" ON "User"("name")'
]

async function withTables (url, flow) {
  const db = open(url)
  try {
    for (const sql of TABLES) await db.$executeRawUnsafe(sql)
    await flow(db)
  } finally {
    await db.$disconnect()
  }
}

const flows = {
  queries: url => withTables(url, async db => {
    const born = new Date('2001-02-03T04:05:06.789Z')
    const face = Uint8Array.from([0, 127, 255])
    const made = await db.user.create({
      data: { name: TEXT, born, face, posts: { create: [{ title: 'one' }, { title: 'two' }] } }, include: { posts: true } })
    assert.deepStrictEqual([made.name, made.born, new Uint8Array(made.face)], [TEXT, born, face])
    assert.deepStrictEqual(made.posts.map(post => post.title), ['one', 'two'])
    await fails(db.user.create({ data: { name: TEXT } }), 'name', 'P2002')
    const found = await db.post.findMany({ where: { user: { name: { contains: '漢' } } }, orderBy: { id: 'desc' }, take: 1 })
    assert.deepStrictEqual(found, [{ id: 2, title: 'two', userId: 1 }])
    assert.deepStrictEqual(await db.$queryRaw`SELECT count(*) AS n FROM Post WHERE userId = ${1}`, [{ n: 2 }])
  }),

  transactions: url => withTables(url, async db => {
    await db.$transaction([db.user.create({ data: { name: 'a' } }), db.user.create({ data: { name: 'b' } })])
    const other = open(url)  // one of Prisma's does one transaction at a time, and nothing beside it
    await db.$transaction(async tx => {
      const count = await tx.user.count()
      await tx.user.create({ data: { name: 'user ' + count } })
      assert.deepStrictEqual([await tx.user.count(), await other.user.count()], [3, 2])
    })
    await other.$disconnect()
    await fails(db.$transaction(async tx => {
      await tx.user.deleteMany()
      throw new Error('changed my mind')
    }), 'changed my mind')
    await fails(db.$transaction([db.user.deleteMany(), db.user.create({ data: { id: 1, name: 'x' } }),
      db.user.create({ data: { id: 1, name: 'y' } })]), '', 'P2002')
    assert.deepStrictEqual((await db.user.findMany()).map(user => user.name), ['a', 'b', 'user 2'])
  })
}

const once = {
  async auth () {
    const db = open('http://' + RQ_AUTH, Buffer.from('app:pw-app').toString('base64'))
    assert.deepStrictEqual(await db.$queryRaw`SELECT 5 AS five`, [{ five: 5 }])
    await db.$disconnect()
  }
}

run(overBothTransports(flows), once)
