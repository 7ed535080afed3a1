"""Decides whether a statement changes the same rows in batches as it does when it runs once. Pure.

It does if its range assigns each row to exactly one batch, and no batch changes what a later one reads. The decision
rests on the text of the statement and the schema, and a statement that it does not understand is not split.
The shell has the same rules in backfill_rules.cc; backfill_rules_test.py compares both with plain SQLite.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from .._protocol.statement import _CHANGES, _TOKEN, _unquoted, folded

# Its parameter is a table. A foreign key action is returned as the trigger that would do the same, and a full-text
# table with external content as a view. 'stores' has the columns that keep an inserted integer distinct from all
# others, unless the table can replace rows. Its text is the affinity, or empty if a collation may apply.
SCHEMA_QUERY = r"""
SELECT type, tbl_name, sql FROM sqlite_schema WHERE type IN ('view', 'trigger')
UNION ALL SELECT 'trigger', k."table", format('DELETE BEGIN ' ||
    iif(k.on_delete = 'CASCADE', 'DELETE FROM "%w"', 'UPDATE "%w" SET "%w"'), s.name, k."from")
  FROM sqlite_schema s, pragma_foreign_key_list(s.name) k
  WHERE s.type = 'table' AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')
UNION ALL SELECT 'trigger', k."table", format('UPDATE OF "%w" BEGIN UPDATE "%w" SET "%w"',
    coalesce(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1)), s.name, k."from")
  FROM sqlite_schema s, pragma_foreign_key_list(s.name) k
  WHERE s.type = 'table' AND k.on_update NOT IN ('NO ACTION', 'RESTRICT')
UNION ALL SELECT 'view', v.name, format('SELECT * FROM "%w"', s.name) FROM sqlite_schema v, sqlite_schema s
  WHERE v.type = 'table' AND NOT v.rootpage AND s.type IN ('table', 'view')
    AND v.sql REGEXP '(?i)[(,]\s*content\s*=\s*\W?\Q' || s.name || '\E\W'
UNION ALL SELECT DISTINCT 'aggregate', name, '' FROM pragma_function_list WHERE type <> 's'
UNION ALL SELECT 'not null', name, '' FROM pragma_table_xinfo(?1) WHERE "notnull"
UNION ALL SELECT 'unique', i.name, coalesce(c.name, '') FROM pragma_index_list(?1) i, pragma_index_info(i.name) c
  WHERE i."unique" AND NOT i.partial
UNION ALL SELECT 'stores', c.name, CASE WHEN s.sql REGEXP '(?i)\bcollate\b' THEN ''
    WHEN c.type REGEXP '(?i)int' THEN 'numeric' WHEN c.type REGEXP '(?i)char|clob|text' THEN 'text'
    WHEN c.type REGEXP '(?i)^$|blob' THEN 'blob' ELSE 'numeric' END
  FROM sqlite_schema s, (SELECT name, type FROM pragma_table_info(?1) UNION ALL SELECT 'rowid', 'int') c
  WHERE s.type = 'table' AND s.name = ?1 COLLATE NOCASE AND s.sql NOT REGEXP '(?i)\breplace\b'
    AND (s.rootpage OR c.name = 'rowid' AND s.sql REGEXP '(?i)using\s+fts')
    AND c.type NOT REGEXP '(?i)real|floa|doub|any'
UNION ALL SELECT 'column', name, CASE WHEN hidden > 1 THEN 'generated'
    WHEN pk = 0 OR (SELECT max(pk) FROM pragma_table_xinfo(?1)) > 1 THEN 'plain'
    WHEN EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk') THEN 'primary' ELSE 'rowid' END
  FROM pragma_table_xinfo(?1)
