"""The schema that a dump describes. Expressions and constraints stay tokens until a table has to be created."""

import re
from collections import defaultdict
from dataclasses import dataclass, field

from .syntax import STRING, TOKEN, Name, after, before, elements, names_in, split, tokenize, unquoted

CLAUSES = ("COLLATE", "CONSTRAINT", "DEFAULT", "GENERATED", "NOT")
OTHER_OBJECTS = re.compile(
    r"CREATE (?:OR REPLACE )?((?:MATERIALIZED )?VIEW|(?:CONSTRAINT |EVENT )?TRIGGER|FUNCTION|PROCEDURE|AGGREGATE"
    r"|RULE|POLICY|EXTENSION|PUBLICATION|SUBSCRIPTION|FOREIGN TABLE) (?:IF NOT EXISTS )?(.*)"
)


@dataclass(frozen=True)
class Type:
    name: str  # a domain is replaced by its base type
    is_array: bool = False
    modifiers: tuple[int, ...] = ()  # a length, or precision and scale
    labels: tuple[str, ...] = ()  # of an enum

    @property
    def kind(self) -> str:
        """The name, or its standard abbreviation, by which other modules look up how to treat the type."""
        if self.is_array or self.labels:
            return "array" if self.is_array else "enum"
        if self.name.endswith(".citext"):
            return "citext"
        if self.name.startswith("interval "):
            return "interval"
        name = self.name.replace(" without time zone", "").replace(" with time zone", "tz")
        return {"character varying": "varchar", "character": "char", "bpchar": "char"}.get(name, name)

    @property
    def length(self) -> int:
        """Of varchar(n) and char(n), and otherwise 0."""
        return self.modifiers[0] if self.modifiers and self.kind in ("varchar", "char") else 0


@dataclass
class Attribute:
    """A column in PostgreSQL, or a domain."""

    type: Type
    not_null: bool = False
    default: list[str] = field(default_factory=list)
    generated: list[str] = field(default_factory=list)
    checks: list[list[str]] = field(default_factory=list)  # of its domains, about VALUE
    collation: str = ""
    owned_sequence: Name = ()

    @property
    def sequence(self) -> Name:
        call = re.fullmatch(rf'\(?"?nextval"?\(+({STRING})[\w:")]*', "".join(self.default))
        return names_in(unquoted(call[1])) if call else self.owned_sequence


@dataclass
class Index:
    is_unique: bool
    definition: list[str]  # after USING


@dataclass
class Table:
    name: Name
    columns: dict[str, Attribute] = field(default_factory=dict)
    constraints: dict[str, list[str]] = field(default_factory=dict)
    indexes: dict[str, Index] = field(default_factory=dict)
    partition_of: Name = ()
    is_ordinary: bool = True  # neither foreign nor with inherited columns


@dataclass
class Sequence:
    increment: int = 1
    position: int | None = None
    is_called: bool = True  # whether the position was handed out


