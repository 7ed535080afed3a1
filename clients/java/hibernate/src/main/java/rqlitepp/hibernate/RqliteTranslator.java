package rqlitepp.hibernate;

import java.math.BigInteger;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.hibernate.Locking;
import org.hibernate.community.dialect.SQLiteSqlAstTranslator;
import org.hibernate.dialect.temptable.TemporaryTable;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.metamodel.mapping.JdbcMappingContainer;
import org.hibernate.query.common.TemporalUnit;
import org.hibernate.query.sqm.BinaryArithmeticOperator;
import org.hibernate.query.sqm.ComparisonOperator;
import org.hibernate.query.sqm.sql.internal.SqmParameterInterpretation;
import org.hibernate.sql.ast.Clause;
import org.hibernate.sql.ast.tree.SqlAstNode;
import org.hibernate.sql.ast.tree.Statement;
import org.hibernate.sql.ast.tree.expression.Any;
import org.hibernate.sql.ast.tree.expression.BinaryArithmeticExpression;
import org.hibernate.sql.ast.tree.expression.CaseSearchedExpression;
import org.hibernate.sql.ast.tree.expression.CaseSimpleExpression;
import org.hibernate.sql.ast.tree.expression.ColumnReference;
import org.hibernate.sql.ast.tree.expression.DurationUnit;
import org.hibernate.sql.ast.tree.expression.Every;
import org.hibernate.sql.ast.tree.expression.Expression;
import org.hibernate.sql.ast.tree.expression.ExtractUnit;
import org.hibernate.sql.ast.tree.expression.Format;
import org.hibernate.sql.ast.tree.expression.FunctionExpression;
import org.hibernate.sql.ast.tree.expression.JdbcParameter;
import org.hibernate.sql.ast.tree.expression.Literal;
import org.hibernate.sql.ast.tree.expression.Over;
import org.hibernate.sql.ast.tree.expression.SelfRenderingExpression;
import org.hibernate.sql.ast.tree.expression.SqlTuple;
import org.hibernate.sql.ast.tree.predicate.BetweenPredicate;
import org.hibernate.sql.ast.tree.predicate.ComparisonPredicate;
import org.hibernate.sql.ast.tree.predicate.InListPredicate;
import org.hibernate.sql.ast.tree.predicate.InSubQueryPredicate;
import org.hibernate.sql.ast.tree.select.QueryPart;
import org.hibernate.sql.ast.tree.select.QuerySpec;
import org.hibernate.sql.ast.tree.select.SelectStatement;
import org.hibernate.sql.exec.spi.JdbcOperation;
import org.hibernate.sql.exec.spi.JdbcParameterBinder;
import org.hibernate.type.SqlTypes;
import org.hibernate.type.descriptor.jdbc.JavaTimeJdbcType;
import org.hibernate.type.descriptor.jdbc.JdbcType;

/**
 * Renders locking clauses, and gives expressions over decimals and times the results of PostgreSQL. Without the
 * driver's compatibility=postgresql, a value on its way into a column keeps the encoding of earlier releases.
 */
final class RqliteTranslator<T extends JdbcOperation> extends SQLiteSqlAstTranslator<T> {
    /** What happens to a value. A stored one is rendered as in earlier releases, unless that gave a wrong result. */
    private enum Use { STORED, RETURNED, COMPARED }

    /** SQLite's dialect extracts and subtracts these wrongly even if a time is text. */
    private static final Set<TemporalUnit> FAULTY_UNITS =
            Set.of(TemporalUnit.DAY, TemporalUnit.DAY_OF_MONTH, TemporalUnit.WEEK, TemporalUnit.QUARTER);

    private final Times times;
    private Use use;
    /** The aggregate that OVER follows, which must not be wrapped in another function. */
    private Expression windowFunction;

    RqliteTranslator(SessionFactoryImplementor factory, Statement statement, Times times) {
        super(factory, statement);
        this.times = times;
        this.use = statement instanceof SelectStatement ? Use.RETURNED : Use.STORED;
    }

