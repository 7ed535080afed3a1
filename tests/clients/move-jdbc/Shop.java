import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.Id;
import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;

/** An application of Hibernate and plain JDBC for move_test.py. */
public final class Shop {
    // In Berlin, the last one occurs twice.
    private static final List<String> TIMES =
            List.of("2024-05-01T10:00", "1969-12-31T23:59:59.250", "2024-10-27T02:30:10");

    private Shop() {
    }

    @Entity(name = "purchase")
    public static class Purchase {
        @Id @GeneratedValue private Long id;
        private UUID token;
        private Instant expires;
        private LocalDateTime placed;
        private LocalDate due;
        private LocalTime opens;
        private BigDecimal total;
        private float weight;
        private boolean paid;

        static Purchase at(String time) {
            Purchase row = new Purchase();
            row.token = new UUID(time.hashCode(), 7);
            row.placed = LocalDateTime.parse(time);
            row.expires = row.placed.toInstant(ZoneOffset.UTC);
            row.due = row.placed.toLocalDate();
            row.opens = row.placed.toLocalTime().withNano(0);
            row.total = new BigDecimal(time.length() + ".99");
            row.weight = time.length() + 0.1f;
            row.paid = time.length() % 2 == 0;
            return row;
        }

        Map<String, Object> fields() {
            return new TreeMap<>(Map.of("token", token, "expires", expires, "placed", placed, "due", due,
                    "opens", opens, "total", total, "weight", weight, "paid", paid));
        }
    }

    private static void visit(Connection db, String sql, Purchase row) throws SQLException {
        try (PreparedStatement statement = db.prepareStatement(sql)) {
            statement.setObject(1, row.token);
            statement.setTimestamp(2, Timestamp.valueOf(row.placed));
            statement.setObject(3, row.placed);
            statement.setObject(4, row.expires.atOffset(ZoneOffset.UTC));
            ResultSet found = statement.executeQuery();
            while (found.next()) {
                System.out.println(found.getTimestamp("classic") + " " + found.getTimestamp("zoned").toInstant());
            }
        }
    }

    private static void fill(Session session) {
        for (String time : TIMES) {
            session.persist(Purchase.at(time));
            session.doWork(db -> visit(db, "INSERT INTO visit VALUES(?, ?, ?, ?) RETURNING *", Purchase.at(time)));
        }
    }

    private static void use(Session session) {
        session.persist(Purchase.at(TIMES.get(0)));
        for (Purchase row : session.createQuery("from purchase order by id", Purchase.class).list()) {
            System.out.println(row.id + " " + row.fields());
        }
        for (String time : TIMES) {
            Purchase.at(time).fields().forEach((name, value) -> {
                for (String operator : List.of("=", "<")) {
                    String query = "select id from purchase where " + name + operator + "?1 order by id";
                    System.out.println(query + session.createQuery(query, Long.class).setParameter(1, value).list());
                }
            });
            String query = "SELECT * FROM visit WHERE token = ? AND classic = ? AND modern = ? AND zoned = ?";
            session.doWork(db -> visit(db, query, Purchase.at(time)));
        }
    }

    public static void main(String[] arguments) {
        List<String> words = List.of(arguments);
        Configuration settings = new Configuration().addAnnotatedClass(Purchase.class);
        boolean postgresql = words.contains("postgresql");
        String url = postgresql ? "jdbc:postgresql://%s/postgres?user=postgres" : "jdbc:rqlite://%s";
        settings.setProperty("hibernate.connection.url", url.formatted(arguments[1]));
        settings.setProperty("hibernate.hbm2ddl.auto", words.contains("create") ? "create-only" : "none");
        try (SessionFactory factory = settings.buildSessionFactory()) {
            if (words.contains("create")) {
                String columns = postgresql ? "token uuid, classic timestamp, modern timestamp, zoned timestamptz"
                        : "token TEXT, classic TIMESTAMP, modern TEXT, zoned TEXT";
                factory.inTransaction(session ->
                        session.createNativeMutationQuery("CREATE TABLE visit(" + columns + ")").executeUpdate());
            }
            if (words.contains("fill")) {
                factory.inTransaction(Shop::fill);
            }
            if (words.contains("use")) {
                factory.inTransaction(Shop::use);
            }
        }
    }
}
