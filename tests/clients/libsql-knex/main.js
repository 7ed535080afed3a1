// Knex with the libSQL dialect: migrations that rebuild a table, queries, nested transactions.

const assert = require("assert");
const Knex = require("knex");
const Libsql = require("@libsql/knex-libsql");
const { TEXT, checkInsertIds, fails, run, overBothTransports } = require("./flows");

const MIGRATIONS = {
  "1_tables": {
    async up(knex) {
      await knex.schema.createTable("owners", (table) => {
        table.increments();
        table.string("name").notNullable().unique();
        table.string("age");
      });
      await knex.schema.createTable("pets", (table) => {
        table.increments();
        table.integer("owner").references("owners.id").onDelete("CASCADE");
      });
    },
    async down(knex) {
      await knex.schema.dropTable("pets").dropTable("owners");
    },
  },
  "2_age_is_a_number": {
    up: (knex) => knex.schema.alterTable("owners", (table) => table.integer("age").alter()),
    down: (knex) => knex.schema.alterTable("owners", (table) => table.string("age").alter()),
  },
};

const migrationSource = {
  getMigrations: async () => Object.keys(MIGRATIONS),
  getMigrationName: (name) => name,
  getMigration: async (name) => MIGRATIONS[name],
};

async function withTables(url, flow) {
  const knex = Knex({
    client: Libsql,
    connection: { filename: url },
    useNullAsDefault: true,
    migrations: { migrationSource },
  });
  try {
    await knex.migrate.rollback({}, true);
    await knex.migrate.up();
    await flow(knex);
  } finally {
    await knex.destroy();
  }
}

const flows = {
  migrations: (url) =>
    withTables(url, async (knex) => {
      assert.deepStrictEqual(await knex("owners").insert({ name: TEXT, age: "41" }), [1]);
      await knex("pets").insert({ owner: 1 });
      await knex.migrate.latest();
      assert.strictEqual(await knex.migrate.currentVersion(), "2");
      assert.strictEqual((await knex("owners").columnInfo("age")).type, "integer");
      assert.deepStrictEqual(
        (await knex("owners")).map((row) => [row.name, row.age]),
        [[TEXT, 41]],
      );
      assert.deepStrictEqual(await knex("pets").pluck("owner"), [1]);
      await fails(knex("owners").insert({ name: TEXT }), "UNIQUE constraint failed: owners.name");
    }),

  insertIds: (url) =>
    withTables(url, (knex) =>
      checkInsertIds(
        (age) =>
          knex.transaction(async (tx) => {
            await tx.raw("PRAGMA concurrent");
            return (await tx("owners").insert({ name: "owner " + age, age }))[0];
          }),
        async (id) => Number((await knex("owners").where({ id }).first()).age),
      ),
    ),

  transactions: (url) =>
    withTables(url, async (knex) => {
      await knex.transaction(async (outer) => {
        await outer("owners").insert({ name: "a" });
        await fails(
          outer.transaction(async (inner) => {
            await inner("owners").insert({ name: "b" });
            throw new Error("changed my mind");
          }),
          "changed my mind",
        );
        assert.strictEqual(await outer("owners").where({ name: "a" }).update({ age: "1" }), 1);
        assert.strictEqual(await outer("owners").where({ name: "b" }).update({ age: "2" }), 0);
      });
      await fails(
        knex.transaction(async (tx) => {
          await tx("owners").del();
          throw new Error("changed my mind");
        }),
        "changed my mind",
      );
      assert.deepStrictEqual(await knex("owners").pluck("name"), ["a"]);
    }),

  // The driver keeps its stream, so the setting lasts.
  foreignKeys: (url) =>
    withTables(url, async (knex) => {
      await knex.raw("PRAGMA foreign_keys = ON");
      await fails(knex("pets").insert({ owner: 7 }), "FOREIGN KEY constraint failed");
    }),
};

run(overBothTransports(flows));
