/* Refuses a statement that would take too much memory to compile (patches/compile_memory.patch).
**
** SQLite copies an expression wherever it inlines a view, a WITH query, an alias, a window definition or a generated
** column, so memory can double with each level. Every copy, new expression, result column and instruction is charged
** here at a fixed price, close to its size in bytes. Nothing is refunded, so the limit bounds time too. At the limit
** SQLite is told that memory has run out, which it survives at any point; afterwards that becomes an ordinary error.
**
** Whether a statement is refused is replicated data. It must depend only on the statement, the schema and the
** statistics: not on malloc, the platform, or what this connection has cached. Changing a price or a limit needs new
** apply rules. */

#include <malloc.h>

enum {
  kMemoryMax = 128 << 20,
  kPerToken = 256,  /* a statement may take this much more for each of its tokens, */
  kPerByte = 8,     /* for each byte of its text, */
  kViewCopies = 4,  /* and for this many copies of its largest view */
  kLarge = 4 << 20, /* in place of kMemoryMax: beyond it, statements compile one at a time */
  kWorthTrimming = 16 << 20,
  kAlwaysShort = 16 << 10, /* ROLLBACK and the like must compile even when a short limit is used up */
};
enum { kExprPrice = 96, kItemPrice = 32, kSelectPrice = 160, kColumnPrice = 64, kInstructionPrice = 32 };

/* Of the innermost statement that this thread is compiling. */
typedef struct Charges {
  sqlite3* db;      /* null: nothing is charged */
  Parse* parse;     /* null: a function of ALTER TABLE, which has parsers of its own */
  const char* text; /* the first token that `allowed` does not cover yet; null: none will be */
  i64 used, allowed, largest_view;
  int refused;
} Charges;
static _Thread_local Charges charges;

/* Of the outermost one, including all that is compiled on its behalf. */
static _Thread_local struct {
  int depth;
  i64 used;
  int has_turn;
  int too_long; /* for the short limit */
} outermost;

static _Thread_local struct {
  int on, exceeded;
  i64 left;
} short_limit;

static sqlite3_mutex* turn_to_compile(void) { return sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_APP2); }

void rq_limit_compile_memory(sqlite3* db, int limit) {
  if (db->rqCompileLimit == limit) return;
  db->rqCompileLimit = (u8)limit;
  sqlite3ExpirePreparedStatements(db, 1);
  sqliteViewResetAll(db, 0);
}

void rq_begin_short_compiles(sqlite3_int64 bytes) {
  short_limit.on = 1;
  short_limit.exceeded = 0;
  short_limit.left = bytes;
}

void rq_end_short_compiles(void) { short_limit.on = short_limit.exceeded = 0; }

int rq_short_compile_exceeded(void) { return short_limit.exceeded; }

static int exceeds_short_limit(i64 bytes) {
  outermost.used += bytes;
  if (short_limit.on && (short_limit.left -= bytes) < 0 && outermost.used > kAlwaysShort)
    outermost.too_long = short_limit.exceeded = 1;
  return outermost.too_long;
}

/* Memory in proportion to the text is no mistake: a large INSERT needs it. */
static void allow_for_text(void) {
  const char* const parsed = charges.text ? charges.parse->sLastToken.z : 0;
  while (parsed && charges.text <= parsed && *charges.text) {
    int type;
    const i64 bytes = sqlite3GetToken((const unsigned char*)charges.text, &type);
    if (type != TK_SPACE && type != TK_COMMENT) charges.allowed += kPerToken + kPerByte * bytes;
    charges.text += bytes;
  }
}

static int exceeds_memory_limit(void) {
  const int limit = charges.db->rqCompileLimit;
  if (limit == RQ_COMPILE_UNLIMITED) return 0;
  /* Nested SQL (sqlite3NestedParse) has its own tokens in sLastToken. */
  if (charges.text && !charges.parse->nested) allow_for_text();
  const i64 beyond = charges.used - charges.allowed - kViewCopies * charges.largest_view;
  if (beyond > kLarge && limit == RQ_COMPILE_IN_TURN && !short_limit.on && !outermost.has_turn) {
    sqlite3_mutex_enter(turn_to_compile());
    outermost.has_turn = 1;
  }
  return beyond > kMemoryMax;
}

/* sqlite3OomFault() would also fail the statements on whose behalf this one is compiled or run. */
static void refuse(sqlite3* db) {
  Parse* const outer = charges.parse ? charges.parse->pOuterParse : 0;
  const int running = db->nVdbeExec;
  charges.refused = 1;
  if (charges.parse) charges.parse->pOuterParse = 0;
  db->nVdbeExec = 0;
  sqlite3OomFault(db);
  db->nVdbeExec = running;
  if (charges.parse) charges.parse->pOuterParse = outer;
}

static void charge(sqlite3* db, i64 bytes) {
  if (db != charges.db || db->mallocFailed) return;
  charges.used += bytes;
  if (exceeds_short_limit(bytes) || (charges.used > kLarge && exceeds_memory_limit())) refuse(db);
}

