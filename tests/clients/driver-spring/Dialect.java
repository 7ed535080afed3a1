package dialect;

import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.Id;
import jakarta.persistence.Inheritance;
import jakarta.persistence.InheritanceType;
import jakarta.persistence.LockModeType;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.MappedSuperclass;
import jakarta.persistence.SequenceGenerator;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.function.BiConsumer;
import java.util.logging.Logger;
import org.hibernate.LockMode;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.Timeouts;
import org.hibernate.cfg.Configuration;
import org.jooq.SQLDialect;
import org.jooq.impl.DSL;

/** The locks and IDs of Hibernate and jOOQ, for driver_spring_test.py. usage: java -ea dialect.Dialect URL */
public class Dialect {
    static final String OURS = "rqlitepp.hibernate.RqliteDialect";
    static final String STOCK = "org.hibernate.community.dialect.SQLiteDialect";
    static final LockModeType WRITE = LockModeType.PESSIMISTIC_WRITE;
    static final Logger LOG = Logger.getLogger("rqlitepp");
    static Connection other;
    static String node;

    @MappedSuperclass
    public static class Keyed {
        @Id @GeneratedValue Long id;
    }

    @Entity(name = "Item")
    @Inheritance(strategy = InheritanceType.JOINED)
    public static class Item extends Keyed {
        @ManyToOne Item parent;
    }

    @Entity(name = "Book")
    public static class Book extends Item {
        String title;
    }

    @Entity(name = "Legacy")
    public static class Legacy extends Keyed {
    }

    @Entity(name = "Token")
    public static class Token {
        @Id @GeneratedValue UUID id;
    }

    @Entity(name = "Ticket")
    public static class Ticket {
        @Id @GeneratedValue @SequenceGenerator(initialValue = 500, allocationSize = 1) Long id;
    }

    public static void main(String[] arguments) throws SQLException {
        String url = arguments[0];
        other = DriverManager.getConnection(url);
        node = "http://" + URI.create(url.substring("jdbc:".length())).getAuthority();
        try (SessionFactory factory = open(url, OURS, "create-only")) {
            checkIds(factory);
            checkLocks(factory);
        }
        open(url, OURS, "validate").close();
        other.createStatement().execute("PRAGMA row_locks=ON");
        try (SessionFactory factory = open(url, OURS, "none")) {
            factory.inTransaction(holder -> checkRowLocks(factory, holder));
        }
        other.createStatement().execute("PRAGMA row_locks=OFF");
        checkOlderTables(url);
        assert failureOf(() -> open(url, STOCK, "none")).contains("set hibernate.dialect");
        open(url.replace("read_committed", "immediate"), STOCK, "none").close();
        try (Connection connection = DriverManager.getConnection(url)) {
            connection.setAutoCommit(false);
            var jooq = DSL.using(connection, SQLDialect.SQLITE);
            jooq.selectFrom("Item").fetch();
            assert !isLocked() : "a plain query has taken the lock";
            jooq.selectFrom("Item").limit(1).forUpdate().fetch();
            assert isLocked() : "jOOQ";
            assert jooq.selectFrom("Item").forShare().getSQL().endsWith("for share");
        }
        checkEdition2(url + "&edition=2");
    }

    static void checkEdition2(String url) throws SQLException {
        other.createStatement().execute("PRAGMA edition=2");
        try (SessionFactory factory = open(url, OURS, "create")) {
            checkIds(factory);
        }
        other.createStatement().execute("ALTER TABLE Book DROP COLUMN title");
        open(url, OURS, "update").close();
        open(url, OURS, "validate").close();
    }

    static SessionFactory open(String url, String dialect, String schemaAction) {
        return new Configuration()
                .addAnnotatedClasses(Item.class, Book.class, Legacy.class, Token.class, Ticket.class)
                .setProperty("hibernate.connection.url", url).setProperty("hibernate.dialect", dialect)
                .setProperty("hibernate.hbm2ddl.auto", schemaAction)
                .setProperty("hibernate.hbm2ddl.halt_on_error", true).buildSessionFactory();
    }

