"""The projects of drivers_test.py. Each program inserts 1 and 2 into t(v) at DATABASE_URL, in one transaction."""

PYTHON = """
import os, rqlitepp

db = rqlitepp.connect(os.environ["DATABASE_URL"])
db.run_transaction(lambda db: [db.execute("INSERT INTO t VALUES(?)", [v]) for v in (1, 2)])
"""

JAVASCRIPT = """
import { createClient } from "rqlitepp";

await createClient({ url: process.env.DATABASE_URL }).runTransaction(async (tx) => {
  for (const v of [1, 2]) await tx.execute("INSERT INTO t VALUES(?)", [v]);
});
"""

KYSELY = """
import { LibsqlDialect } from "@libsql/kysely-libsql";
import { Kysely } from "kysely";

const db = new Kysely({ dialect: new LibsqlDialect({ url: process.env.DATABASE_URL }) });
await db.transaction().execute(async (tx) => {
  for (const v of [1, 2]) await tx.insertInto("t").values({ v }).execute();
});
"""

GO = """
package main

import ("context"; "database/sql"; "os"; "rqlitepp")

func main() {
    db, err := sql.Open("rqlitepp", os.Getenv("DATABASE_URL"))
    if err != nil { panic(err) }
    err = rqlitepp.RunTransaction(context.Background(), db, func(tx *sql.Tx) error {
        _, err := tx.Exec("INSERT INTO t VALUES(?), (?)", 1, 2)
        return err
    })
    if err != nil { panic(err) }
}
"""

GORM = """
package main

import ("os"; "gorm.io/gorm"; "rqlitepp/rqlitegorm")

func main() {
    db, err := gorm.Open(rqlitegorm.Open(os.Getenv("DATABASE_URL")), &gorm.Config{})
    if err != nil { panic(err) }
    err = db.Transaction(func(tx *gorm.DB) error { return tx.Exec("INSERT INTO t VALUES(?), (?)", 1, 2).Error })
    if err != nil { panic(err) }
}
"""

JAVA = """
public class App {
    public static void main(String[] arguments) throws Exception {
        try (var db = java.sql.DriverManager.getConnection("jdbc:" + System.getenv("DATABASE_URL"))) {
            rqlitepp.Transactions.run(db, tx -> tx.createStatement().executeUpdate("INSERT INTO t VALUES(1), (2)"));
        }
    }
}
"""

POM = """<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>test</groupId><artifactId>app</artifactId><version>1</version>
  <properties><maven.compiler.release>25</maven.compiler.release></properties>
  <dependencies>{}</dependencies>
</project>
"""

GRADLE = """
plugins { application }
application { mainClass = "App" }
"""