    @Override
    protected LockStrategy determineLockingStrategy(QuerySpec query, Locking.FollowOn followOn) {
        return LockStrategy.CLAUSE; // also with DISTINCT or GROUP BY
    }

    /** The node's constant of {@link SqlTypes}: that of its column, or the more specific one of its mapping. */
    static int type(SqlAstNode node, boolean ofColumn) {
        JdbcType type = jdbcType(node);
        return type == null ? SqlTypes.OTHER : ofColumn ? type.getDdlTypeCode() : type.getDefaultSqlTypeCode();
    }

    private static JdbcType jdbcType(SqlAstNode node) {
        JdbcMappingContainer type = node instanceof Expression value ? value.getExpressionType() : null;
        return type == null || type.getJdbcTypeCount() != 1 || type.getSingleJdbcMapping() == null ? null
                : type.getSingleJdbcMapping().getJdbcType();
    }

    /** Whether the node is a parameter or a literal that the driver encodes in milliseconds, without the option. */
    static boolean isBoundAsNumber(SqlAstNode node) {
        return isBound(node) && Times.kind(node) != null && !(jdbcType(node) instanceof JavaTimeJdbcType);
    }

    private static boolean isDecimal(SqlAstNode node) {
        return SqlTypes.isNumericOrDecimal(type(node, false));
    }

    private static boolean isBound(SqlAstNode value) {
        return value instanceof JdbcParameter || value instanceof SqmParameterInterpretation
                || value instanceof Literal;
    }

    private boolean keepsStoredValue() {
        return use == Use.STORED && !times.storesText();
    }

    private SqlAstNode as(Use inner, SqlAstNode node) {
        return walker -> {
            Use outer = use;
            use = inner;
            node.accept(this);
            use = outer;
        };
    }

    private void compared(SqlAstNode node) {
        as(Use.COMPARED, node).accept(this);
    }

    /** If a time is compared with an operand of an unknown type, that comes from SQLite's functions, and is text. */
    private void compareOthers(Stream<Expression> operands, SqlAstNode test) {
        as(operands.anyMatch(Times::isCalculated) ? Use.STORED : Use.COMPARED, test).accept(this);
    }

    /** The driver binds a decimal as text, which only a numeric column converts. Any text exceeds any number. */
    @Override
    protected void visitParameterAsParameter(JdbcParameter parameter) {
        boolean isDecimal = SqlTypes.isNumericOrDecimal(type(parameter, true));
        if (isDecimal && times.storesText() && parameter.getParameterId() != null) { // only those of HQL have an ID
            addParameterBinder(parameter, textBinder(parameter));
            appendSql("cast(? as numeric)");
        } else {
            boolean needsNumber = isDecimal && (use == Use.COMPARED || getClauseStack().getCurrent() == Clause.ORDER);
            new Sql(needsNumber ? "cast(?1 as numeric)" : "?1", walker -> super.visitParameterAsParameter(parameter))
                    .accept(this);
        }
    }

    /**
     * With the option, the driver rounds all arithmetic of a statement that has a decimal parameter, which would
     * multiply the length of our SQL. So the driver only checks the digits, and then gets the value as text.
     */
    private static JdbcParameterBinder textBinder(JdbcParameter parameter) {
        return (statement, index, bindings, context) -> {
            parameter.getParameterBinder().bindParameterValue(statement, index, bindings, context);
            Object value = bindings.getBinding(parameter).getBindValue();
            statement.setString(index, value instanceof Duration span ? Long.toString(span.toNanos())
                    : Objects.toString(value, null));
        };
    }

    /** Hibernate casts a parameter that it selects. A cast to DATE would reduce '2024-01-02' to 2024. */
    @Override
    protected void renderCasted(Expression value) {
        if (Times.kind(value) == null) {
            super.renderCasted(value);
        } else {
            new Sql("?1", value).accept(this);
        }
    }