    static String failureOf(Runnable action) {
        try {
            action.run();
        } catch (RuntimeException e) {
            return e + " " + e.getCause();
        }
        throw new AssertionError("it has succeeded");
    }

    static boolean isLocked() {
        try (InputStream activity = URI.create(node + "/activity").toURL().openStream()) {
            return new String(activity.readAllBytes(), StandardCharsets.UTF_8).contains("\"write_lock\":true");
        } catch (IOException e) {
            throw new AssertionError(e);
        }
    }

    static void checkIds(SessionFactory factory) {
        factory.inTransaction(session -> {
            Ticket ticket = new Ticket();
            Token token = new Token();
            Book deleted = new Book();
            Item next = new Item();
            List.of(ticket, token, new Item(), deleted).forEach(session::persist);
            session.remove(deleted);
            session.flush();
            session.persist(next);
            assert ticket.id == 500 && token.id != null && deleted.id == 2 && next.id == 3;
        });
    }

    static void checkLocks(SessionFactory factory) {
        List<BiConsumer<Session, Item>> locks = List.of(
                (session, item) -> session.find(Item.class, 3L, WRITE),
                (session, item) -> session.find(Item.class, 3L, LockModeType.PESSIMISTIC_READ),
                (session, item) -> session.find(Item.class, item.id, WRITE),
                (session, item) -> session.lock(item, WRITE),
                (session, item) -> session.refresh(item, WRITE),
                (session, item) -> session.createQuery("from Item i left join fetch i.parent", Item.class)
                        .setFirstResult(1).setMaxResults(1).setLockMode(WRITE).list(),
                (session, item) -> session.createQuery("from Item where id < 0", Item.class).setLockMode(WRITE)
                        .setHint("jakarta.persistence.lock.timeout", 0).list(),
                (session, item) -> session.createQuery("select distinct id from Item", Long.class)
                        .setLockMode(WRITE).list());
        for (var lock : locks) {
            factory.inTransaction(session -> {
                Item item = session.find(Item.class, 1L);
                assert !isLocked() : "a plain query has taken the lock";
                lock.accept(session, item);
                assert isLocked() : "lock " + locks.indexOf(lock);
            });
        }
    }

    /** The inner transactions are what Spring's REQUIRES_NEW opens. */
    static void checkRowLocks(SessionFactory factory, Session holder) {
        holder.persist(new Legacy());
        holder.persist(new Ticket()); // its ID comes from a table, on another connection
        holder.find(Item.class, 1L, LockModeType.PESSIMISTIC_READ);
        factory.inTransaction(inner -> inner.find(Item.class, 1L, LockModeType.PESSIMISTIC_READ, Timeouts.NO_WAIT));
        assert failureOf(() -> factory.inTransaction(inner -> inner.find(Item.class, 1L, WRITE, Timeouts.NO_WAIT)))
                .matches("(?s).*LockAcquisitionException.*NOWAIT.*");
        holder.find(Item.class, 1L, WRITE);
        factory.inTransaction(inner -> {
            inner.find(Item.class, 3L).parent = inner.getReference(Item.class, 1L);
            assert inner.createQuery("from Item i left join i.parent p order by i.id, p.parent.id", Item.class)
                    .setHibernateLockMode(LockMode.UPGRADE_SKIPLOCKED).setMaxResults(1).getSingleResult().id == 3;
        });
    }

    /** SQLite generates a key only for the type INTEGER, and otherwise stores NULL. */
    static void checkOlderTables(String url) throws SQLException {
        other.createStatement().execute("DROP TABLE Legacy; CREATE TABLE legacy(id BIGINT PRIMARY KEY)");
        List<String> warnings = new ArrayList<>();
        LOG.setFilter(entry -> warnings.add(entry.getMessage()));
        try (SessionFactory factory = open(url, OURS, "none")) {
            assert warnings.size() == 1 && warnings.get(0).startsWith("the table Legacy") : warnings;
            failureOf(() -> factory.inTransaction(session -> session.persist(new Legacy())));
        }
        assert !other.createStatement().executeQuery("SELECT * FROM legacy").next();
    }
}
