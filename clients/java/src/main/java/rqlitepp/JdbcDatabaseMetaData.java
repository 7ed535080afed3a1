package rqlitepp;

import java.io.UncheckedIOException;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/** Reads the schema with PRAGMA functions. SQLite has no catalogs or schemas, so those arguments are ignored. */
final class JdbcDatabaseMetaData extends Capabilities {
    private static final String TABLES = """
            (SELECT name, upper(type) AS type, sql FROM sqlite_schema
            WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite!_%' ESCAPE '!')""";
    /** A parent may be written in another case, and without its columns. */
    private static final String FOREIGN_KEYS = """
            SELECT NULL AS PKTABLE_CAT, NULL AS PKTABLE_SCHEM, p.name AS PKTABLE_NAME,
                coalesce(k."to", (SELECT name FROM pragma_table_info(p.name) WHERE pk = k.seq + 1)) AS PKCOLUMN_NAME,
                NULL AS FKTABLE_CAT, NULL AS FKTABLE_SCHEM, t.name AS FKTABLE_NAME, k."from" AS FKCOLUMN_NAME,
                k.seq + 1 AS KEY_SEQ, %s AS UPDATE_RULE, %s AS DELETE_RULE, t.name || '_fk' || k.id AS FK_NAME,
                '' AS PK_NAME, 7 AS DEFERRABILITY, p.sql AS _parent, t.sql AS _child, k.id AS _id
            FROM %s t, pragma_foreign_key_list(t.name) k, %3$s p
            WHERE p.name = k."table" COLLATE NOCASE AND p.name = coalesce(?, p.name) COLLATE NOCASE
                AND t.name = coalesce(?, t.name) COLLATE NOCASE
            ORDER BY PKTABLE_NAME, FKTABLE_NAME, k.id, KEY_SEQ"""
            .formatted(rule("k.on_update"), rule("k.on_delete"), TABLES);

    private final JdbcConnection connection;

    JdbcDatabaseMetaData(JdbcConnection connection) {
        this.connection = connection;
    }

    @Override
    public int getDefaultTransactionIsolation() {
        return connection.settings.defaultIsolation();
    }

    @Override
    public boolean supportsTransactionIsolationLevel(int level) {
        return level == JdbcConnection.TRANSACTION_SERIALIZABLE || level == getDefaultTransactionIsolation();
    }

    private static String rule(String action) {
        return "CASE " + action + " WHEN 'CASCADE' THEN 0 WHEN 'RESTRICT' THEN 1 WHEN 'SET NULL' THEN 2 "
                + "WHEN 'SET DEFAULT' THEN 4 ELSE 3 END";
    }

    private JdbcResultSet query(String sql, Object... parameters) throws SQLException {
        JdbcPreparedStatement statement = new JdbcPreparedStatement(connection, sql, null);
        for (int i = 0; i < parameters.length; i++) {
            statement.setObject(i + 1, parameters[i]);
        }
        return (JdbcResultSet) statement.executeQueryWithoutBegin();
    }

    private interface Derivation {
        Object of(ResultSet row) throws SQLException;
    }

    /** Replaces the values that SQL cannot compute. The columns from the first that starts with _ are only input. */
    private ResultSet derive(JdbcResultSet found, Map<String, Derivation> derivations) throws SQLException {
        Result result = new Result();
        ResultSetMetaData columns = found.getMetaData();
        for (int i = 1; i <= columns.getColumnCount() && !columns.getColumnLabel(i).startsWith("_"); i++) {
            result.columns.add(columns.getColumnLabel(i));
            result.types.add(columns.getColumnTypeName(i));
        }
        try (found) {
            while (found.next()) {
                Object[] row = new Object[result.columns.size()];
                for (int i = 0; i < row.length; i++) {
                    Derivation derivation = derivations.get(result.columns.get(i));
                    row[i] = derivation == null ? found.value(i + 1) : derivation.of(found);
                }
                result.rows.add(row);
            }
        } catch (UncheckedIOException e) {
            throw Failure.outOfSpace(e).toSqlException();
        }
        return new JdbcResultSet(new JdbcStatement(connection), result, result.rows, 0);
    }

