import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.CascadeType;
import jakarta.persistence.Column;
import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.Version;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.UUID;
import java.util.stream.IntStream;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.FlywayException;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;

/** HikariCP, Flyway and Hibernate. It prints what it observes, for driver_compare_test.py. usage: Flows URL|FILE */
public final class Flows {
    private static final HikariDataSource POOL = new HikariDataSource();

    @Entity(name = "Author")
    public static class Author {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        @Version int version;
        @Column(unique = true) String name;
        long count;
        boolean active = true;
        double rating = 0.1;
        byte[] photo = {0, -1};
        BigDecimal fee = new BigDecimal("12.5");
        UUID code = new UUID(1, -2);
        LocalDate born = LocalDate.of(1915, 12, 10);
        LocalDateTime seen = LocalDateTime.parse("2026-01-02T03:04:05.678");
        Instant created = Instant.ofEpochMilli(1_700_000_000_123L);
        @OneToMany(mappedBy = "author", cascade = CascadeType.ALL) List<Book> books = new ArrayList<>();

        @Override
        public String toString() {
            return Arrays.deepToString(new Object[] {id, version, name, count, active, rating, photo, fee, code, born,
                seen, created, books.stream().map(book -> book.title).toList()});
        }
    }

    @Entity(name = "Book")
    public static class Book {
        @Id long id;
        String title;
        @ManyToOne Author author;
    }

    public static void main(String[] arguments) throws Exception {
        POOL.setJdbcUrl(arguments[0].startsWith("rqlite:") ? "jdbc:" + arguments[0] + "?transaction_mode=immediate"
                : "jdbc:sqlite:" + arguments[0] + "?foreign_keys=on&transaction_mode=IMMEDIATE&busy_timeout=60000");
        POOL.setMaximumPoolSize(4);
        try (POOL) {
            if (arguments[0].startsWith("rqlite:")) {
                transactionOfTheManual(); // Its idempotency records must not disturb the migration tools.
            }
            SchemaTools.run(POOL);
            migrations();
            metadata();
            try (SessionFactory factory = factory("update")) {
                entities(factory);
                conflicts(factory);
            }
            factory("update").close();
            print("SELECT sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY name");
            print("SELECT born, seen, created, hex(code), typeof(fee), active FROM Author LIMIT 1");
            Flyway.configure().dataSource(POOL).cleanDisabled(false).load().clean();
            if (arguments[0].startsWith("rqlite:")) { // with sqlite-jdbc, the tables remain
                print("SELECT 'not cleaned', name FROM sqlite_schema WHERE name <> 'sqlite_sequence'");
            }
        }
        System.out.println("done");
    }

    static void print(String query) throws SQLException {
        try (Connection connection = POOL.getConnection()) {
            print(connection.createStatement().executeQuery(query), "");
        }
    }

