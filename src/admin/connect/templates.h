// The text of each stack, in the order of Stack. Each begins with a comment, and has values in angle brackets.
//
// A pool has 20 connections, so six processes fit into a database's 128 open transactions (-tx-max-open). It keeps them
// all, because a new one costs a TLS handshake. Waiting for one may take longer than a failover (30 s).
#pragma once

#include <array>
#include <string_view>

namespace rq::connect {

inline constexpr auto kTemplates = std::to_array<std::string_view>({
    R"(# settings.py. Install the driver: docs/develop/python.md#install
DATABASES = {
    "default": {
        "ENGINE": "rqlitepp.django",
        "HOST": <HOST>,
        "NAME": <NAME>,
        "USER": <USER>,
        "PASSWORD": <PASSWORD>,
        "OPTIONS": {<OPTIONS>},
        "CONN_MAX_AGE": None,  # keeps connections; under ASGI, Django needs 0
    }
}
)",
    R"(# database.py. Install the driver: docs/develop/python.md#install
from sqlalchemy import create_engine

DATABASE_URL = "<ENGINE_URL>"
engine = create_engine(DATABASE_URL, pool_size=20, max_overflow=0, pool_timeout=60)
)",
    R"(# database.py. Install the driver: docs/develop/python.md#install
import rqlitepp

db = rqlitepp.connect("<URL>")  # keep one for each thread
)",
    R"(// db.ts. Install the driver: npm install ./rqlitepp.tgz @prisma/adapter-libsql@7
import { PrismaClient } from "@prisma/client";
import { PrismaRqlite } from "rqlitepp/prisma";

export const db = new PrismaClient({
  adapter: new PrismaRqlite({ url: "<URL>" }),
  transactionOptions: { maxWait: 60_000, timeout: 60_000 },
});
)",
    R"(// db.ts. Install the driver: npm install @libsql/client@file:rqlitepp.tgz drizzle-orm drizzle-kit
import { createClient } from "@libsql/client";
import { drizzle } from "drizzle-orm/libsql";

export const db = drizzle(createClient({ url: "<URL>" }));
// Put this in drizzle.config.ts:
// export default { dialect: "turso", schema: "./schema.ts", dbCredentials: { url: "<KIT_URL>" } };
)",
    R"(// db.ts. Install the driver: npm install ./rqlitepp.tgz kysely @libsql/kysely-libsql
import { LibsqlDialect } from "@libsql/kysely-libsql";
import { Kysely, SqliteAdapter } from "kysely";
import { createClient } from "rqlitepp";

class Adapter extends SqliteAdapter {
  get supportsMultipleConnections() { return true; } // otherwise a transaction blocks all other queries
}
const dialect = new LibsqlDialect({ client: createClient({ url: "<URL>" }) });
dialect.createAdapter = () => new Adapter();
export const db = new Kysely({ dialect });
)",
    R"(// knexfile.mjs. Install the driver: npm install ./rqlitepp.tgz knex
import SQLite from "knex/lib/dialects/sqlite3/index.js";
import { createClient } from "rqlitepp";

const client = createClient({ url: "<URL>" });
class Rqlite extends SQLite {
  _driver() {}
  acquireRawConnection() { return client.connect(); }
  async destroyRawConnection(connection) { connection.close(); }
  async _query(connection, query) {
    const sql = query.sql === "BEGIN;" ? "BEGIN IMMEDIATE" : query.sql;
    const args = query.bindings?.map((value) => (Number.isSafeInteger(value) ? BigInt(value) : value));
    const result = await connection.execute(sql, args).catch(async (error) => {
      if (sql === "COMMIT;") await connection.execute("ROLLBACK").catch(() => {}); // Knex would leave it open
      throw error;
    });
    const context = { changes: result.rowsAffected, get lastID() { return Number(result.lastInsertRowid ?? 0); } };
    return Object.assign(query, { response: result.rows, context });
  }
}
const files = { loadExtensions: [".js", ".cjs", ".mjs", ".ts"] }; // Knex would skip the .mjs files that it creates
export default {
  client: Rqlite, connection: { filename: "" }, useNullAsDefault: true,
  pool: { min: 0, max: 20 }, migrations: files, seeds: files,
};
)",
    R"(// db.ts. Install the driver: npm install ./rqlitepp.tgz
import { createClient } from "rqlitepp";

export const client = createClient({ url: "<URL>" });
)",
    R"(// database.go. Build with CGO_ENABLED=0. Install the driver: docs/develop/go.md#gorm
package main

import (
	"database/sql"

	"gorm.io/gorm"
	"rqlitepp/rqlitegorm"
)

func openDatabase() (*gorm.DB, error) {
	pool, err := sql.Open("rqlitepp", "<URL>")
	if err != nil {
		return nil, err
	}
	pool.SetMaxOpenConns(20)
	pool.SetMaxIdleConns(20)
	return gorm.Open(rqlitegorm.New(pool), &gorm.Config{})
}
)",
    R"(// database.go. Install the driver: docs/develop/go.md#install
package main

import (
	"database/sql"

	_ "rqlitepp"
)

func openDatabase() (*sql.DB, error) {
	pool, err := sql.Open("rqlitepp", "<URL>")
	if err == nil {
		pool.SetMaxOpenConns(20)
		pool.SetMaxIdleConns(20)
	}
	return pool, err
}
)",
    R"(# application.properties. Depend on rqlitepp:rqlitepp-spring-boot-starter:7.0.0 (docs/develop/java.md).
spring.datasource.url=jdbc:<URL>
spring.datasource.hikari.maximum-pool-size=20
spring.datasource.hikari.connection-timeout=60000
)",
    R"(// Database.java. Depend on rqlitepp:rqlitepp-jdbc:7.0.0 (docs/develop/java.md#install) and com.zaxxer:HikariCP.
public class Database {
    public static javax.sql.DataSource open() {
        var pool = new com.zaxxer.hikari.HikariDataSource();
        pool.setJdbcUrl("jdbc:<URL>");
        pool.setMaximumPoolSize(20);
        pool.setConnectionTimeout(60_000);
        return pool;
    }
}
)"});

}  // namespace rq::connect