    private ResultSet foreignKeys(String parent, String child) throws SQLException {
        return derive(query(FOREIGN_KEYS, parent, child), Map.of(
                "PK_NAME", row -> ConstraintNames.of(row.getString("_parent")).primaryKey(),
                "FK_NAME", row -> Objects.toString(
                        ConstraintNames.of(row.getString("_child")).foreignKeys().get(row.getInt("_id")),
                        row.getString("FK_NAME"))));
    }

    private static ResultSet table(String columns, List<Object[]> rows) {
        Result result = new Result();
        result.columns.addAll(List.of(columns.split(" ")));
        result.columns.forEach(column -> result.types.add(""));
        rows.forEach(result.rows::add);
        return new JdbcResultSet(null, result, result.rows, 0);
    }

    @Override
    public ResultSet getTables(String catalog, String schema, String pattern, String[] types) throws SQLException {
        String wanted = types == null ? ",TABLE,VIEW," : "," + String.join(",", types) + ",";
        return query("""
                SELECT NULL AS TABLE_CAT, NULL AS TABLE_SCHEM, name AS TABLE_NAME, type AS TABLE_TYPE, NULL AS REMARKS,
                    NULL AS TYPE_CAT, NULL AS TYPE_SCHEM, NULL AS TYPE_NAME, NULL AS SELF_REFERENCING_COL_NAME,
                    NULL AS REF_GENERATION
                FROM %s WHERE name LIKE coalesce(?, '%%') ESCAPE '\\' AND instr(upper(?), ',' || type || ',')
                ORDER BY type, name""".formatted(TABLES), pattern, wanted);
    }

    @Override
    public ResultSet getColumns(String catalog, String schema, String tablePattern, String pattern)
            throws SQLException {
        // A sole INTEGER PRIMARY KEY without an index is the rowid.
        JdbcResultSet found = query("""
                SELECT NULL AS TABLE_CAT, NULL AS TABLE_SCHEM, t.name AS TABLE_NAME, c.name AS COLUMN_NAME,
                    0 AS DATA_TYPE, c.type AS TYPE_NAME, 0 AS COLUMN_SIZE, NULL AS BUFFER_LENGTH, 0 AS DECIMAL_DIGITS,
                    10 AS NUM_PREC_RADIX, NOT c."notnull" AS NULLABLE, NULL AS REMARKS, c.dflt_value AS COLUMN_DEF,
                    NULL AS SQL_DATA_TYPE, NULL AS SQL_DATETIME_SUB, NULL AS CHAR_OCTET_LENGTH,
                    c.cid + 1 AS ORDINAL_POSITION, iif(c."notnull", 'NO', 'YES') AS IS_NULLABLE, NULL AS SCOPE_CATALOG,
                    NULL AS SCOPE_SCHEMA, NULL AS SCOPE_TABLE, NULL AS SOURCE_DATA_TYPE,
                    iif(c.pk AND NOT EXISTS(SELECT 1 FROM pragma_index_list(t.name) WHERE origin = 'pk'), 'YES', 'NO')
                        AS IS_AUTOINCREMENT,
                    iif(c.hidden > 1, 'YES', 'NO') AS IS_GENERATEDCOLUMN
                FROM %s t, pragma_table_xinfo(t.name) c
                WHERE t.name LIKE coalesce(?, '%%') ESCAPE '\\' AND c.name LIKE coalesce(?, '%%') ESCAPE '\\'
                    AND c.hidden <> 1
                ORDER BY t.name, c.cid""".formatted(TABLES), tablePattern, pattern);
        return derive(found, Map.of(
                "DATA_TYPE", row -> (long) Values.jdbcType(row.getString("TYPE_NAME")),
                "TYPE_NAME", row -> JdbcResultSetMetaData.nameOf(row.getString("TYPE_NAME")),
                "COLUMN_SIZE", row -> (long) JdbcResultSetMetaData.sizeIn(row.getString("TYPE_NAME"), 1),
                "DECIMAL_DIGITS", row -> (long) JdbcResultSetMetaData.sizeIn(row.getString("TYPE_NAME"), 2)));
    }

    @Override
    public ResultSet getPrimaryKeys(String catalog, String schema, String table) throws SQLException {
        JdbcResultSet found = query("""
                SELECT NULL AS TABLE_CAT, NULL AS TABLE_SCHEM, t.name AS TABLE_NAME, c.name AS COLUMN_NAME,
                    c.pk AS KEY_SEQ, '' AS PK_NAME, t.sql AS _table
                FROM %s t, pragma_table_info(t.name) c WHERE t.name = coalesce(?, t.name) COLLATE NOCASE AND c.pk
                ORDER BY t.name, c.name""".formatted(TABLES), table);
        return derive(found, Map.of("PK_NAME", row -> ConstraintNames.of(row.getString("_table")).primaryKey()));
    }

