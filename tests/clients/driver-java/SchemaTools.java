import static org.jooq.impl.DSL.field;
import static org.jooq.impl.DSL.table;

import java.math.BigDecimal;
import java.sql.Connection;
import java.time.LocalDateTime;
import javax.sql.DataSource;
import liquibase.Liquibase;
import liquibase.Scope;
import liquibase.database.jvm.JdbcConnection;
import liquibase.resource.ClassLoaderResourceAccessor;
import liquibase.ui.LoggerUIService;
import org.jooq.DSLContext;
import org.jooq.SQLDialect;
import org.jooq.Table;
import org.jooq.impl.DSL;

/** The part of {@link Flows} for Liquibase and jOOQ, which depend on the driver's metadata. */
final class SchemaTools {
    static void run(DataSource pool) throws Exception {
        System.setProperty("liquibase.analytics.enabled", "false");
        Scope.child(Scope.Attr.ui, new LoggerUIService(), () -> {
            try (Connection connection = pool.getConnection()) {
                Liquibase liquibase = new Liquibase("changelog.yaml", new ClassLoaderResourceAccessor(),
                        new JdbcConnection(connection));
                liquibase.update("");
                liquibase.rollback(1, "");
                Flows.print("SELECT id, md5sum, exectype FROM databasechangelog ORDER BY orderexecuted");
                Flows.print("SELECT sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY name");
                queries(DSL.using(connection, SQLDialect.SQLITE));
                liquibase.rollback(1, ""); // its SQLite dialect cannot drop a foreign key
                liquibase.dropAll();
                Flows.print("SELECT name FROM sqlite_schema ORDER BY name");
            }
        });
    }

    private static void queries(DSLContext jooq) {
        jooq.transaction(outer -> outer.dsl().transaction(inner -> System.out.println(inner.dsl()
                .insertInto(table("team"), field("name"), field("budget"), field("founded"))
                .values("blue", new BigDecimal("2.25"), LocalDateTime.parse("2026-01-02T03:04:05"))
                .returningResult(field("id", Long.class)).fetchSingle().value1())));
        System.out.print(jooq.fetch("SELECT * FROM team ORDER BY id DESC").formatCSV());
        System.out.print(jooq.fetch("SELECT count(*), sum(budget), NULL FROM team").formatCSV());
        Table<?> tag = jooq.meta().getTables("tag").get(0);
        System.out.println(tag.getPrimaryKey().getName());
        tag.fieldStream().forEach(column -> System.out.println(column + " " + column.getDataType()));
    }
}