    private static void print(ResultSet rows, String labels) throws SQLException {
        while (rows.next()) {
            List<Object> values = new ArrayList<>();
            for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) {
                if (labels.isEmpty() || List.of(labels.split(" ")).contains(rows.getMetaData().getColumnLabel(i))) {
                    values.add(rows.getObject(i));
                }
            }
            System.out.println(values);
        }
    }

    private static void transactionOfTheManual() throws SQLException {
        try (HikariDataSource pool = new HikariDataSource()) {
            pool.setDataSourceClassName("rqlitepp.DataSource");
            pool.addDataSourceProperty("url", POOL.getJdbcUrl());
            Connection db = pool.getConnection();
            db.createStatement().execute("""
                    CREATE TABLE stock(item PRIMARY KEY, count CHECK(count >= 0));
                    CREATE TABLE orders(id PRIMARY KEY, item); INSERT INTO stock VALUES('pen', 1)""");
            assert Orders.place(db, "a", "pen").equals("placed");
            assert Orders.place(db, "a", "pen").equals("already placed");
            assert Orders.place(db, "b", "pen").equals("sold out");
            assert db.createStatement().executeUpdate("DELETE FROM orders") == 1;
            db.createStatement().execute("DROP TABLE stock; DROP TABLE orders");
        }
    }

    private static void migrations() throws Exception {
        Path folder = Files.createTempDirectory(Path.of("."), "migrations");
        Files.writeString(folder.resolve("V1__notes.sql"), """
                CREATE TABLE folder(id INTEGER PRIMARY KEY AUTOINCREMENT, name VARCHAR(20) NOT NULL DEFAULT 'a;b');
                CREATE TABLE note(folder INTEGER REFERENCES folder(id) ON DELETE CASCADE, number INTEGER, text TEXT,
                    PRIMARY KEY(folder, number));
                CREATE UNIQUE INDEX by_text ON note(text, number);
                CREATE VIEW names AS SELECT name FROM folder;
                CREATE TRIGGER first AFTER INSERT ON folder BEGIN
                    INSERT INTO note VALUES(new.id, 1, new.name);
                END;""");
        Files.writeString(folder.resolve("V2__row.sql"), "INSERT INTO folder DEFAULT VALUES;");
        Flyway flyway = Flyway.configure().dataSource(POOL).locations("filesystem:" + folder).load();
        System.out.println("migrate " + flyway.migrate().migrationsExecuted);
        System.out.println("again " + flyway.migrate().migrationsExecuted);
        Path broken = Files.writeString(folder.resolve("V3__broken.sql"), "DELETE FROM folder; SELECT * FROM missing;");
        try {
            Flyway.configure().configuration(flyway.getConfiguration()).load().migrate();
        } catch (FlywayException e) {
            System.out.println("broken " + e.getMessage().contains("no such table: missing"));
        }
        for (Path file : List.of(broken, folder.resolve("V1__notes.sql"), folder.resolve("V2__row.sql"), folder)) {
            Files.delete(file);
        }
        print("SELECT version, checksum, success FROM flyway_schema_history UNION ALL SELECT * FROM note");
    }

    private static void metadata() throws SQLException {
        try (Connection connection = POOL.getConnection()) {
            DatabaseMetaData data = connection.getMetaData();
            print(data.getTables(null, null, "n%", new String[] {"TABLE", "VIEW"}), "TABLE_NAME TABLE_TYPE");
            print(data.getColumns(null, null, "folder", "%"),
                    "COLUMN_NAME DATA_TYPE TYPE_NAME NULLABLE COLUMN_DEF ORDINAL_POSITION IS_AUTOINCREMENT");
            print(data.getPrimaryKeys(null, null, "note"), "COLUMN_NAME KEY_SEQ");
            String key = "PKTABLE_NAME PKCOLUMN_NAME FKTABLE_NAME FKCOLUMN_NAME KEY_SEQ UPDATE_RULE DELETE_RULE";
            print(data.getImportedKeys(null, null, "note"), key);
            print(data.getExportedKeys(null, null, "folder"), key);
            print(data.getIndexInfo(null, null, "note", true, false), "INDEX_NAME ORDINAL_POSITION COLUMN_NAME");
        }
    }

    private static SessionFactory factory(String schemaAction) {
        Configuration configuration = new Configuration().addAnnotatedClasses(Author.class, Book.class)
                .setProperty("hibernate.hbm2ddl.auto", schemaAction)
                .setProperty("hibernate.hbm2ddl.halt_on_error", true)
                .setProperty("hibernate.hbm2ddl.schema_update.unique_constraint_strategy", "SKIP")
                .setProperty("hibernate.jdbc.batch_size", 50);
        configuration.getProperties().put("jakarta.persistence.nonJtaDataSource", POOL);
        return configuration.buildSessionFactory();
    }

    private static Author author(String name, int books) {
        Author author = new Author();
        author.name = name;
        for (int i = 0; i < books; i++) {
            author.books.add(new Book());
            author.books.get(i).id = i;
            author.books.get(i).title = "book " + i;
            author.books.get(i).author = author;
        }
        return author;
    }

    private static void entities(SessionFactory factory) {
        factory.inTransaction(session -> session.persist(author("Ada x'41' \uD83E\uDD80", 120)));
        factory.inTransaction(session -> {
            System.out.println(session.createMutationQuery("delete from Book where id >= 3").executeUpdate());
            session.find(Author.class, 1L).count = (1L << 62) + 1;
        });
        factory.inTransaction(session -> {
            System.out.println(session.createQuery("from Author a join fetch a.books", Author.class).getResultList());
            System.out.println(session.createQuery("select title from Book order by id", String.class)
                    .setFirstResult(1).setMaxResults(1).getResultList());
            System.out.println(Arrays.toString(session.createNativeQuery(
                    "SELECT count(*), avg(id), max(title) FROM Book", Object[].class).getSingleResult()));
        });
    }

    private static void conflicts(SessionFactory factory) {
        Author stale = factory.fromSession(session -> session.find(Author.class, 1L));
        IntStream.range(0, 40).parallel()
                .forEach(i -> factory.inTransaction(session -> session.find(Author.class, 1L).count++));
        for (Author author : List.of(stale, author(stale.name, 0))) {
            try {
                factory.inTransaction(session -> session.merge(author));
            } catch (RuntimeException e) {
                System.out.println("refused " + e.getClass().getSimpleName());
            }
        }
        factory.inSession(session -> System.out.println(session.find(Author.class, 1L)));
    }
}
