import jakarta.persistence.CascadeType;
import jakarta.persistence.CheckConstraint;
import jakarta.persistence.Column;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Embeddable;
import jakarta.persistence.EmbeddedId;
import jakarta.persistence.Entity;
import jakarta.persistence.EnumType;
import jakarta.persistence.Enumerated;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.Index;
import jakarta.persistence.Inheritance;
import jakarta.persistence.InheritanceType;
import jakarta.persistence.Lob;
import jakarta.persistence.LockModeType;
import jakarta.persistence.ManyToMany;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.MappedSuperclass;
import jakarta.persistence.MapsId;
import jakarta.persistence.OneToOne;
import jakarta.persistence.OrderColumn;
import jakarta.persistence.SecondaryTable;
import jakarta.persistence.Table;
import jakarta.persistence.Version;
import jakarta.persistence.metamodel.Attribute;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import java.util.stream.Stream;
import org.hibernate.LockMode;
import org.hibernate.SessionFactory;
import org.hibernate.annotations.Audited;
import org.hibernate.annotations.ColumnDefault;
import org.hibernate.annotations.CurrentTimestamp;
import org.hibernate.annotations.Generated;
import org.hibernate.annotations.NaturalId;
import org.hibernate.annotations.SoftDelete;
import org.hibernate.annotations.Temporal;
import org.hibernate.cfg.Configuration;

/**
 * Creates the tables of many mappings with SQLite's stock dialect and with ours, uses them, and prints each difference.
 * usage: java -ea Mappings STOCK_URL OUR_URL. Both databases need row locks, because sequences use a second connection.
 */
public class Mappings {
    /** Each is saved twice. An insert, an update and a delete in HQL follow if it has the attribute `note`. */
    static final List<Class<?>> ENTITIES = Stream.of(Mappings.class.getDeclaredClasses())
            .filter(type -> type.isAnnotationPresent(Entity.class)).sorted(Comparator.comparing(Class::getName))
            .toList();

    enum Color { RED, GREEN }

    @MappedSuperclass
    public static class Plain {
        @Id @GeneratedValue Long id;
        int quantity;
    }

    @MappedSuperclass
    public static class Identified {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        String note;
    }

    @Embeddable
    public record Pair(int first, String second) { }

    @Entity(name = "IntFirst") public static class IntFirst extends Plain { String note; }
    @Entity(name = "IntegerNamed") public static class IntegerNamed extends Identified { }
    @Entity(name = "IntKey") public static class IntKey { @Id @GeneratedValue int id; int a; }
    @Entity(name = "ShortKey") public static class ShortKey { @Id @GeneratedValue Short id; boolean a; int b; }
    @Entity(name = "BigKey") public static class BigKey { @Id @GeneratedValue BigInteger id; int a; }
    @Entity(name = "UuidKey") public static class UuidKey { @Id @GeneratedValue UUID id; int a; }
    @Entity(name = "OnlyKey") public static class OnlyKey { @Id @GeneratedValue long id; }
    @Entity(name = "Strict") @Table(options = "strict") public static class Strict { @Id @GeneratedValue int id; }
    @Entity(name = "Clustered") @Table(options = "without rowid") public static class Clustered extends Plain { }
    @Entity(name = "Deleted") @SoftDelete public static class Deleted extends Plain { String note; }
    @Entity(name = "Dated") @Temporal public static class Dated extends Plain { }
    @Entity(name = "Logged") @Audited public static class Logged extends Plain { }
    @Entity(name = "Versioned") public static class Versioned extends Plain { @Version int version; String note; }
    @Entity(name = "Coded") @Table(name = "`order`") public static class Coded extends Plain { @NaturalId Long code; }

    @Entity(name = "QuotedKey")
    public static class QuotedKey {
        @Id @GeneratedValue @Column(name = "`integer key`", columnDefinition = "bigint", unique = true) Long id;
    }

    @Entity(name = "Sequenced")
    public static class Sequenced {
        @Id @GeneratedValue(strategy = GenerationType.SEQUENCE) Long id;
        int a;
    }

    @Entity(name = "Tabled")
    public static class Tabled {
        @Id @GeneratedValue(strategy = GenerationType.TABLE) Integer id;
    }

    @Entity(name = "Composite")
    public static class Composite {
        @EmbeddedId Pair id = new Pair(1, UUID.randomUUID().toString());
    }

    @Entity(name = "TwoKeys")
    public static class TwoKeys {
        @Id @GeneratedValue Long id;
        @Id int tenant;
    }

    @Entity(name = "Typed")
    @Table(indexes = @Index(columnList = "quantity"), check = @CheckConstraint(constraint = "quantity >= 0"))
    public static class Typed extends Plain {
        Color ordinal = Color.GREEN;
        @Enumerated(EnumType.STRING) Color named = Color.RED;
        @ColumnDefault("7") @Generated Integer defaulted;
        @CurrentTimestamp Instant changed;
        @Lob byte[] picture;
        BigDecimal price;
        Duration period;
        Pair pair;
    }

    @Entity(name = "Holder")
    public static class Holder extends Plain {
        @ElementCollection @OrderColumn List<Integer> numbers = new ArrayList<>(List.of(1, 2));
        @ElementCollection Map<Color, Pair> pairs = new HashMap<>(Map.of(Color.RED, new Pair(1, "a")));
        @ManyToMany(cascade = CascadeType.PERSIST) List<OnlyKey> others = new ArrayList<>(List.of(new OnlyKey()));
        @ManyToOne(cascade = CascadeType.PERSIST) IntKey parent = new IntKey();
        String note;
    }

