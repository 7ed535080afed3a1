"""The layer of the compiler that handles bound values.

SQLAlchemy reuses a compiled statement for other values, so the other layers never read a parameter themselves.
derive() binds a function of its value. constant() returns the value, and specialize() then compiles the statement
again when it is executed with another one.
"""

import json
from collections.abc import Sequence
from typing import Any

import sqlalchemy as sa
from sqlalchemy.dialects import postgresql
from sqlalchemy.util import LRUCache

from .._errors import DataError
from . import analysis, kinds, values
from .plain import LockingCompiler

_LIST_LENGTH_MAX = 500  # a statement can have many lists, but only 32,766 parameters
_VARIANTS_MAX = 16
_INTEGER_LIMITS = {sa.SmallInteger: 2**15, sa.Integer: 2**31}  # a reflected INTEGER may have been a bigint


class _PackedList(str):
    """A JSON array of values that are already encoded."""


class ParameterCompiler(LockingCompiler):
    def __init__(self, dialect: Any, statement: Any, *arguments: Any, constants: Any = None, **options: Any) -> None:
        self._constants: dict[str, Any] = dict(constants or {})
        self._derived: dict[str, tuple[str, values.Processor]] = {}
        self._arguments = (dialect, statement, *arguments), options
        self._variants: LRUCache[str, ParameterCompiler] = LRUCache(_VARIANTS_MAX)
        super().__init__(dialect, statement, *arguments, **options)
        self._own_variant = repr(self._constants)  # the application can change a document later
        for bind, name in self.bind_names.items():
            if bind.type._isnull:
                self._bind_processors.setdefault(name, values.encode_untyped)
            elif bind._is_crud and kinds.of_type(bind.type) in ("integer", "numeric", "text"):
                self._bind_processors[name] = self._fitting_encoder(bind.type)  # type: ignore[assignment]

    def _encoder(self, type_: Any) -> values.Processor:
        return type_._cached_bind_processor(self.dialect) or (values.encode_untyped if type_._isnull else lambda x: x)

    def _fitting_encoder(self, type_: Any) -> values.Processor:
        encode, stored = self._encoder(type_), kinds.stored_type(type_)
        limit = None if type_._variant_mapping else _INTEGER_LIMITS.get(type(type_))

        def fit(value: Any) -> Any:
            value = values.fit(stored, encode(value))
            if limit and isinstance(value, int) and not -limit <= value < limit:
                raise DataError("integer out of range")
            if isinstance(value, str) and (length := getattr(stored, "length", None)):
                if value[length:].strip(" "):
                    raise DataError(f"value too long for type character varying({length})")
                return value[:length]
            return value

        return fit

    def _register(self, bind: Any) -> str:
        """Makes construct_params() find the value of a parameter that the SQL does not mention."""
        is_new = bind not in self.post_compile_params
        self.visit_bindparam(bind, skip_bind_expression=True)
        if is_new:
            self.post_compile_params -= {bind}  # executemany() would reject the list
        return str(self.bind_names[bind])

    def constant(self, element: Any, construct: str, is_encoded: bool, options: dict[str, Any]) -> Any:
        element = analysis.unwrap(element)
        if isinstance(element, sa.Cast) and kinds.of_type(element.type) in (*kinds.JSON, "array"):
            element = analysis.unwrap(element.clause)
        if isinstance(element, postgresql.array):
            return [self.constant(part, construct, is_encoded, options) for part in element.clauses]
        if (text := analysis.raw_sql(element)) and analysis.kind_of(element) in ("literal", "integer"):
            return text[1:-1].replace("''", "'") if text[0] == "'" else int(text)
        if not isinstance(element, sa.BindParameter):
            kinds.refuse(f"{construct} with a computed argument", "pass a Python value")
        value = element.effective_value
        if not options.get("literal_binds"):
            name = self._register(element)
            if element.required and name not in self._constants:
                self._constants[name] = ...  # unlike any value, so that specialize() compiles again
            value = self._constants.setdefault(name, value)
        if value is ...:
            return None
        return self._encoder(element.type)(value) if is_encoded else value

    def specialize(self, parameter_sets: Sequence[Any], extracted: Any, collected: Any) -> "ParameterCompiler":
        """The compiled statement for one execution."""
        if not self._constants:
            return self
        variants = {}
        for given in parameter_sets or [{}]:
            bound = self.construct_params({**(collected or {}), **given}, extracted, escape_names=False)
            constants = {name: bound[name] for name in self._constants}
            variants[repr(constants)] = constants
        key, constants = variants.popitem()
        if variants:
            kinds.refuse("executemany() with varying JSON operands, fields, zones or regular expressions")
        compiled: ParameterCompiler | None = self if key == self._own_variant else self._variants.get(key)
        if compiled is None:
            arguments, options = self._arguments
            compiled = self._variants[key] = type(self)(*arguments, constants=constants, **options)
        return compiled

    def is_derivable(self, element: Any) -> bool:
        is_bound = isinstance(element, sa.BindParameter)
        return is_bound and not element.type.dialect_impl(self.dialect)._has_bind_expression

    def derive(self, bind: Any, convert: values.Processor, options: dict[str, Any]) -> str:
        """A placeholder for a function of the encoded value, or of the list of them."""
        encode = self._encoder(bind.type)

        def compute(value: Any) -> Any:
            return values.nullable(convert)(list(map(encode, value or ())) if bind.expanding else encode(value))

        derived = sa.bindparam(None, None, sa.types.NULLTYPE, expanding=bind.expanding)
        if options.get("literal_binds") or options.get("inlines_values"):
            return self._inline(derived, compute(self.constant(bind, "a parameter", False, options)))
        sql: str = self.process(derived, **options)
        self._derived[self.bind_names[derived]] = self._register(bind), compute
        return sql

    def _inline(self, bind: Any, value: Any) -> str:
        sql: str = self.render_literal_bindparam(bind, render_literal_value=value)
        return f"({sql})" if bind.expanding else sql

    def visit_bindparam(self, bindparam: Any, *arguments: Any, inlines_values: bool = False, **options: Any) -> Any:
        """Unlike literal_binds, inlines_values is safe in a cached statement."""
        if inlines_values:
            return self._inline(bindparam, self.constant(bindparam, "a parameter", False, options))
        return super().visit_bindparam(bindparam, *arguments, **options)

    def construct_params(self, *arguments: Any, **options: Any) -> Any:
        bound = super().construct_params(*arguments, **options)
        for name, (source, compute) in self._derived.items():
            if name in bound:
                bound[name] = compute(bound[source if source in bound else self.escaped_bind_names[source]])
        return bound

    def render_literal_value(self, value: Any, type_: Any) -> Any:
        if value is not None and (type_._isnull or kinds.of_type(type_) in kinds.JSON):
            value = self._encoder(type_)(value)
            type_ = sa.literal(value).type
        return super().render_literal_value(value, type_)

    def _literal_execute_expanding_parameter(self, name: str, parameter: Any, values: Any, **options: Any) -> Any:
        """Sends a long list as one parameter."""
        if len(values or ()) <= _LIST_LENGTH_MAX or parameter.literal_execute or not self.is_derivable(parameter):
            return super()._literal_execute_expanding_parameter(name, parameter, values, **options)
        is_tuple = parameter.type._is_tuple_type
        columns, selected = [], []
        for position, type_ in enumerate(parameter.type.types if is_tuple else [parameter.type]):
            column = list(map(self._encoder(type_), (row[position] for row in values) if is_tuple else values))
            sql = f"value ->> {position}" if is_tuple else "+value"  # without affinity, like a parameter
            selected.append(f"unhex({sql})" if any(isinstance(each, bytes | memoryview) for each in column) else sql)
            columns.append(column)
        rows = list(zip(*columns, strict=True)) if is_tuple else columns[0]
        packed = _PackedList(json.dumps(rows, separators=(",", ":"), default=lambda blob: memoryview(blob).hex()))
        return [(name, packed)], f"SELECT {', '.join(selected)} FROM json_each({self.bindtemplate % {'name': name}})"

    def _process_parameters_for_postcompile(self, *arguments: Any, **options: Any) -> Any:
        state: Any = super()._process_parameters_for_postcompile(*arguments, **options)
        state.processors.update({name: str for name, each in state.parameters.items() if isinstance(each, _PackedList)})
        return state