class Catalog:
    def __init__(self) -> None:
        self.tables: dict[Name, Table] = {}
        self.sequences: dict[Name, Sequence] = defaultdict(Sequence)
        self.other_objects: list[tuple[str, Name]] = []  # kind and name
        self.attached_indexes: set[str] = set()  # of partitions, implied by an index of the partitioned table
        self._types: dict[str, Attribute] = {}
        self.doubles_backslashes = False

    def read(self, statement: str) -> None:
        """Ignores statements that define nothing of interest."""
        if self.doubles_backslashes:
            statement = TOKEN.sub(lambda m: m[0].replace("\\\\", "\\") if m[0][0] == "'" else m[0], statement)
        if other := OTHER_OBJECTS.match(statement):
            self.other_objects.append((other[1].lower(), names_in("".join(tokenize(other[2])[:1]))))
        tokens = [token for token in tokenize(statement) if token not in ("ONLY", "UNLOGGED", ";")]
        if tokens[2:5] == ["IF", "NOT", "EXISTS"]:  # from Supabase's CLI
            del tokens[2:5]
        match tokens:
            case ["SET", "standard_conforming_strings", "=", setting]:
                self.doubles_backslashes = setting == "off"
            case ["CREATE", "DOMAIN", name, "AS", *rest]:
                self._types[".".join(names_in(name))] = self._attribute(rest)
            case ["ALTER", "DOMAIN", _, "ADD", "CONSTRAINT", name, *_]:
                self.other_objects.append(("domain constraint", names_in(name)))
            case ["CREATE", "TYPE", name, "AS", "ENUM", body]:
                labels = tuple(unquoted(label[-1]) for label in elements(body))
                self._types[".".join(names_in(name))] = Attribute(Type(name, labels=labels))
            case ["CREATE", "TABLE", name, body, *_] | ["CREATE", "FOREIGN", "TABLE", name, body, *_]:
                self._define_table(
                    Table(names_in(name), is_ordinary=not {"INHERITS", "FOREIGN", "OF"} & {*tokens}), body
                )
            case ["ALTER", "TABLE", name, *rest] if names_in(name) in self.tables:
                self._alter_table(self.tables[names_in(name)], rest)
            case ["CREATE", "INDEX", name, "ON", owner, *_] | ["CREATE", "UNIQUE", "INDEX", name, "ON", owner, *_]:
                if table := self.tables.get(names_in(owner)):
                    table.indexes[unquoted(name)] = Index("UNIQUE" in tokens, after(tokens, "USING"))
            case ["ALTER", "INDEX", _, "ATTACH", "PARTITION", name]:
                self.attached_indexes.update(names_in(name)[-1:])
            case ["CREATE", "SEQUENCE", name, *_]:
                self._define_sequence(names_in(name), statement)
            case ["ALTER", "SEQUENCE", name, "OWNED", "BY", owner]:
                path = names_in(owner)
                if (table := self.tables.get(path[:-1])) and path[-1] in table.columns:
                    table.columns[path[-1]].owned_sequence = names_in(name)
            case ["SELECT", "pg_catalog.setval", body]:
                if call := re.fullmatch(rf"\(({STRING}), (-?\d+), (true|false)\)", body):
                    sequence = self.sequences[names_in(unquoted(call[1]))]
                    sequence.position, sequence.is_called = int(call[2]), call[3] == "true"

    def root(self, table: Table) -> Table:
        return self.root(self.tables[table.partition_of]) if table.partition_of else table

    def type_of(self, tokens: list[str]) -> Type:
        return self._attribute(tokens).type

    def _base(self, tokens: list[str]) -> Attribute:
        """What a column gets from its type alone."""
        name = " ".join(".".join(names_in(token)) for token in tokens if token[0] not in "([")
        modifiers = tuple(int(n) for token in tokens if token[0] == "(" for n in re.findall(r"-?\d+", token))
        base = self._types.get(name, Attribute(Type(name, modifiers=modifiers)))
        if any(token[0] == "[" for token in tokens):
            # The elements of an array of a domain over an array are array literals.
            element = Type("text") if base.type.is_array else base.type
            return Attribute(Type(element.name, is_array=True, modifiers=element.modifiers))
        return base

    def _attribute(self, tokens: list[str]) -> Attribute:
        base = self._base(before(tokens, (*CLAUSES, "NULL")))
        return Attribute(
            base.type,
            not_null=base.not_null or ("NOT", "NULL") in zip(tokens, tokens[1:], strict=False),
            default=before(after(tokens, "DEFAULT"), CLAUSES) or base.default,
            generated=after(after(tokens, "GENERATED"), "AS")[:1],
            checks=base.checks + [part[:1] for part in split(tokens, "CHECK")[1:]],
            collation="".join(after(tokens, "COLLATE")[:1]) or base.collation,
        )

    def _define_table(self, table: Table, body: str) -> None:
        for first, *rest in elements(body):
            if first == "CONSTRAINT" and rest:
                table.constraints[unquoted(rest[0])] = rest[1:]
            else:
                table.columns[unquoted(first)] = self._attribute(rest)
        if table.name:
            self.tables[table.name] = table

    def _alter_table(self, table: Table, action: list[str]) -> None:
        match action:
            case ["ADD", "CONSTRAINT", name, *rest]:
                table.constraints[unquoted(name)] = rest
            case ["ATTACH", "PARTITION", name, *_] if names_in(name) in self.tables:
                self.tables[names_in(name)].partition_of = table.name
            case ["ALTER", "COLUMN", name, "SET", "DEFAULT", *rest] if unquoted(name) in table.columns:
                table.columns[unquoted(name)].default = rest
            case ["ALTER", "COLUMN", name, "ADD", "GENERATED", *_, options] if unquoted(name) in table.columns:
                sequence = names_in("".join(after(tokenize(options[1:-1]), "NAME")[:1]))
                table.columns[unquoted(name)].owned_sequence = sequence
                self._define_sequence(sequence, options)

    def _define_sequence(self, name: Name, options: str) -> None:
        if increment := re.search(r"INCREMENT BY (-?\d+)", options):
            self.sequences[name].increment = int(increment[1])
