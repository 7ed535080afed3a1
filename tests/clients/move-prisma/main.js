// A Prisma application for move_test.py.

const { PrismaPg } = require("@prisma/adapter-pg");
const { PrismaLibSql } = require("@prisma/adapter-libsql");

const [server, address, ...steps] = process.argv.slice(2);
const { PrismaClient } = require(server === "postgresql" ? "./postgresql" : "./sqlite");
const adapter =
  server === "postgresql"
    ? new PrismaPg({ connectionString: `postgres://postgres@${address}/postgres` })
    : new PrismaLibSql({ url: `http://${address}`, intMode: "bigint" });
const db = new PrismaClient({ adapter });

const TABLES = {
  postgresql: [
    `CREATE TYPE "State" AS ENUM ('OPEN', 'DONE')`,
    `CREATE TABLE "Order" (id BIGSERIAL PRIMARY KEY, token UUID UNIQUE, at TIMESTAMP(3), day DATE, opens TIME(3),
      total DECIMAL(65,30), views BIGINT, paid BOOLEAN, photo BYTEA, details JSONB, state "State")`,
  ],
  rqlite: [
    `CREATE TABLE "Order" (id INTEGER PRIMARY KEY AUTOINCREMENT, token TEXT UNIQUE, at DATETIME, day DATETIME,
      opens DATETIME, total DECIMAL, views BIGINT, paid BOOLEAN, photo BLOB, details JSONB, state TEXT)`,
  ],
};

const sample = (i) => ({
  token: `a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a1${i}`,
  at: new Date(Date.UTC(2024, 4, 1, 10, 20, 30, 250 * i)),
  day: new Date(Date.UTC(2024, 1, 28 + i)),
  opens: new Date(20_600_500 * i),
  total: ["5.00", "19.99", "0.1", "7"][i],
  views: 2n ** 62n + BigInt(i),
  paid: i % 2 === 0,
  photo: Uint8Array.of(0, 255, i),
  details: { a: "é 😀, :", bb: [i, 2.5, null] },
  state: i ? "OPEN" : "DONE",
});

async function create() {
  for (const sql of TABLES[server]) await db.$executeRawUnsafe(sql);
}

async function fill() {
  await db.order.createMany({ data: [0, 1, 2, 3].map(sample) });
  await db.order.delete({ where: { id: 4 } });
}

async function use() {
  await db.order.create({ data: sample(3) });
  await db.order.upsert({ where: { token: sample(0).token }, create: sample(0), update: { paid: false } });
  console.dir(await db.order.findMany({ orderBy: { at: "asc" } }), { depth: 4 });
  for (const [name, value] of [0, 1, 2].map(sample).flatMap(Object.entries)) {
    for (const operator of value instanceof Date ? ["equals", "gte", "lt"] : ["equals"]) {
      console.log(name, operator, await db.order.count({ where: { [name]: { [operator]: value } } }));
    }
  }
}

async function main() {
  for (const step of steps) await { create, fill, use }[step]();
  await db.$disconnect();
}

main();
