package starter;

import static starter.Application.bean;
import static starter.Application.failureOf;

import com.github.kagkarlsson.scheduler.Scheduler;
import com.github.kagkarlsson.scheduler.jdbc.PostgreSqlJdbcCustomization;
import com.github.kagkarlsson.scheduler.task.helper.Tasks;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;
import org.springframework.core.io.ClassPathResource;
import org.springframework.integration.jdbc.lock.DefaultLockRepository;
import org.springframework.integration.jdbc.metadata.JdbcMetadataStore;
import org.springframework.integration.jdbc.store.JdbcChannelMessageStore;
import org.springframework.integration.jdbc.store.JdbcMessageStore;
import org.springframework.integration.jdbc.store.channel.MySqlChannelMessageStoreQueryProvider;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.GenericMessage;
import org.springframework.transaction.support.TransactionTemplate;

/** The recipes of docs/develop/java.md for other libraries. */
final class Recipes {
    static final List<Integer> NUMBERS = IntStream.range(0, 20).boxed().toList();

    /** Liquibase has rebuilt a parent and its child during the startup. */
    static void liquibaseKeepsChildrenAndForeignKeys() throws SQLException {
        List<Connection> pool = new ArrayList<>();
        for (int i = 0; i < 10; i++) {
            pool.add(bean(DataSource.class).getConnection());
        }
        for (Connection connection : pool) {
            try (connection; ResultSet setting = connection.createStatement().executeQuery("PRAGMA foreign_keys")) {
                assert setting.next() && setting.getBoolean(1) : "the pool has a connection without foreign keys";
            }
        }
        JdbcTemplate jdbc = bean(JdbcTemplate.class);
        var team = jdbc.queryForMap("SELECT * FROM team");
        assert team.toString().equals("{id=1, name=red, city=null}") : team;
        assert jdbc.queryForObject("SELECT name FROM player", String.class).equals("Ann");
        assert failureOf(() -> jdbc.update("INSERT INTO player(team) VALUES(2)")).contains("FOREIGN KEY");
        jdbc.update("DELETE FROM team");
        assert jdbc.queryForList("SELECT * FROM player").isEmpty() : "the child does not reference the new table";
    }

    static void dbSchedulerRunsEachTaskOnce() throws InterruptedException {
        bean(JdbcTemplate.class).execute("""
                CREATE TABLE scheduled_tasks(task_name text not null, task_instance text not null, task_data bytea,
                    execution_time timestamp with time zone not null, picked BOOLEAN not null, picked_by text,
                    last_success timestamp with time zone, last_failure timestamp with time zone,
                    consecutive_failures INT, last_heartbeat timestamp with time zone, version BIGINT not null,
                    priority SMALLINT, PRIMARY KEY (task_name, task_instance))""");
        Queue<Integer> done = new ConcurrentLinkedQueue<>();
        CountDownLatch remaining = new CountDownLatch(NUMBERS.size());
        var task = Tasks.oneTime("task", Integer.class).execute((instance, context) -> {
            done.add(instance.getData());
            remaining.countDown();
        });
        List<Scheduler> schedulers = IntStream.range(0, 3).mapToObj(worker -> {
            var builder = Scheduler.create(bean(DataSource.class, worker), task).threads(2)
                    .pollingInterval(Duration.ofMillis(100))
                    .jdbcCustomization(new PostgreSqlJdbcCustomization(true, false));
            return (worker == 0 ? builder : builder.pollUsingLockAndFetch(0.5, 1)).build();
        }).toList();
        schedulers.get(0).scheduleIfNotExists(task.instance("later", -1), Instant.now().plusSeconds(1800));
        NUMBERS.forEach(i -> schedulers.get(0).scheduleIfNotExists(task.instance("n" + i, i), Instant.now()));
        schedulers.forEach(Scheduler::start);
        remaining.await(120, TimeUnit.SECONDS);
        schedulers.forEach(Scheduler::stop);
        assert done.stream().sorted().toList().equals(NUMBERS) : done;
    }

    static void shedLockHasOneHolder() throws Exception {
        bean(JdbcTemplate.class).execute("""
                CREATE TABLE shedlock(name VARCHAR(64) NOT NULL, lock_until TIMESTAMP NOT NULL,
                    locked_at TIMESTAMP NOT NULL, locked_by VARCHAR(255) NOT NULL, PRIMARY KEY (name))""");
        for (int round = 0; round < 2; round++) { // the first inserts the row, and the second updates it
            Queue<SimpleLock> holders = new ConcurrentLinkedQueue<>();
            Application.inParallel(6, worker -> new JdbcTemplateLockProvider(bean(DataSource.class, worker))
                    .lock(new LockConfiguration(Instant.now(), "job", Duration.ofMinutes(9), Duration.ZERO))
                    .ifPresent(holders::add));
            assert holders.size() == 1 : holders;
            holders.remove().unlock();
        }
    }

    static void springIntegrationLocksAndDeliversOnce() throws Exception {
        createIntegrationTables();
        Queue<Integer> holders = new ConcurrentLinkedQueue<>();
        Queue<Integer> received = new ConcurrentLinkedQueue<>();
        NUMBERS.forEach(i -> channels(0).addMessageToGroup("queue", new GenericMessage<>(i)));
        Application.inParallel(4, worker -> {
            var locks = new DefaultLockRepository(bean(DataSource.class, worker));
            locks.setApplicationContext(Application.contexts.get(worker % 2));
            locks.afterPropertiesSet();
            locks.afterSingletonsInstantiated();
            if (locks.acquire("job", Duration.ofMinutes(9))) {
                holders.add(worker);
            }
            JdbcChannelMessageStore store = channels(worker);
            TransactionTemplate transactions = bean(TransactionTemplate.class, worker);
            for (Message<?> next; (next = transactions.execute(tx -> store.pollMessageFromGroup("queue"))) != null;) {
                received.add((Integer) next.getPayload());
            }
        });
        assert holders.size() == 1 : holders;
        assert received.stream().sorted().toList().equals(NUMBERS) : received;
        var groups = new JdbcMessageStore(bean(DataSource.class));
        groups.addMessagesToGroup("group", new GenericMessage<>(7));
        assert groups.pollMessageFromGroup("group").getPayload().equals(7);
        var metadata = new JdbcMetadataStore(bean(DataSource.class));
        metadata.afterPropertiesSet();
        assert failureOf(() -> metadata.put("key", "value")).contains("HAVING") : "the manual lists this limit";
    }

    private static void createIntegrationTables() throws IOException {
        String script = new ClassPathResource("org/springframework/integration/jdbc/schema-postgresql.sql")
                .getContentAsString(StandardCharsets.UTF_8);
        bean(JdbcTemplate.class).execute(script.replaceFirst("CREATE SEQUENCE.*", "")
                .replaceFirst("MESSAGE_SEQUENCE BIGINT.*", "MESSAGE_SEQUENCE INTEGER PRIMARY KEY AUTOINCREMENT,")
                .replace("INT_CHANNEL_MESSAGE_PK primary key", "INT_CHANNEL_MESSAGE_PK UNIQUE"));
    }

    private static JdbcChannelMessageStore channels(int worker) {
        var store = new JdbcChannelMessageStore(bean(DataSource.class, worker));
        store.setChannelMessageStoreQueryProvider(new MySqlChannelMessageStoreQueryProvider());
        store.afterPropertiesSet();
        return store;
    }
}