    /** The driver encodes a time. SQLite's dialect would write date(2024-01-02), which is date(2021). */
    @Override
    protected void renderLiteral(Literal literal, boolean castParameter) {
        if (Times.kind(literal) == null) {
            super.renderLiteral(literal, castParameter);
        } else {
            getParameterBinders().add(literal);
            appendSql('?');
        }
    }

    @Override
    protected void renderComparison(Expression left, ComparisonOperator operator, Expression right) {
        boolean isEquality = operator == ComparisonOperator.EQUAL || operator == ComparisonOperator.NOT_EQUAL;
        if (right instanceof Any any) {
            compareWithRows(left, operator, any.getSubquery(), false);
        } else if (right instanceof Every every) {
            compareWithRows(left, operator.negated(), every.getSubquery(), true);
        } else if (isEquality && left.getColumnReference() != null && right.getColumnReference() != null
                && Times.kind(left) == Times.kind(right)) {
            super.renderComparison(left, operator, right); // a join needs the indexes of both columns
        } else if (Times.kind(left) != null && Times.kind(right) != null) {
            boolean swaps = left.getColumnReference() == null;
            compareTimes(swaps ? right : left, (swaps ? operator.invert() : operator).sqlText() + "?2",
                    List.of(swaps ? left : right));
        } else if (isEquality && isDecimal(left) && isBound(right)) {
            visitInListPredicate(new InListPredicate(left, List.of(right), operator != ComparisonOperator.EQUAL, null));
        } else if (left instanceof SqlTuple first && right instanceof SqlTuple second && Stream.of(first, second)
                .flatMap(row -> row.getExpressions().stream()).anyMatch(Times::isCalculated)) {
            compared(new Sql("(?1)" + operator.sqlText() + "(?2)", Sql.list(keys(first.getExpressions())),
                    Sql.list(keys(second.getExpressions()))));
        } else {
            compareOthers(Stream.of(left, right), walker -> super.renderComparison(left, operator, right));
        }
    }

    /** The values in a form that sorts correctly, whatever their encoding. */
    private List<SqlAstNode> keys(List<? extends SqlAstNode> values) {
        return values.stream().map(each -> as(Use.COMPARED, Times.kind(each) != null ? times.micros(each, false)
                : isDecimal(each) ? new Sql("cast(?1 as numeric)", each) : each)).toList();
    }

    /** For ANY, and with a negated operator for ALL. SQLite's dialect swaps the operands, and lets NULL satisfy ALL. */
    private void compareWithRows(Expression left, ComparisonOperator operator, SelectStatement rows, boolean isAll) {
        emulateSubQueryRelationalRestrictionPredicate(null, isAll, rows, left, (selections, value, test) ->
                compared(new Sql(isAll ? "(?1) is not 0" : "?1",
                        walker -> renderComparison(value, test, selections.get(0).getExpression()))), operator);
    }

    @Override
    public void visitBetweenPredicate(BetweenPredicate test) {
        if (Times.kind(test.getExpression()) == null) {
            compareOthers(Stream.of(test.getLowerBound(), test.getUpperBound()),
                    walker -> super.visitBetweenPredicate(test));
        } else {
            compareTimes(test.getExpression(), (test.isNegated() ? " not" : "") + " between ?3 and ?4",
                    List.of(test.getLowerBound(), test.getUpperBound()));
        }
    }

    @Override
    public void visitInListPredicate(InListPredicate test) {
        Expression left = test.getTestExpression();
        List<Expression> items = test.getListExpressions();
        String operator = test.isNegated() ? " not in (?2)" : " in (?2)";
        boolean isColumn = left.getColumnReference() != null;
        if (items.isEmpty() || isColumn && items.size() > getDialect().getInExpressionCountLimit()) {
            super.visitInListPredicate(test); // repeating the items could exceed the limit of parameters
        } else if (Times.kind(left) != null) {
            compareTimes(left, operator, items);
        } else if (isColumn && isDecimal(left)) { // also as text, because a TEXT column keeps all digits
            Sql list = Sql.list(items);
            compared(new Sql("?1" + operator, left, new Sql("?1,?2", as(Use.RETURNED, list), list)));
        } else {
            compareOthers(items.stream(), walker -> super.visitInListPredicate(test));
        }
    }