    @Entity(name = "Derived")
    public static class Derived {
        @Id Long id;
        @MapsId @OneToOne(cascade = CascadeType.PERSIST) OnlyKey owner = new OnlyKey();
        int a;
    }

    @Entity(name = "Split") @SecondaryTable(name = "split_notes")
    public static class Split extends Plain { @Column(table = "split_notes") String note; }

    @Entity(name = "SplitIdentity") @SecondaryTable(name = "split_extras")
    public static class SplitIdentity extends Identified { @Column(table = "split_extras") String extra; }

    @Entity(name = "Joined") @Inheritance(strategy = InheritanceType.JOINED)
    public static class Joined extends Plain { }
    @Entity(name = "JoinedChild") public static class JoinedChild extends Joined { String note; Integer size; }
    @Entity(name = "Single") public static class Single extends Plain { }
    @Entity(name = "SingleChild") public static class SingleChild extends Single { String note; }

    @Entity(name = "Separate") @Inheritance(strategy = InheritanceType.TABLE_PER_CLASS)
    public static class Separate extends Plain { String note; }
    @Entity(name = "SeparateChild") public static class SeparateChild extends Separate { Integer size; }

    public static void main(String[] arguments) {
        Map<String, String> wanted = observe(arguments[0], "org.hibernate.community.dialect.SQLiteDialect");
        Map<String, String> actual = observe(arguments[1], "rqlitepp.hibernate.RqliteDialect");
        actual.forEach((name, result) -> {
            boolean isBetter = String.valueOf(wanted.get(name)).contains("failed") && !result.contains("failed");
            if (!result.equals(wanted.get(name)) && !isBetter || result.contains("Exception")) {
                System.out.println(name + "\n  stock: " + wanted.get(name) + "\n  ours:  " + result);
            }
        });
        wanted.keySet().stream().filter(name -> !actual.containsKey(name) && !name.matches("table (HTE?_.*|.*_SEQ)"))
                .forEach(name -> System.out.println(name + " is missing"));
    }

    static Map<String, String> observe(String url, String dialect) {
        Map<String, String> results = new TreeMap<>();
        try (SessionFactory factory = new Configuration().addAnnotatedClasses(ENTITIES.toArray(Class<?>[]::new))
                .setProperty("hibernate.connection.url", url).setProperty("hibernate.dialect", dialect)
                .setProperty("hibernate.hbm2ddl.auto", "create-only").buildSessionFactory()) {
            factory.inSession(session -> session.createNativeQuery("select t.name, group_concat(c.name || ' ' || c.pk "
                    + "order by c.name) from sqlite_schema t, pragma_table_info(t.name) c "
                    + "where t.type = 'table' and t.name not like 'HT%' group by 1", Object[].class).list()
                    .forEach(row -> results.put("table " + row[0], (String) row[1])));
            results.remove("table sqlite_sequence");
            ENTITIES.forEach(type -> results.put(type.getSimpleName(), use(factory, type)));
            if (dialect.startsWith("rqlitepp")) {
                checkLocksAndIds(factory);
            }
        }
        return results;
    }

    static String use(SessionFactory factory, Class<?> type) {
        String name = type.getSimpleName();
        List<Object> results = new ArrayList<>();
        try {
            for (int i = 0; i < 2; i++) {
                Object entity = type.getConstructor().newInstance();
                factory.inTransaction(session -> session.persist(entity));
            }
            results.add(factory.fromSession(session -> session.createQuery("from " + name, type).list().size()));
            var attributes = factory.getMetamodel().entity(type).getAttributes().stream()
                    .map(Attribute::getName).toList();
            if (attributes.contains("note")) {
                String column = attributes.contains("quantity") ? "quantity" : "extra";
                String columns = name + "(note" + (attributes.contains(column) ? ", " + column + ")" : ")");
                String value = !attributes.contains(column) ? "" : column.equals("extra") ? ", 'x'" : ", 5";
                for (String hql : List.of("insert into " + columns + " select 'a'" + value + " from Composite",
                        "insert into " + columns + " values ('b'" + value + "), ('c'" + value + ")",
                        "update " + name + " set note = 'd' where note = 'a' or note is null",
                        "delete from " + name + " where note = 'b'")) {
                    results.add(attempt(factory, hql));
                }
                results.add(factory.fromSession(session -> session.createQuery(
                        "select note from " + name + " order by note", String.class).list()));
            }
        } catch (ReflectiveOperationException | RuntimeException e) {
            results.add(e);
        }
        return results.toString();
    }

    static Object attempt(SessionFactory factory, String hql) {
        try {
            return factory.fromTransaction(session -> session.createMutationQuery(hql).executeUpdate());
        } catch (RuntimeException e) { // Hibernate cannot insert with @SoftDelete or into the root of TABLE_PER_CLASS
            return "failed";
        }
    }

    static void checkLocksAndIds(SessionFactory factory) {
        IntFirst deleted = new IntFirst();
        IntFirst next = new IntFirst();
        factory.inTransaction(session -> session.persist(deleted));
        factory.inTransaction(session -> session.remove(session.find(IntFirst.class, deleted.id)));
        factory.inTransaction(session -> session.persist(next));
        assert next.id > deleted.id : "an ID was used again";
        factory.inTransaction(holder -> {
            holder.find(IntFirst.class, next.id, LockModeType.PESSIMISTIC_WRITE);
            factory.inTransaction(other -> {
                List<IntFirst> free = other.createQuery("from IntFirst order by id desc", IntFirst.class)
                        .setHibernateLockMode(LockMode.UPGRADE_SKIPLOCKED).setMaxResults(1).list();
                assert free.get(0).id < next.id : "the row is not locked";
            });
        });
    }
}