static void charge_expr(sqlite3* db, const char* token) { charge(db, kExprPrice + sqlite3Strlen30(token)); }
static void charge_token(sqlite3* db, int bytes) { charge(db, kExprPrice + bytes); }
static void charge_items(sqlite3* db, int count) { charge(db, kItemPrice * (1 + (i64)count)); }
static void charge_name(sqlite3* db, const char* name) { charge(db, sqlite3Strlen30(name)); }
static void charge_selects(sqlite3* db, int count) { charge(db, kSelectPrice * (i64)count); }
static void charge_column(sqlite3* db, const char* name) { charge(db, kColumnPrice + sqlite3Strlen30(name)); }

/* Not those of sqlite3_blob_open(), which a virtual table may call the first time that it is planned. */
static void charge_instruction(Vdbe* vdbe) {
  if (sqlite3ParseToplevel(vdbe->pParse) == charges.parse) charge(vdbe->db, kInstructionPrice);
}

/* Returns the charges of the enclosing statement, for end_charging(). Reading the schema is free. */
static Charges begin_charging(sqlite3* db, Parse* parse, const char* text) {
  const Charges outer = charges;
  charges = (Charges){.db = db->init.busy ? 0 : db, .parse = parse, .text = text};
  ++outermost.depth;
  return outer;
}

/* Returns the error message if the statement was refused. SQLite has memory again then. */
static const char* end_charging(Charges outer) {
  sqlite3* const db = charges.db;
  const int refused = db && (charges.refused || outermost.too_long);
  if (refused && db->mallocFailed) {
    db->mallocFailed = 0;
    EnableLookaside;
  }
  charges = outer;
  if (--outermost.depth == 0) {
    /* Otherwise each thread's arena would keep what its largest statement took. */
    if (outermost.used > kWorthTrimming && (refused || outermost.has_turn)) malloc_trim(0);
    if (outermost.has_turn) sqlite3_mutex_leave(turn_to_compile());
    outermost.used = outermost.has_turn = outermost.too_long = 0;
  }
  return refused ? "statement too complex: it would take too much memory to compile; declare its common table "
                   "expressions AS MATERIALIZED, or split it into several statements"
                 : 0;
}

static int run_parser_charged(Parse* parse, const char* sql) {
  const Charges outer = begin_charging(parse->db, parse, sql);
  const int errors = original_sqlite3RunParser(parse, sql);
  const char* const refusal = end_charging(outer);
  if (!refusal) return errors;
  sqlite3ErrorMsg(parse, "%s", refusal);
  parse->checkSchema = 1; /* another connection may have replaced the view */
  return 1;
}

static int attach_subquery_charged(Parse* parse, SrcItem* item, Select* select, int copy) {
  const i64 before = charges.used;
  const int attached = original_sqlite3SrcItemAttachSubquery(parse, item, select, copy);
  charges.largest_view = MAX(charges.largest_view, charges.used - before);
  return attached;
}

/* SQLite caches the columns of a view in the schema. So finding them has a limit of its own, whatever the statement. */
static int name_columns_charged(Parse* parse, Table* view) {
  const Charges statement = charges;
  charges = (Charges){.db = statement.db, .parse = statement.parse};
  const int errors = original_viewGetColumnNames(parse, view);
  const int refused = charges.refused;
  charges = statement;
  charges.refused |= refused;
  return errors;
}

/* It also caches the trigger that implements the action of a foreign key. */
static Trigger* fkActionTrigger(Parse* parse, Table* table, FKey* key, ExprList* changes) {
  if (parse->db->row_hooks != 0 && parse->db->row_hooks->mode == RQ_ROWS_APPLY) return 0; /* not a cached one either */
  sqlite3* const db = charges.db;
  charges.db = 0;
  Trigger* const trigger = original_fkActionTrigger(parse, table, key, changes);
  charges.db = db;
  return trigger;
}

/* ALTER TABLE resolves every view and trigger of the schema in SQL functions, while it runs. */
static void alter_charged(void (*function)(sqlite3_context*, int, sqlite3_value**), sqlite3_context* context, int count,
                          sqlite3_value** values) {
  const Charges outer = begin_charging(sqlite3_context_db_handle(context), 0, 0);
  for (int i = 0; i < count; ++i) { /* one is the SQL of the object, whose tokens may be as short as a byte */
    if (sqlite3_value_type(values[i]) == SQLITE_TEXT)
      charges.allowed += (i64)(kPerToken + kPerByte) * sqlite3_value_bytes(values[i]);
  }
  function(context, count, values);
  const char* const refusal = end_charging(outer);
  if (refusal) sqlite3_result_error(context, refusal, -1);
}

static void rename_column_charged(sqlite3_context* context, int count, sqlite3_value** values) {
  alter_charged(renameColumnFunc, context, count, values);
}
static void rename_table_charged(sqlite3_context* context, int count, sqlite3_value** values) {
  alter_charged(renameTableFunc, context, count, values);
}
static void rename_test_charged(sqlite3_context* context, int count, sqlite3_value** values) {
  alter_charged(renameTableTest, context, count, values);
}
static void rename_quotefix_charged(sqlite3_context* context, int count, sqlite3_value** values) {
  alter_charged(renameQuotefixFunc, context, count, values);
}
