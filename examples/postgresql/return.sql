-- Reads PostgreSQL's catalog and prints queries for sqlite3, which print the rows for psql.
-- docs/migrate/back-to-postgresql.md has the steps.
SET search_path = pg_catalog;
SET standard_conforming_strings = on;

-- How the text v of a cell becomes a value of the type %1$s. The first matching line applies.
CREATE TEMP TABLE conversions (n serial, types text, conversion text);
INSERT INTO conversions (types, conversion) VALUES
  ('jsonb?\[]', $$WHEN v ^@ '[' THEN ARRAY(SELECT json_array_elements(v::json))::%1$s$$),
  ('bytea\[]', $$WHEN v ^@ '[' THEN regexp_replace(translate(v, '[]', '{}'), '"(\w*)"', '\\\\x\1', 'g')::%1$s$$),
  ('timestamp with .*]', $$WHEN v ^@ '['
    THEN regexp_replace(translate(v, '[]', '{}'), '( [\d:.]+)"', '\1Z"', 'g')::%1$s$$),
  ('.*]', $$WHEN v ^@ '[' THEN (SELECT a FROM json_to_record(json_build_object('a', v::json)) AS (a %1$s))$$),
  ('numeric|jsonb?', $$WHEN v ~ '^-?0x' THEN v::float8::text::%1$s
    WHEN v ^@ '\x' THEN convert_from(v::bytea, 'UTF8')::%1$s$$),
  ('uuid', $$WHEN v ^@ '\x' THEN substr(v, 3)::uuid$$),
  ('interval', $$WHEN v ~ '^-?\d+$' THEN justify_hours((v || ' microseconds')::interval)
    WHEN v ~ '^\d{4}-\d\d-' THEN v::timestamp - 'epoch'::timestamp$$),
  ('date|time.* zone', $$WHEN v ~ '^-?\d+$' THEN ('epoch'::timestamptz + (v || ' milliseconds')::interval)::%1$s
    WHEN v ~ '^[\d-]{10} [\d:.]+$' AND current_setting('import.text_times', true)::boolean
      THEN (v || 'Z')::timestamptz::%1$s
    WHEN v ~ '\dT' THEN replace(v, 'T', ' ')::%1$s$$),
  ('.*', 'WHEN v IS NULL THEN NULL');

CREATE TEMP TABLE fields AS
WITH RECURSIVE typed AS (
  SELECT c.oid::regclass AS tab, relname, attname, attnum, attgenerated <> '' AS computed, atttypid AS base
  FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
  WHERE relkind IN ('r', 'p') AND NOT relispartition AND relnamespace::regnamespace::text !~ '^(pg_|information_schema$)'
    AND c.oid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e')
  UNION ALL
  SELECT tab, relname, attname, attnum, computed, typbasetype FROM typed JOIN pg_type t ON t.oid = base AND typtype = 'd')
SELECT typed.*, format_type(base, -1) AS type FROM typed JOIN pg_type t ON t.oid = base AND typtype <> 'd';

-- A name and a string for SQLite.
CREATE FUNCTION pg_temp.id(text) RETURNS text RETURN '"' || replace($1, '"', '""') || '"';
CREATE FUNCTION pg_temp.string(text) RETURNS text RETURN '''' || replace($1, '''', '''''') || '''';

-- Fail if PostgreSQL lacks a column. A table with next_val is a sequence of Hibernate.
SELECT format($$SELECT 'SET standard_conforming_strings = on; SET extra_float_digits = 3;';
  SELECT 'SELECT ' || quote('PostgreSQL lacks ' || t.name || '.' || c.name) || '::integer;'
  FROM sqlite_schema t, pragma_table_info(t.name) c
  WHERE t.type = 'table' AND t.name NOT GLOB 'sqlite_*'
    AND (t.name COLLATE NOCASE, c.name COLLATE NOCASE) NOT IN (VALUES %s);$$,
  string_agg(format('(%s, %s)', pg_temp.string(relname), pg_temp.string(attname)), ', '))
