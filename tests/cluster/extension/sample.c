/* An SQLite extension for tests.
**
** twice(x)     deterministic; version 2 (-DVERSION=2) answers three times x
** unmarked(x)  x, without SQLITE_DETERMINISTIC
** dice()       a number that it draws from SQLite, without SQLITE_DETERMINISTIC
** quietly(sql) runs the SQL and returns 1, or 0 if it failed, as SpatiaLite's functions do
** crash_at(p)  waits until a file exists at the path p, then kills the process
** await(p)     waits until a file exists at the path p, and returns 1
** uuid_str(x)  "sample": a name that rqlited has too
** notes        a virtual table with one column, which keeps its rows in the table NAME_rows */
#include "sqlite3ext.h"
SQLITE_EXTENSION_INIT1

#include <signal.h>
#include <string.h>
#include <unistd.h>

#ifndef VERSION
#define VERSION 1
#endif

int helper(int x) { return (VERSION + 1) * x; }   /* the same name in all versions: each must call its own */

static void twice(sqlite3_context* context, int count, sqlite3_value** values) {
  (void)count;
  sqlite3_result_int(context, helper(sqlite3_value_int(values[0])));
}

static void unmarked(sqlite3_context* context, int count, sqlite3_value** values) {
  (void)count;
  sqlite3_result_value(context, values[0]);
}

static void dice(sqlite3_context* context, int count, sqlite3_value** values) {
  sqlite3_int64 number;
  (void)count, (void)values;
  sqlite3_randomness(sizeof number, &number);
  sqlite3_result_int64(context, number);
}

static void quietly(sqlite3_context* context, int count, sqlite3_value** values) {
  const char* sql = (const char*)sqlite3_value_text(values[0]);
  (void)count;
  sqlite3_result_int(context, sqlite3_exec(sqlite3_context_db_handle(context), sql, 0, 0, 0) == SQLITE_OK);
}

static void await(sqlite3_context* context, int count, sqlite3_value** values) {
  (void)count;
  while (access((const char*)sqlite3_value_text(values[0]), F_OK) != 0) sqlite3_sleep(5);
  sqlite3_result_int(context, 1);
}

static void crash_at(sqlite3_context* context, int count, sqlite3_value** values) {
  await(context, count, values);
  raise(SIGKILL);
}

static void uuid_str(sqlite3_context* context, int count, sqlite3_value** values) {
  (void)count, (void)values;
  sqlite3_result_text(context, "sample", -1, SQLITE_STATIC);
}

typedef struct {
  sqlite3_vtab base;
  sqlite3* db;
  char* name;
} Notes;

typedef struct {
  sqlite3_vtab_cursor base;
  sqlite3_stmt* rows;
  int more;
} Cursor;

static int connect_notes(sqlite3* db, void* unused, int count, const char* const* words, sqlite3_vtab** out,
                         char** error) {
  Notes* notes = sqlite3_malloc(sizeof *notes);
  (void)unused, (void)count, (void)error;
  if (!notes) return SQLITE_NOMEM;
  memset(notes, 0, sizeof *notes);
  notes->db = db;
  notes->name = sqlite3_mprintf("%s", words[2]);
  *out = &notes->base;
  return sqlite3_declare_vtab(db, "CREATE TABLE x(note)");
}

static int run(sqlite3* db, char* sql) {
  const int rc = sqlite3_exec(db, sql, 0, 0, 0);
  sqlite3_free(sql);
  return rc;
}

static int create_notes(sqlite3* db, void* data, int count, const char* const* words, sqlite3_vtab** out,
                        char** error) {
  const int rc = run(db, sqlite3_mprintf("CREATE TABLE \"%w_rows\"(id INTEGER PRIMARY KEY, note)", words[2]));
  return rc == SQLITE_OK ? connect_notes(db, data, count, words, out, error) : rc;
}

static int disconnect_notes(sqlite3_vtab* table) {
  sqlite3_free(((Notes*)table)->name);
  sqlite3_free(table);
  return SQLITE_OK;
}

static int destroy_notes(sqlite3_vtab* table) {
  Notes* notes = (Notes*)table;
  const int rc = run(notes->db, sqlite3_mprintf("DROP TABLE \"%w_rows\"", notes->name));
  return rc == SQLITE_OK ? disconnect_notes(table) : rc;
}