"""

ROWID = "ROWID"
_COMPOUNDS = ("UNION", "INTERSECT", "EXCEPT")
_CLAUSES = (
    *_COMPOUNDS,
    "SET",
    "SELECT",
    "FROM",
    "WHERE",
    "GROUP",
    "HAVING",
    "ORDER",
    "LIMIT",
    "ON CONFLICT",
    "RETURNING",
)


class Plan(NamedTuple):
    key: str  # the column of the range, in upper case; ROWID also for its aliases, and if there is none
    obstacle: str  # why the statement must run as one batch; empty: it can be split


@dataclass(frozen=True)
class _Term:
    word: str  # in upper case; empty for a quoted name, "'" for a string, and "(" for a group in parentheses
    name: str = ""  # in upper case, without quotes
    items: tuple["_Term", ...] = ()  # of a group


_Terms = Sequence[_Term]


class _Column(NamedTuple):
    qualifier: str
    name: str


class _Change(NamedTuple):
    verb: str  # INSERT also for REPLACE
    table: str
    alias: str
    events: frozenset[str]  # the triggers that it can fire
    assigned: frozenset[str]


class Schema:
    def __init__(self, table: str, rows: Iterable[Sequence[str]]) -> None:
        """`rows` is the result of SCHEMA_QUERY."""
        self.table = folded(table)
        self._rows = [(kind, folded(name), text) for kind, name, text in rows]

    def texts(self, kind: str, name: str) -> list[str]:
        return [text for own_kind, own_name, text in self._rows if (own_kind, own_name) == (kind, name)]

    def names(self, kind: str) -> list[str]:
        return [name for own_kind, name, _ in self._rows if own_kind == kind]

    def key(self, column: str) -> str:
        """The one name of a column of the table. Empty if there is no such column."""
        kinds = self.texts("column", column)
        if kinds == ["rowid"] or not kinds and column in (ROWID, "OID", "_ROWID_"):
            return ROWID
        return column if kinds else ""


def has_bare_or(sql: str) -> bool:
    words = _words(_parse(sql))
    return "WHERE" in words and "OR" in words[words.index("WHERE") :]


def plan(sql: str, schema: Schema, schema_of: Callable[[str], Schema]) -> Plan:
    statement = _parse(sql)
    change = _change(statement)
    if change is None:
        return Plan(ROWID, "it changes no table")
    scope, member = _scope(statement)
    key = _key_of(_range(scope), scope, schema)
    if not key or sum(word in (":first", ":last") for word in _TOKEN.findall(sql)) != 2:
        return Plan(ROWID, "its range is not a single condition on a column of the table, joined to the others by AND")
    only_inserts = change.events == {"INSERT"} and scope is statement
    lookups = _CopyLookups(statement, schema, schema_of(change.table), key).count() if only_inserts else 0
    obstacle = (
        _shape_obstacle(statement, scope, key, schema)
        or _combination_obstacle(scope, key, schema)
        or _membership_obstacle(change, scope, member, key, schema)
        or _dependency_obstacle(statement, change, scope is not statement, key, schema, lookups)
    )
    return Plan(key, obstacle)


def _scope(statement: _Terms) -> tuple[_Terms, _Column | None]:
    """The statement whose WHERE should have the range: `statement`, or the subquery of its `COLUMN IN (SELECT ...)`."""
    for condition in _conditions(statement):
        member, subquery = _column(condition[:-2]), condition[-1].items
        if member and condition[-2].word == "IN" and _words(subquery[:1]) == ["SELECT"] and _range(subquery):
            return subquery, member
    return statement, None


def _range(scope: _Terms) -> _Column | None:
    def compared(*words: str) -> _Column | None:
        found = (one for one in _conditions(scope) if tuple(_words(one[-len(words) :])) == words)
        return _column(next(found, ())[: -len(words)])

    lower = compared(">", "=", ":first")
    return compared("BETWEEN", ":first", "AND", ":last") or (lower if lower == compared("<", "=", ":last") else None)


def _key_of(column: _Column | None, scope: _Terms, schema: Schema) -> str:
    """Empty unless it is a column of the table. In an UPDATE, a row of FROM can be joined to any changed row."""
    change = _change(scope)
    tables = [(change.table, change.alias)] if change and change.verb != "INSERT" else _sources(_clause(scope, "FROM"))
    aliases = [alias for table, alias in tables if table == schema.table]
    return schema.key(column.name) if column and aliases and column.qualifier in ("", aliases[0]) else ""


def _shape_obstacle(statement: _Terms, scope: _Terms, key: str, schema: Schema) -> str:
    words = _words(statement)
    verb_at = next(at for at, word in enumerate(words) if word in _CHANGES)
    if any(term.name == schema.table for term in statement[:verb_at]):
        return "its WITH clause hides the table"
    if schema.texts("column", key) == ["generated"]:
        return "its range is on a generated column"
    resolves_conflicts = words[verb_at] == "REPLACE" or words[verb_at + 1] == "OR" or "ON CONFLICT" in words
    if resolves_conflicts and key != ROWID and schema.texts("column", key) != ["primary"]:
        return "its conflict clause depends on the order of the rows"
    return _combination_obstacle(statement, "", schema) if scope is not statement else ""


def _combination_obstacle(scope: _Terms, key: str, schema: Schema) -> str:
    def begins_with_key(keyword: str) -> bool:
        first = _split(_clause(scope, keyword)[1:], ",")[0]
        return bool(key) and _key_of(_column(first), scope, schema) == key

    words, results = _words(scope), _clause(scope, "SELECT")
    for keyword in (*_COMPOUNDS, "LIMIT", "DISTINCT", "GROUP", "ORDER"):
        if keyword in words and not (keyword in ("GROUP", "ORDER") and begins_with_key(keyword)):
            return f"its {keyword} applies to all rows together"
    for terms in _expressions([*results, *_clause(scope, "ORDER")]):
        for term, after in zip(terms, terms[1:], strict=False):
            is_scalar = term.name in ("MIN", "MAX") and "," in _words(after.items)
            is_aggregate = after.word == "(" and schema.texts("aggregate", term.name) and not is_scalar
            if after.word == "OVER" or is_aggregate and "GROUP" not in words:
                return "it has an aggregate or window function"
    return ""


def _membership_obstacle(change: _Change, scope: _Terms, member: _Column | None, key: str, schema: Schema) -> str:
    if member is None:
        return ""
    selects_key = _key_of(_column(_clause(scope, "SELECT")), scope, schema) == key
    if change.table == schema.table:
        once = selects_key and schema.key(member.name) == key
    else:
        once = change.verb == "DELETE" or selects_key and member.name not in change.assigned
    return "" if once else "a row can belong to several batches"


def _dependency_obstacle(
    statement: _Terms, change: _Change, in_subquery: bool, key: str, schema: Schema, lookups: int
) -> str:
    if change.table == schema.table and (change.verb == "INSERT" or key in map(schema.key, change.assigned)):
        return "it can move or add rows to later batches"
    read = list(_tables_read(statement))
    if change.verb == "DELETE" and change.table in read:
        read.remove(change.table)
    if in_subquery or change.verb == "INSERT":
        read.remove(schema.table)
    for at, name in enumerate(read):  # which grows
        if name not in read[:at]:
            read += [table for view in schema.texts("view", name) for table in _tables_read(_parse(view))]
    if read.count(change.table) > lookups:
        return "it reads other rows of the table that it changes"
    scanned = (schema.table,) if change.verb == "INSERT" else (schema.table, change.table)
    for effect, of_own_row in _side_effects(change, key, schema):
        also_deletes = effect.verb == change.verb == "DELETE" and effect.table == change.table
        if effect.table in read or effect.table in scanned and not of_own_row and not also_deletes:
            return "a trigger or foreign key action changes rows that it reads"
    return ""


_Pairs = list[tuple[_Column | None, _Column | None]]  # of the target and the source


class _CopyLookups:
    """Finds where an INSERT ... SELECT reads its target only to look up the copy of the current row, by a key that it
    copies unchanged. No other batch inserts that key, so the lookup finds what it would in the whole statement."""

    def __init__(self, statement: _Terms, source: Schema, target: Schema, key: str) -> None:
        self._statement, self._source, self._target, self._key = statement, source, target, key
        self._from = _clause(statement, "FROM")
        self._tables = _sources(self._from)
        self._alias = next(alias for table, alias in self._tables if table == source.table)

    def count(self) -> int:
        if {"RIGHT", "FULL"} & set(_words(self._from)):
            return 0
        conditions = [part for one in _conditions(self._statement) for part in _expressions(one)]
        subqueries = [self._selects(one, at) for one in conditions for at in range(len(one))]
        return sum(map(self._joins, _split(self._from, "JOIN"))) + sum(subqueries)

    def _joins(self, item: _Terms) -> bool:
        item = _split(item, ",")[0]
        while item and item[-1].word in ("LEFT", "OUTER", "INNER", "CROSS", "NATURAL"):
            item = item[:-1]  # these belong to the next join
        on = next((at for at, term in enumerate(item[:-1]) if term.word in ("ON", "USING")), None)
        if on is None:
            return False
        pairs = _equalities(_conjuncts(item[on + 1 :]))
        if item[on].word == "USING" and len(self._tables) == 2:
            names = [term.name for term in item[on + 1].items[::2]]
            pairs += [(_Column("", name), _Column(self._alias, name)) for name in names]
        return self._finds_copy(item[:on], pairs)

    def _selects(self, condition: _Terms, at: int) -> bool:
        query = condition[at].items
        words, result, tables = _words(query), _clause(query, "SELECT"), _clause(query, "FROM")
        if words[:1] != ["SELECT"] or set(_COMPOUNDS) & set(words):
            return False
        # An unqualified name can mean an alias in the result.
        pairs = [pair for pair in _equalities(_conditions(query)) if len(result) == 1 or pair[1] and pair[1].qualifier]
        if self._finds_copy(tables, pairs):
            return True
        is_not_in = at == len(condition) - 1 and _words(condition[-3:-1]) == ["NOT", "IN"]
        if not is_not_in or {"GROUP", "HAVING", "ORDER", "LIMIT"} & set(words):
            return False
        result = result[1:] if _words(result[:1]) == ["DISTINCT"] else result
        return self._finds_copy(tables, [(_column(result), _column(condition[:-3]))], not_in=True)

    def _finds_copy(self, from_clause: _Terms, pairs: _Pairs, *, not_in: bool = False) -> bool:
        source, target, tables = self._source, self._target, _sources(from_clause)
        if [table for table, _ in tables] != [target.table] or {",", "JOIN", "("} & set(_words(from_clause)):
            return False
        alias, matched = tables[0][1], set()
        for copy, original in pairs:
            if not copy or not original or copy.qualifier not in ("", alias):
                continue
            is_hidden = alias == self._alias if original.qualifier else target.key(original.name)
            to, key = target.key(copy.name), self._source_key(original)
            affinity = target.texts("stores", to)
            if is_hidden and not not_in or not key or not affinity or self._origin_of(to) != key:
                continue
            if key in (self._key, ROWID):
                return True
            # A copied NULL would decide NOT IN for all later rows, or become a new rowid.
            null_is_safe = not not_in and to != ROWID or source.texts("not null", key)
            if null_is_safe and affinity[0] and affinity == source.texts("stores", key):
                matched.add(key)
        return any(set(map(folded, source.texts("unique", index))) <= matched for index in source.names("unique"))

    def _origin_of(self, column: str) -> str:
        """The column of the source that the statement stores in this column of the target. Empty if there is none."""
        source, target = self._source, self._target
        head = _split(_split(self._statement, "SELECT")[0], "INTO")[-1]
        if not head or "WITH" in _words(head):
            return ""
        stored = [name for name in target.names("column") if target.texts("column", name) != ["generated"]]
        columns = list(map(target.key, [term.name for term in head[-1].items[::2]] or stored))
        values: list[str] = []
        for result in _split(_clause(self._statement, "SELECT"), ","):
            value = result[:-2] if _words(result[-2:-1]) == ["AS"] else result
            if _words(value[-1:]) != ["*"]:
                values.append(self._source_key(_column(value)))
            elif value[0].name == self._alias if value[1:] else not self._tables[1:] and "(" not in _words(self._from):
                values += map(source.key, source.names("column"))
            else:
                break
        return dict(zip(columns, values, strict=False)).get(column, "") if columns.count(column) == 1 else ""

    def _source_key(self, column: _Column | None) -> str:
        return self._source.key(column.name) if column and column.qualifier in ("", self._alias) else ""


def _equalities(conditions: Iterable[_Terms]) -> _Pairs:
    pairs: _Pairs = []
    for left, *between, right in (sides for one in conditions if len(sides := _split(one, "=")) in (2, 3)):
        if not any(between):
            pairs += [(_column(left), _column(right)), (_column(right), _column(left))]
    return pairs


def _side_effects(change: _Change, key: str, schema: Schema) -> Iterator[tuple[_Change, bool]]:
    """What triggers change, and whether that is only the row that the statement itself has just changed."""
    causes = [(change, change.table == schema.table)]
    for cause, is_own_row in causes:  # which grows
        for trigger in map(_parse, schema.texts("trigger", cause.table)):
            words = _words(trigger)
            head, body = trigger[: words.index("BEGIN")], trigger[words.index("BEGIN") + 1 :]
            at = next(at for at, word in enumerate(words) if word in ("INSERT", "UPDATE", "DELETE"))
            watched = {term.name for term in _split(head[at + 2 :], "ON")[0]} if words[at + 1] == "OF" else None
            if words[at] not in cause.events or watched and not (watched - {","}) & cause.assigned:
                continue
            for step in _split(body, ";"):
                if effect := _change(step):
                    found = (effect, is_own_row and _updates_own_row(step, effect, key, schema))
                    if found not in causes:
                        causes.append(found)
                    yield found


def _updates_own_row(step: _Terms, effect: _Change, key: str, schema: Schema) -> bool:
    if effect.verb != "UPDATE" or effect.table != schema.table or key in map(schema.key, effect.assigned):
        return False
    for condition in _conditions(step):
        sides = _split(condition, "=")
        left, right = _column(sides[0]), _column(sides[-1])
        if len(sides) == 2 and left and right and left.name == right.name:
            is_unique = schema.key(left.name) == ROWID or schema.texts("column", left.name) == ["primary"]
            if is_unique and (left.qualifier in ("NEW", "OLD")) != (right.qualifier in ("NEW", "OLD")):
                return True
    return False


def _change(statement: _Terms) -> _Change | None:
    words = _words(statement)
    at = next((at for at, word in enumerate(words) if word in (*_CHANGES, "SELECT")), None)
    if at is None or words[at] == "SELECT":
        return None
    verb = "INSERT" if words[at] == "REPLACE" else words[at]
    events = {verb, *["DELETE"] * ("REPLACE" in words[at : at + 3]), *["UPDATE"] * ("SET" in words)}
    at += 3 if words[at + 1 : at + 2] == ["OR"] else 1
    at += verb != "UPDATE"  # INTO or FROM
    at += 2 * (words[at + 1 : at + 2] == ["."])
    if at >= len(words):
        return None
    alias = statement[at + 2 :][:1] if words[at + 1 : at + 2] == ["AS"] else ()
    targets = [part[0] for terms in _clauses(statement, "SET") for part in _split(terms, ",") if part]
    assigned = {term.name for target in targets for term in (target.items or [target])}
    return _Change(verb, statement[at].name, (*alias, statement[at])[0].name, frozenset(events), frozenset(assigned))


def _sources(terms: _Terms) -> list[tuple[str, str]]:
    """The names and aliases in a FROM clause, without those in subqueries."""
    found: list[tuple[str, str]] = []
    for item in (item for part in _split(terms, ",") for item in _split(part, "JOIN") if item):
        if item[0].word == "(":
            found += [] if _is_query(item[0]) else _sources(item[0].items)
            continue
        table, *rest = item[2:] if len(item) > 2 and item[1].word == "." else item
        rest = rest[1:] if _words(rest[:1]) == ["AS"] else rest
        joins = ("ON", "USING", "LEFT", "RIGHT", "FULL", "INNER", "CROSS", "NATURAL", "INDEXED", "NOT", "(")
        found.append((table.name, rest[0].name if rest and rest[0].word not in joins else table.name))
    return found


def _tables_read(terms: _Terms) -> Iterator[str]:
    for clause in _clauses(terms, "FROM"):
        yield from (table for table, _ in _sources(clause))
    for at, term in enumerate(terms):
        if term.word == "IN":
            yield from (table for table, _ in _sources(terms[at + 1 : at + 4])[:1] if terms[at + 1].word != "(")
        yield from _tables_read(term.items)


def _conditions(scope: _Terms) -> list[_Terms]:
    """Those that every row of the statement meets."""
    return _conjuncts(_clause(_split(scope, "ON CONFLICT")[0], "WHERE"))


def _conjuncts(terms: _Terms) -> list[_Terms]:
    parts: list[list[_Term]] = [[]]
    cases = betweens = 0
    for term in terms:
        cases += (term.word == "CASE") - (term.word == "END" and cases > 0)
        word = "" if cases else term.word
        if word == "OR":
            return []
        if word == "AND" and not betweens:
            parts.append([])
        else:
            betweens += (word == "BETWEEN") - (word == "AND")
            parts[-1].append(term)
    found: list[_Terms] = []
    for part in filter(None, parts):
        found += _conjuncts(part[0].items) if _words(part) == ["("] and not _is_query(part[0]) else [part]
    return found


def _column(terms: _Terms) -> _Column | None:
    if len(terms) not in (1, 3, 5) or set(_words(terms[1::2])) - {"."} or terms[-1].word == "'" or "(" in _words(terms):
        return None
    return _Column(terms[-3].name if len(terms) > 1 else "", terms[-1].name)


def _expressions(terms: _Terms) -> Iterator[_Terms]:
    """The terms, and those of their groups other than subqueries."""
    yield terms
    for term in terms:
        if term.items and not _is_query(term):
            yield from _expressions(term.items)


def _clauses(terms: _Terms, keyword: str) -> Iterator[_Terms]:
    for rest in _split(terms, keyword)[1:]:
        yield rest[: next((at for at, term in enumerate(rest) if term.word in _CLAUSES), len(rest))]


def _clause(terms: _Terms, keyword: str) -> _Terms:
    return next(_clauses(terms, keyword), ())


def _split(terms: _Terms, word: str) -> list[_Terms]:
    cuts = [-1, *(at for at, term in enumerate(terms) if term.word == word), len(terms)]
    return [terms[begin + 1 : end] for begin, end in zip(cuts, cuts[1:], strict=False)]


def _is_query(group: _Term) -> bool:
    return bool(group.items) and group.items[0].word in ("SELECT", "WITH", "VALUES")


def _words(terms: _Terms) -> list[str]:
    return [term.word for term in terms]


def _parse(sql: str) -> _Terms:
    """ON CONFLICT becomes one term, and IS DISTINCT FROM becomes IS, so that a keyword always begins its clause."""
    levels: list[list[_Term]] = [[]]
    for token in (match[1] for match in _TOKEN.finditer(sql) if match[1]):
        word = {"'": "'", '"': "", "`": "", "[": "", ":": token}.get(token[0], folded(token))
        before = _words(levels[-1][-2:])
        if word == "(":
            levels.append([])
        elif word == ")" and len(levels) > 1:
            items = tuple(levels.pop())
            levels[-1].append(_Term("(", items=items))
        elif word == "FROM" and before in (["IS", "DISTINCT"], ["NOT", "DISTINCT"]):
            levels[-1].pop()
        elif word == "CONFLICT" and before[-1:] == ["ON"]:
            levels[-1][-1] = _Term("ON CONFLICT")
        else:
            levels[-1].append(_Term(word, _unquoted(token)))
    return levels[0][:-1] if _words(levels[0][-1:]) == [";"] else levels[0]
