// drizzle-kit's command line: a column's type, default and nullability change, by `generate` and `migrate` and by `push`.

const assert = require("assert");
const fs = require("fs");
const { execFileSync } = require("child_process");
const { createClient } = require("@libsql/client");
const { TEXT, fails, run } = require("./flows");

const schema = (age) => `
  const { sqliteTable, integer, text } = require('drizzle-orm/sqlite-core')
  exports.people = sqliteTable('people', { id: integer('id').primaryKey(), name: text('name').unique(), age: ${age} })`;

function kit(host, command) {
  const config = {
    dialect: "turso",
    schema: "./schema.js",
    out: "./migrations",
    dbCredentials: { url: "http://" + host },
  };
  fs.writeFileSync("drizzle.config.json", JSON.stringify(config));
  execFileSync(process.execPath, ["node_modules/drizzle-kit/bin.cjs", ...command.split(" ")], { encoding: "utf8" });
}

async function changeAColumn(host, ...commands) {
  const client = createClient({ url: "http://" + host });
  const apply = (age) => {
    fs.writeFileSync("schema.js", schema(age));
    for (const command of commands) kit(host, command);
  };
  await client.batch(["DROP TABLE IF EXISTS people", "DROP TABLE IF EXISTS __drizzle_migrations"], "write");
  fs.rmSync("migrations", { recursive: true, force: true });
  apply("text('age')");
  await client.execute({ sql: "INSERT INTO people(name, age) VALUES(?, '41')", args: [TEXT] });
  apply("text('age').notNull().default('unknown')");
  await client.execute("INSERT INTO people(name) VALUES('b')");
  const { rows } = await client.execute("SELECT name, age FROM people ORDER BY id");
  assert.deepStrictEqual(
    rows.map((row) => Array.from(row)),
    [
      [TEXT, "41"],
      ["b", "unknown"],
    ],
  );
  await fails(client.execute("INSERT INTO people(name, age) VALUES('c', NULL)"), "NOT NULL constraint failed");
  await fails(client.execute("INSERT INTO people(name) VALUES('b')"), "UNIQUE constraint failed");
  return { client, apply };
}

run({
  async generateAndMigrate(host) {
    const { client, apply } = await changeAColumn(host, "generate", "migrate");
    apply("integer('age').notNull().default(0)");
    const scripts = fs
      .readdirSync("migrations")
      .filter((name) => name.endsWith(".sql"))
      .sort();
    assert.match(fs.readFileSync("migrations/" + scripts[2], "utf8"), /ALTER COLUMN "age" TO "age" integer/);
    assert.deepStrictEqual((await client.execute("SELECT age FROM people")).columnTypes, ["INTEGER"]);
  },

  push: (host) => changeAColumn(host, "push --force"),
});