static int best_index(sqlite3_vtab* table, sqlite3_index_info* info) {
  (void)table;
  info->estimatedCost = 1000;
  return SQLITE_OK;
}

static int open_cursor(sqlite3_vtab* table, sqlite3_vtab_cursor** out) {
  Cursor* cursor = sqlite3_malloc(sizeof *cursor);
  (void)table;
  if (!cursor) return SQLITE_NOMEM;
  memset(cursor, 0, sizeof *cursor);
  *out = &cursor->base;
  return SQLITE_OK;
}

static int close_cursor(sqlite3_vtab_cursor* cursor) {
  sqlite3_finalize(((Cursor*)cursor)->rows);
  sqlite3_free(cursor);
  return SQLITE_OK;
}

static int next_row(sqlite3_vtab_cursor* cursor) {
  Cursor* at = (Cursor*)cursor;
  at->more = sqlite3_step(at->rows) == SQLITE_ROW;
  return SQLITE_OK;
}

static int filter(sqlite3_vtab_cursor* cursor, int number, const char* text, int count, sqlite3_value** values) {
  Cursor* at = (Cursor*)cursor;
  Notes* notes = (Notes*)cursor->pVtab;
  char* sql = sqlite3_mprintf("SELECT id, note FROM \"%w_rows\" ORDER BY id", notes->name);
  int rc;
  (void)number, (void)text, (void)count, (void)values;
  sqlite3_finalize(at->rows);
  rc = sqlite3_prepare_v2(notes->db, sql, -1, &at->rows, 0);
  sqlite3_free(sql);
  return rc == SQLITE_OK ? next_row(cursor) : rc;
}

static int at_end(sqlite3_vtab_cursor* cursor) { return !((Cursor*)cursor)->more; }

static int column(sqlite3_vtab_cursor* cursor, sqlite3_context* context, int number) {
  sqlite3_result_value(context, sqlite3_column_value(((Cursor*)cursor)->rows, number + 1));
  return SQLITE_OK;
}

static int row_id(sqlite3_vtab_cursor* cursor, sqlite3_int64* out) {
  *out = sqlite3_column_int64(((Cursor*)cursor)->rows, 0);
  return SQLITE_OK;
}

/* Rows are only added. */
static int update(sqlite3_vtab* table, int count, sqlite3_value** values, sqlite3_int64* id) {
  Notes* notes = (Notes*)table;
  int rc;
  if (count < 3 || sqlite3_value_type(values[0]) != SQLITE_NULL) return SQLITE_READONLY;
  rc = run(notes->db, sqlite3_mprintf("INSERT INTO \"%w_rows\"(note) VALUES(%Q)", notes->name,
                                      sqlite3_value_text(values[2])));
  *id = sqlite3_last_insert_rowid(notes->db);
  return rc;
}

static sqlite3_module notes = {.iVersion = 1, .xCreate = create_notes, .xConnect = connect_notes,
                               .xBestIndex = best_index, .xDisconnect = disconnect_notes, .xDestroy = destroy_notes,
                               .xOpen = open_cursor, .xClose = close_cursor, .xFilter = filter, .xNext = next_row,
                               .xEof = at_end, .xColumn = column, .xRowid = row_id, .xUpdate = update};

int sqlite3_sample_init(sqlite3* db, char** error, const sqlite3_api_routines* api) {
  SQLITE_EXTENSION_INIT2(api)
  (void)error;
  sqlite3_create_function(db, "twice", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, 0, twice, 0, 0);
  sqlite3_create_function(db, "unmarked", 1, SQLITE_UTF8, 0, unmarked, 0, 0);
  sqlite3_create_function(db, "dice", 0, SQLITE_UTF8, 0, dice, 0, 0);
  sqlite3_create_function(db, "quietly", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, 0, quietly, 0, 0);
  sqlite3_create_function(db, "await", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, 0, await, 0, 0);
  sqlite3_create_function(db, "crash_at", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, 0, crash_at, 0, 0);
  sqlite3_create_function(db, "uuid_str", -1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, 0, uuid_str, 0, 0);
  return sqlite3_create_module(db, "notes", &notes, 0);
}
