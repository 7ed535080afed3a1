package starter;

import static starter.Application.bean;
import static starter.Application.failureOf;

import java.math.BigDecimal;
import java.time.DayOfWeek;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.springframework.data.annotation.Id;
import org.springframework.data.domain.PageRequest;
import org.springframework.data.domain.Sort;
import org.springframework.data.jdbc.core.JdbcAggregateOperations;
import org.springframework.data.relational.core.query.Criteria;
import org.springframework.data.relational.core.query.Query;
import org.springframework.data.relational.core.sql.LockMode;
import org.springframework.data.relational.repository.Lock;
import org.springframework.data.repository.ListCrudRepository;
import org.springframework.data.repository.ListPagingAndSortingRepository;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;

/** Spring Data JDBC with the starter's dialect. */
final class Repositories {
    record Note(@Id Long id, String text) {
    }

    record Account(@Id Long id, String name, long balance, Set<Note> notes) {
        static Account of(String name) {
            return new Account(null, name, 0, Set.of(new Note(null, name + 1), new Note(null, name + 2)));
        }
    }

    record Sample(@Id UUID id, boolean flag, BigDecimal amount, byte[] bytes, DayOfWeek weekday, Instant instant,
            LocalDateTime local, OffsetDateTime zoned, LocalDate day, LocalTime time) {
        List<Object> values() {
            return List.of(id, flag, amount, Arrays.toString(bytes), weekday, instant, local, zoned.toInstant(), day,
                    time);
        }
    }

    interface Accounts extends ListCrudRepository<Account, Long>, ListPagingAndSortingRepository<Account, Long> {
        @Lock(LockMode.PESSIMISTIC_WRITE) Account findFirstByNameOrderById(String name);
        @Lock(LockMode.PESSIMISTIC_READ) Account findByName(String name);
        List<Account> findByNameStartingWith(String prefix);
    }

    interface Samples extends ListCrudRepository<Sample, UUID> {
        boolean existsByDayAndTimeAndInstantBeforeAndLocalAndFlagTrue(
                LocalDate day, LocalTime time, Instant instant, LocalDateTime local);
    }

    static void aggregatesAreSavedPagedAndDeleted() {
        Accounts accounts = bean(Accounts.class);
        List<Account> saved = accounts.saveAll(Stream.of("a", "b", "c_d").map(Account::of).toList());
        assert accounts.findAll(Sort.by("name")).equals(saved) : saved;
        assert accounts.findAll(PageRequest.of(1, 2, Sort.by("name"))).toList().equals(saved.subList(2, 3));
        JdbcAggregateOperations template = bean(JdbcAggregateOperations.class);
        assert template.findAll(Query.query(Criteria.empty()).sort(Sort.by("name")).offset(1), Account.class)
                .equals(saved.subList(1, 3));
        assert accounts.findByNameStartingWith("c").size() == 1;
        assert accounts.findByNameStartingWith("c_").isEmpty() : "the manual lists this limit";
        accounts.deleteById(saved.get(0).id());
        assert !accounts.existsById(saved.get(0).id()) && accounts.count() == 2;
        accounts.deleteAll();
        assert bean(JdbcTemplate.class).queryForList("SELECT * FROM note").isEmpty();
    }

    static void valuesAreReadAsWritten() {
        for (String day : List.of("2024-05-01", "1970-01-02")) { // the driver returns few milliseconds as an Integer
            OffsetDateTime zoned = OffsetDateTime.parse(day + "T00:20:30.250+05:00");
            Sample sample = new Sample(UUID.randomUUID(), true, new BigDecimal("12.34"), new byte[] {0, -1},
                    DayOfWeek.MONDAY, zoned.toInstant(), zoned.toLocalDateTime(), zoned, zoned.toLocalDate(),
                    LocalTime.of(0, 20, 30));
            bean(JdbcAggregateOperations.class).upsert(sample);
            bean(JdbcAggregateOperations.class).upsert(sample);
            List<Object> read = bean(Samples.class).findById(sample.id()).orElseThrow().values();
            assert read.equals(sample.values()) : read;
            assert bean(Samples.class).existsByDayAndTimeAndInstantBeforeAndLocalAndFlagTrue(
                    sample.day(), sample.time(), sample.instant().plusMillis(1), sample.local());
        }
    }

    static void locksHaveTheirStrength() {
        Accounts accounts = bean(Accounts.class);
        accounts.saveAll(List.of(Account.of("locked"), Account.of("free")));
        bean(TransactionTemplate.class).executeWithoutResult(status -> {
            accounts.findByName("locked");
            assert isBlocked("locked", "UPDATE") && !isBlocked("locked", "SHARE");
            accounts.findFirstByNameOrderById("locked");
            assert isBlocked("locked", "SHARE") && !isBlocked("free", "UPDATE");
        });
    }

    private static boolean isBlocked(String name, String strength) {
        String query = "SELECT id FROM account WHERE name = ? FOR " + strength + " NOWAIT";
        return CompletableFuture.supplyAsync(() -> failureOf(() -> bean(TransactionTemplate.class).execute(
                status -> bean(JdbcTemplate.class).queryForList(query, name)))).join().contains("SQLITE_BUSY");
    }

    static void noUpdateIsLost() throws Exception {
        bean(Accounts.class).save(Account.of("shared"));
        Application.inParallel(20, worker -> bean(TransactionTemplate.class, worker).execute(status -> {
            Account old = bean(Accounts.class, worker).findFirstByNameOrderById("shared");
            return bean(Accounts.class, worker).save(new Account(old.id(), old.name(), old.balance() + 1, old.notes()));
        }));
        assert bean(Accounts.class).findByName("shared").balance() == 20;
    }
}