    @Override
    public void visitInSubQueryPredicate(InSubQueryPredicate test) {
        compared(walker -> super.visitInSubQueryPredicate(test));
    }

    @Override
    protected void visitAnsiCaseSimpleExpression(CaseSimpleExpression node, Consumer<Expression> result) {
        Expression value = node.getFixture();
        if (Times.kind(value) == null && !isDecimal(value)) {
            super.visitAnsiCaseSimpleExpression(node, result);
            return;
        }
        var searched = new CaseSearchedExpression(node.getExpressionType());
        node.getWhenFragments().forEach(each -> searched.when(
                new ComparisonPredicate(value, ComparisonOperator.EQUAL, each.getCheckValue()), each.getResult()));
        searched.otherwise(node.getOtherwise());
        visitAnsiCaseSearchedExpression(searched, result);
    }

    /**
     * Numbers sort before text, so each encoding has its own range in an index of the column. The range of the driver's
     * encoding is searched as usual, and only the values in the other range are decoded.
     */
    private void compareTimes(Expression left, String operator, List<Expression> right) {
        boolean isColumn = left.getColumnReference() != null && !operator.contains("distinct"); // which accepts NULL
        boolean hasOneKind = right.stream().allMatch(each -> Times.kind(each) == Times.kind(left));
        boolean isJavaText = !times.storesText() && jdbcType(left) instanceof JavaTimeJdbcType;
        boolean isLocal = times.storesText() && Times.kind(left) != Times.Kind.TIMESTAMP;
        Sql test = test(times.micros(left, isLocal), operator, right, each -> times.micros(each, isLocal));
        if (isColumn && hasOneKind && right.stream().allMatch(RqliteTranslator::isBound)
                && (times.storesText() || isJavaText || isPagedBy(left))) {
            test = test(left, operator, right, each -> each);
        } else if (isColumn && !isJavaText && (hasOneKind || !times.storesText())) {
            boolean matchesOtherRange = operator.startsWith(times.storesText() ? "<" : ">");
            test = new Sql(matchesOtherRange ? "(?1 and (not ?2 or ?3))" : "(?1 and not ?2 or unlikely(?2) and ?3)",
                    test(left, operator, right, each -> isBound(each) ? each : times.encode(each)),
                    new Sql(times.storesText() ? "?1<''" : "?1>=''", left), test);
        }
        compared(test);
    }

    /** In the operator, ?2 stands for all operands on the right, ?3 for the first and ?4 for the last. */
    private static Sql test(Expression left, String operator, List<Expression> right, UnaryOperator<Expression> form) {
        List<Expression> operands = right.stream().map(form).toList();
        return new Sql("?1" + operator, left, Sql.list(operands), operands.get(0), operands.get(operands.size() - 1));
    }

    /** Such a query must stop early in one range of an index, and it could not sort two encodings anyway. */
    private boolean isPagedBy(Expression column) {
        QueryPart query = getQueryPartStack().isEmpty() ? null : getCurrentQueryPart();
        return query != null && hasLimit(query) && query.hasSortSpecifications() && column.getColumnReference()
                .equals(query.getSortSpecifications().get(0).getSortExpression().getColumnReference());
    }

    @Override
    public void visitOver(Over<?> over) {
        windowFunction = over.getExpression();
        SqlAstNode plain = walker -> super.visitOver(over);
        (isDecimalSum(windowFunction) && !keepsStoredValue() ? rounded(plain) : plain).accept(this);
    }

    @Override
    public void visitSelfRenderingExpression(SelfRenderingExpression node) {
        SqlAstNode corrected = node instanceof FunctionExpression call ? correct(call) : null;
        (corrected != null ? corrected : asIs(node)).accept(this);
    }

