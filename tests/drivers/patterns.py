"""What applications do under READ COMMITTED, in SQL that both PostgreSQL and the Python driver accept.

A pattern has
- `schema`, which creates the tables t and perhaps child;
- `request(dice, tag)`, the body of a transaction. It yields SQL and receives rows or a ConstraintError, which rolls
  the transaction back unless it is caught. `tag` is unique;
- `holds(query, results)`, its invariant. `results` has what the committed requests returned, except None.

No pattern can deadlock in PostgreSQL.
"""

from collections import Counter

GENERATED_KEY = "GENERATED_KEY"  # stands for each system's own syntax
EMPTY = "CREATE TABLE t(id INTEGER PRIMARY KEY, v INTEGER)"
JOBS = range(20)


class ConstraintError(Exception):
    pass


class UniqueGuard:
    schema = EMPTY

    def request(self, dice, tag):
        key = dice.randrange(4)
        yield f"INSERT INTO t VALUES({key}, {tag})"
        return key, tag

    def holds(self, query, results):
        return sorted(results) == query("SELECT * FROM t ORDER BY id")


class GetOrCreate:
    schema = EMPTY

    def request(self, dice, tag):
        key = dice.randrange(3)
        get = f"SELECT * FROM t WHERE id = {key}"
        if rows := (yield get):
            return rows[0], False
        yield "SAVEPOINT s"
        try:
            rows, created = (yield f"INSERT INTO t VALUES({key}, {tag}) RETURNING *"), True
        except ConstraintError:
            yield "ROLLBACK TO SAVEPOINT s"
            rows, created = None, False
        yield "RELEASE SAVEPOINT s"
        return (rows or (yield get))[0], created

    def holds(self, query, results):
        stored = query("SELECT * FROM t ORDER BY id")
        return sorted(row for row, created in results if created) == stored == sorted({row for row, _ in results})


class ClaimByDelete:
    schema = EMPTY + "; INSERT INTO t VALUES" + ",".join(f"({job}, 0)" for job in JOBS)

    def request(self, dice, tag):
        [(job,)] = yield "SELECT min(id) FROM t"
        return job if (yield f"DELETE FROM t WHERE id = {job} RETURNING id") else None

    def holds(self, query, results):
        return sorted(results + [job for (job,) in query("SELECT id FROM t")]) == list(JOBS)


class ClaimBySkipLocked:
    schema = ClaimByDelete.schema

    def request(self, dice, tag):
        job = "SELECT id FROM t WHERE v = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
        if dice.random() < 0.7:  # or else it is a subquery
            [(job,)] = yield job
        return (yield f"UPDATE t SET v = {tag} WHERE id = ({job}) RETURNING *")[0]

    def holds(self, query, results):
        return sorted(results) == query("SELECT * FROM t WHERE v <> 0 ORDER BY id")


class CheckedStock:
    schema = "CREATE TABLE t(v INTEGER CHECK(v >= 0)); INSERT INTO t VALUES(10)"

    def request(self, dice, tag):
        amount = dice.randint(1, 4)
        if not (yield f"SELECT v FROM t WHERE v >= {amount}"):
            return None
        yield f"UPDATE t SET v = v - {amount}"
        return amount

    def holds(self, query, results):
        return query("SELECT v FROM t WHERE v >= 0") == [(10 - sum(results),)]


class Increment:
    schema = EMPTY + "; INSERT INTO t VALUES(1, 0)"

    def request(self, dice, tag):
        yield "SELECT v FROM t"
        return (yield "UPDATE t SET v = v + 1 RETURNING v")[0][0]

    def holds(self, query, results):
        return sorted(results) == list(range(1, query("SELECT v FROM t")[0][0] + 1))


class VersionColumn(Increment):
    def request(self, dice, tag):
        [(version,)] = yield "SELECT v FROM t"
        return version + 1 if (yield f"UPDATE t SET v = {version + 1} WHERE v = {version} RETURNING id") else None


class LostUpdate(Increment):
    """The control: READ COMMITTED does not keep its invariant."""

    def request(self, dice, tag):
        [(value,)] = yield "SELECT v FROM t"
        yield f"UPDATE t SET v = {value + 1}"
        return value + 1


class Upsert:
    schema = EMPTY

    def request(self, dice, tag):
        key = dice.randrange(3)
        action = dice.choice(["UPDATE SET v = t.v + 1", "NOTHING"])
        return key if (yield f"INSERT INTO t VALUES({key}, 1) ON CONFLICT(id) DO {action} RETURNING id") else None

    def holds(self, query, results):
        return dict(query("SELECT * FROM t")) == Counter(results)


class Transfer:
    schema = EMPTY + "; INSERT INTO t VALUES(0, 10), (1, 10), (2, 10)"

    def request(self, dice, tag):
        [(total,)] = yield "SELECT sum(v) FROM t"
        source, target = dice.sample(range(3), 2)
        balances = dict((yield f"SELECT * FROM t WHERE id IN ({source}, {target}) ORDER BY id FOR UPDATE"))
        amount = min(dice.randint(1, 9), balances[source])
        yield f"UPDATE t SET v = {balances[source] - amount} WHERE id = {source}"
        yield f"UPDATE t SET v = {balances[target] + amount} WHERE id = {target}"
        return total, {source: -amount, target: amount}

    def holds(self, query, results):
        balances = {account: 10 + sum(changes.get(account, 0) for _, changes in results) for account in range(3)}
        return all(total == 30 for total, _ in results) and dict(query("SELECT * FROM t WHERE v >= 0")) == balances


class ReplacedParent:
    """The ID of a deleted row must never lead to its successor."""

    schema = f"""CREATE TABLE t(id {GENERATED_KEY}, v INTEGER); INSERT INTO t(v) VALUES(0);
        CREATE TABLE child(parent INTEGER REFERENCES t ON DELETE CASCADE, v INTEGER)"""

    def request(self, dice, tag):
        [(key, name)] = yield "SELECT * FROM t"
        if dice.random() < 0.5:
            yield f"INSERT INTO child VALUES({key}, {name})"
            return (yield f"SELECT v FROM t WHERE id = {key}") == [(name,)]
        if deleted := (yield f"DELETE FROM t WHERE id = {key} RETURNING v"):
            yield f"INSERT INTO t(v) VALUES({tag})"
        return deleted in ([], [(name,)])

    def holds(self, query, results):
        return all(results) and not query("SELECT * FROM child EXCEPT SELECT * FROM t")


class ReadAfterWrite:
    schema = f"CREATE TABLE t(id {GENERATED_KEY}, v INTEGER)"

    def request(self, dice, tag):
        before = yield "SELECT * FROM t ORDER BY id"
        [row] = yield f"INSERT INTO t(v) VALUES({tag}) RETURNING *"
        return row, before, (yield "SELECT * FROM t ORDER BY id")

    def holds(self, query, results):
        stored = query("SELECT * FROM t ORDER BY id")
        saw_own_and_committed = all({row, *before} <= set(after) <= set(stored) for row, before, after in results)
        return saw_own_and_committed and sorted(row for row, _, _ in results) == stored


PATTERNS = [
    UniqueGuard(),
    GetOrCreate(),
    ClaimByDelete(),
    ClaimBySkipLocked(),
    CheckedStock(),
    Increment(),
    VersionColumn(),
    Upsert(),
    Transfer(),
    ReplacedParent(),
    ReadAfterWrite(),
]