    @Override
    public ResultSet getIndexInfo(String catalog, String schema, String table, boolean unique, boolean approximate)
            throws SQLException {
        return query("""
                SELECT NULL AS TABLE_CAT, NULL AS TABLE_SCHEM, t.name AS TABLE_NAME, NOT i."unique" AS NON_UNIQUE,
                    NULL AS INDEX_QUALIFIER, i.name AS INDEX_NAME, 3 AS TYPE, c.seqno + 1 AS ORDINAL_POSITION,
                    c.name AS COLUMN_NAME, iif(c."desc", 'D', 'A') AS ASC_OR_DESC, 0 AS CARDINALITY, 0 AS PAGES,
                    NULL AS FILTER_CONDITION
                FROM %s t, pragma_index_list(t.name) i, pragma_index_xinfo(i.name) c
                WHERE t.name = coalesce(?, t.name) COLLATE NOCASE AND c."key" AND i."unique" >= ?
                ORDER BY NON_UNIQUE, INDEX_NAME, ORDINAL_POSITION""".formatted(TABLES), table, unique);
    }

    @Override
    public ResultSet getImportedKeys(String catalog, String schema, String table) throws SQLException {
        return foreignKeys(null, table);
    }

    @Override
    public ResultSet getExportedKeys(String catalog, String schema, String table) throws SQLException {
        return foreignKeys(table, null);
    }

    @Override
    public ResultSet getCrossReference(String parentCatalog, String parentSchema, String parent, String childCatalog,
            String childSchema, String child) throws SQLException {
        return foreignKeys(parent, child);
    }

    @Override
    public ResultSet getTypeInfo() {
        return table("TYPE_NAME DATA_TYPE PRECISION LITERAL_PREFIX LITERAL_SUFFIX CREATE_PARAMS NULLABLE "
                + "CASE_SENSITIVE SEARCHABLE UNSIGNED_ATTRIBUTE FIXED_PREC_SCALE AUTO_INCREMENT LOCAL_TYPE_NAME "
                + "MINIMUM_SCALE MAXIMUM_SCALE SQL_DATA_TYPE SQL_DATETIME_SUB NUM_PREC_RADIX",
                Arrays.stream("NUMERIC INTEGER REAL TEXT BLOB".split(" ")).map(name -> new Object[] {
                    name, (long) Values.jdbcType(name), 0L, null, null, null, 1L, 1L, 3L, 0L, 0L,
                    name.equals("INTEGER") ? 1L : 0L, null, 0L, 0L, null, null, 10L}).toList());
    }

    @Override
    public ResultSet getTableTypes() {
        return table("TABLE_TYPE", List.of(new Object[] {"TABLE"}, new Object[] {"VIEW"}));
    }

    @Override
    public ResultSet getCatalogs() {
        return table("TABLE_CAT", List.of());
    }

    @Override
    public ResultSet getSchemas() {
        return table("TABLE_SCHEM TABLE_CATALOG", List.of());
    }

    @Override
    public ResultSet getSchemas(String catalog, String pattern) {
        return getSchemas();
    }

    @Override
    public String getDatabaseProductVersion() throws SQLException {
        ResultSet version = query("SELECT sqlite_version()");
        version.next();
        return version.getString(1);
    }

    @Override
    public int getDatabaseMajorVersion() throws SQLException {
        return Integer.parseInt(getDatabaseProductVersion().split("\\.")[0]);
    }

    @Override
    public int getDatabaseMinorVersion() throws SQLException {
        return Integer.parseInt(getDatabaseProductVersion().split("\\.")[1]);
    }

    @Override
    public String getURL() {
        Settings settings = connection.settings;
        return settings.urlWithoutSecrets + (settings.meansPostgresql ? "?compatibility=postgresql" : "");
    }

    @Override
    public String getUserName() {
        return connection.settings.user;
    }

    @Override
    public boolean isReadOnly() {
        return connection.isReadOnly();
    }

    @Override
    public Connection getConnection() {
        return connection;
    }
}