FROM (SELECT relname, attname FROM fields UNION SELECT sequencename, 'next_val' FROM pg_sequences) known;

-- Copy each table through one with text columns. Floating-point numbers travel in hexadecimal.
SELECT format(E'.mode tabs\nSELECT %s; SELECT %s FROM %s t; SELECT %s;',
  pg_temp.string(format('CREATE TEMP TABLE staged (%s); COPY staged FROM stdin;', string_agg(cell || ' text', ', '))),
  string_agg(format($$CASE WHEN %1$s IS NULL THEN '\N' WHEN typeof(%1$s) = 'blob' THEN '\\x' || hex(%1$s)
    WHEN typeof(%1$s) = 'real' AND %1$s NOT IN (0, 9e999, -9e999)
      THEN printf('%%s0x%%xp%%d', iif(%1$s < 0, '-', ''), ieee754_mantissa(abs(%1$s)), ieee754_exponent(abs(%1$s)))
    WHEN instr(%1$s, char(0)) THEN '\000'
    ELSE replace(replace(replace(replace(%1$s, '\', '\\'), char(9), '\t'), char(10), '\n'), char(13), '\r') END$$,
    't.' || pg_temp.id(attname)), ', '),
  pg_temp.id(relname),
  pg_temp.string(format(E'\\.\nINSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM staged; DROP TABLE staged;',
    tab, string_agg(quote_ident(attname), ', '),
    string_agg(format(regexp_replace('CASE ' || conversion || ' ELSE v::%1$s END', '\mv\M', cell, 'g'), type), ', '))))
FROM fields, concat('c', attnum) cell,
  LATERAL (SELECT conversion FROM conversions WHERE type ~ ('^(' || types || ')$') ORDER BY n LIMIT 1) chosen
WHERE NOT computed GROUP BY tab, relname;

-- A sequence continues after its old position, its columns' values, and the positions of SQLite and Hibernate.
SELECT $$CREATE TEMP TABLE positions (name, seq);
.once positions.sql
SELECT iif(t.name = 'sqlite_sequence', 'INSERT INTO temp.positions SELECT * FROM main.sqlite_sequence;',
    printf('INSERT INTO temp.positions SELECT %Q, next_val FROM main."%w";', t.name, t.name))
  FROM sqlite_schema t, pragma_table_info(t.name) c
  WHERE t.type = 'table' AND (c.name = 'next_val' OR t.name = 'sqlite_sequence');
.read positions.sql$$;
SELECT format($$SELECT printf('SELECT setval(%%Q, p) FROM %s(%s, %%s, %%s) p WHERE p BETWEEN %s AND %s;', %s,
    coalesce(max(iif(name = %s, seq - %s, seq)), 'NULL'), %s) FROM temp.positions WHERE name COLLATE NOCASE IN (%s);$$,
  CASE WHEN seqincrement > 0 THEN 'greatest' ELSE 'least' END, coalesce(pg_sequence_last_value(s.oid)::text, 'NULL'),
  seqmin, seqmax, pg_temp.string(s.oid::regclass::text), pg_temp.string(s.relname), seqincrement,
  pg_temp.string(coalesce(used, 'NULL::bigint')), concat_ws(', ', pg_temp.string(s.relname), tables))
FROM pg_sequence JOIN pg_class s ON s.oid = seqrelid AND relpersistence <> 't', LATERAL (
  SELECT string_agg(format('(SELECT min(%1$I) FROM %2$s), (SELECT max(%1$I) FROM %2$s)', attname, tab), ', ') AS used,
    string_agg(pg_temp.string(relname), ', ') AS tables
  FROM fields WHERE type IN ('smallint', 'integer', 'bigint') AND (tab::oid, attnum) IN (
    SELECT refobjid, refobjsubid FROM pg_depend WHERE objid = s.oid
    UNION SELECT adrelid, adnum FROM pg_attrdef d JOIN pg_depend ON objid = d.oid AND refobjid = s.oid)) users;