    private SqlAstNode asIs(SqlAstNode function) {
        return walker -> super.visitSelfRenderingExpression((SelfRenderingExpression) function);
    }

    /** Null if SQLite's dialect is right. The names are those of SQL, in which least() is min(). */
    private SqlAstNode correct(FunctionExpression call) {
        List<? extends SqlAstNode> arguments = call.getArguments();
        String name = call.getFunctionName();
        boolean needsKeys = Times.kind(call) != null || isDecimal(call);
        if (name.matches("min|max") && arguments.size() > 1 && keepsStoredValue()) {
            return needsKeys ? chosen(name, arguments) : null;
        } else if (Times.isCalculated(call)) {
            return keepsStoredValue() ? times.encodeForStorage(call) : times.encode(call);
        } else if (arguments.stream().anyMatch(Format.class::isInstance)) {
            throw new UnsupportedOperationException("rqlite++ lacks format(); use extract()");
        }
        return switch (name) {
            case "extract" -> arguments.get(0) instanceof ExtractUnit field // or it is the column of an offset
                    ? field(call, field.getUnit() == TemporalUnit.SECOND || FAULTY_UNITS.contains(field.getUnit()),
                            times.extract(arguments)) : null;
            case "timestampdiff" -> field(call, FAULTY_UNITS.contains(((DurationUnit) arguments.get(0)).getUnit()),
                    times.difference(arguments));
            case "coalesce" -> keepsStoredValue() || arguments.stream().noneMatch(Times::isCalculated) ? null
                    : new Sql("coalesce(?1)", Sql.list(arguments.stream().map(times::encode).toList()));
            case "cast" -> cast(call, arguments.get(0));
            case "concat" -> arguments.stream().noneMatch(each -> Times.kind(each) != null) ? null
                    : arguments.stream().map(each -> Times.kind(each) == null ? each : asText(each))
                            .reduce((first, second) -> new Sql("(?1||?2)", first, second)).orElseThrow();
            case "sum", "avg" -> isDecimalSum(call) && call != windowFunction && !keepsStoredValue() ? rounded(call)
                    : null;
            // The nearest double of a half, such as 4.005, can be just below it.
            case "round" -> isDecimal(arguments.get(0)) && arguments.size() == 2 && !keepsStoredValue()
                    ? new Sql("round(?1*1.0000000000000004,?2)", arguments.get(0), arguments.get(1)) : null;
            case "min", "max" -> as(Use.COMPARED, arguments.size() > 1 ? Sql.extreme(name, arguments) : asIs(call));
            case "nullif" -> !needsKeys ? null : new Sql("iif(?1,null,?2)", new ComparisonPredicate(
                    (Expression) arguments.get(0), ComparisonOperator.EQUAL, (Expression) arguments.get(1)),
                    arguments.get(0));
            // SQLite's own functions need the clock as text.
            case "date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff", "sql" ->
                as(Use.STORED, asIs(call));
            default -> null;
        };
    }

    /** The least or the greatest value, in its own encoding. */
    private Sql chosen(String name, List<? extends SqlAstNode> values) {
        List<SqlAstNode> keys = keys(values);
        Sql branches = new Sql("");
        for (int i = 0; i < keys.size(); i++) {
            branches = new Sql("?1 when ?2 then ?3", branches, keys.get(i), values.get(i));
        }
        return new Sql("case " + name + "(?1)?2 end", Sql.list(keys), branches);
    }

    /** A field or a difference of times. If it is stored, it comes from SQLite's dialect wherever that can give it. */
    private SqlAstNode field(FunctionExpression call, boolean isFaulty, Sql exact) {
        if (!keepsStoredValue()) {
            return exact;
        }
        Sql decoded = SqlTypes.isIntegral(type(call, true)) ? new Sql("cast(?1 as integer)", exact) : exact;
        SqlAstNode result = asIs(call);
        for (SqlAstNode time : call.getArguments().subList(1, call.getArguments().size())) {
            result = Times.ifText(time, result, decoded);
        }
        return isFaulty ? decoded : result;
    }

    /** To a type that is not a time. PostgreSQL rounds a decimal to an integer. */
    private SqlAstNode cast(FunctionExpression call, SqlAstNode value) {
        if (Times.kind(value) == null) {
            return isDecimal(value) && SqlTypes.isIntegral(type(call, true)) && !keepsStoredValue()
                    ? new Sql("iif(typeof(?1)='real',cast(round(?1) as integer),?2)", value, asIs(call)) : null;
        }
        return SqlTypes.isCharacterOrClobType(type(call, true)) ? asText(value) : null;
    }

    private Sql asText(SqlAstNode time) {
        return keepsStoredValue() ? Times.ifText(time, time, times.text(time, true)) : times.text(time, true);
    }

    /**
     * Hibernate numbers the rows of an insert into several tables with an identity column. That column is only part of
     * the primary key of its intermediate table, so SQLite leaves it NULL.
     */
    @Override
    public void visitColumnReference(ColumnReference column) {
        if (column.getColumnExpression().equals(TemporaryTable.ENTITY_TABLE_IDENTITY_COLUMN)) {
            appendSql("rowid");
        } else {
            super.visitColumnReference(column);
        }
    }

    @Override
    public void visitBinaryArithmeticExpression(BinaryArithmeticExpression node) {
        if (isDecimalArithmetic(node)) {
            (keepsStoredValue() ? unrounded(node) : rounded(node)).accept(this);
        } else {
            super.visitBinaryArithmeticExpression(node);
        }
    }

    /** The quotient of a BigInteger stays whole, or it could not be read. */
    private static boolean isDecimalArithmetic(SqlAstNode node) {
        return node instanceof BinaryArithmeticExpression operation && isDecimal(node)
                && operation.getOperator() != BinaryArithmeticOperator.MODULO && operation.getExpressionType()
                        .getSingleJdbcMapping().getJavaTypeDescriptor().getJavaTypeClass() != BigInteger.class;
    }

    private static boolean isDecimalSum(SqlAstNode node) {
        return node instanceof FunctionExpression call && List.of("sum", "avg").contains(call.getFunctionName())
                && isDecimal(call.getArguments().get(0));
    }

    /** SQLite calculates in binary, where 0.3 - 0.1 is less than 0.2. The first 15 digits of the operands are exact. */
    private Sql rounded(SqlAstNode node) {
        return new Sql("iif(typeof(?1)='real',round(?1,max(2,14-floor(log10(?2+1e-99)))),?1)", unrounded(node),
                magnitude(node));
    }

    /** A numeric column stores 5.00 as an integer, and SQLite would truncate its quotient. */
    private SqlAstNode unrounded(SqlAstNode node) {
        if (isDecimalArithmetic(node) && node instanceof BinaryArithmeticExpression operation) {
            String operator = operation.getOperator().getOperatorSqlTextString().replace("/", "*1.0/");
            return new Sql("(?1" + operator + " ?2)", unrounded(operation.getLeftHandOperand()),
                    unrounded(operation.getRightHandOperand()));
        }
        return isDecimalSum(node) ? asIs(node) : node;
    }

    /** The absolute value that the result would have if no terms canceled each other. */
    private static Sql magnitude(SqlAstNode node) {
        if (isDecimalArithmetic(node) && node instanceof BinaryArithmeticExpression operation) {
            return new Sql("(?1" + operation.getOperator().getOperatorSqlTextString().replace('-', '+') + "?2)",
                    magnitude(operation.getLeftHandOperand()), magnitude(operation.getRightHandOperand()));
        }
        return isDecimalSum(node) && node instanceof FunctionExpression call
                ? new Sql(call.getFunctionName() + "(?1)", magnitude(call.getArguments().get(0)))
                : new Sql("abs(?1*1.0)", node);
    }
}
