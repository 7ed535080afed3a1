static void draw_rowid(int bytes, void* out);
static void draw_name(int bytes, void* out);

/* A call whose size argument is spelled sizeof(v) or sizeof(cnt) becomes a call of a hook; every other use, the
** definition included, keeps its meaning (a macro isn't expanded within itself). */
#define sqlite3_randomness(N, P) RQ_SECOND(RQ_DRAW_##N, sqlite3_randomness, )(N, P)
#define RQ_SECOND(...) RQ_SECOND_(__VA_ARGS__)
#define RQ_SECOND_(first, second, ...) second
#define RQ_DRAW_sizeof(x) RQ_DRAW_sizeof_##x
#define RQ_DRAW_sizeof_v ~, draw_rowid
#define RQ_DRAW_sizeof_cnt ~, draw_name

#define SQLITE_EXTRA_INIT rq_engine_init

/* The same for its calls with a first argument that is spelled v: of the compiler, when a statement is complete. */
struct Vdbe;
struct Parse;
static void make_ready(struct Vdbe* vdbe, struct Parse* parse);
#define sqlite3VdbeMakeReady(V, P) RQ_SECOND(RQ_READY_##V, sqlite3VdbeMakeReady, )(V, P)
#define RQ_READY_v ~, make_ready

/* And its call with a first argument that is spelled db: of PRAGMA case_sensitive_like. */
#define sqlite3RegisterLikeFunctions(D, B) RQ_SECOND(RQ_LIKE_##D, sqlite3RegisterLikeFunctions, )(D, B)
#define RQ_LIKE_db ~, rq_set_case_sensitive_like
struct sqlite3;
void rq_set_case_sensitive_like(struct sqlite3* db, int on);

/* The function in which SQLite meets damage is remembered: its log says only the line. */
static void note_place(const char* function);
#define sqlite3CorruptError(L) RQ_SECOND(RQ_CORRUPT_##L, sqlite3CorruptError, )(L)
#define RQ_CORRUPT___LINE__ ~, (note_place(__func__), sqlite3CorruptError)

/* Mathematical functions come from src/raft/engine/src/math.rs. */
#define SQLITE_ENABLE_MATH_FUNCTIONS 1
#define _GNU_SOURCE 1 /* as sqlite3.c has them, for the headers */
#define _FILE_OFFSET_BITS 64
#include <math.h> /* before its names mean ours */
#define RQ_MATH(F) double F(double);
#define RQ_MATH2(F) double F(double, double);
RQ_MATH(rq_math_acos) RQ_MATH(rq_math_acosh) RQ_MATH(rq_math_asin) RQ_MATH(rq_math_asinh) RQ_MATH(rq_math_atan)
RQ_MATH(rq_math_atanh) RQ_MATH(rq_math_ceil) RQ_MATH(rq_math_cos) RQ_MATH(rq_math_cosh) RQ_MATH(rq_math_exp)
RQ_MATH(rq_math_floor) RQ_MATH(rq_math_log) RQ_MATH(rq_math_log10) RQ_MATH(rq_math_log2) RQ_MATH(rq_math_sin)
RQ_MATH(rq_math_sinh) RQ_MATH(rq_math_sqrt) RQ_MATH(rq_math_tan)
RQ_MATH(rq_math_tanh) RQ_MATH(rq_math_trunc) RQ_MATH2(rq_math_atan2) RQ_MATH2(rq_math_fmod) RQ_MATH2(rq_math_pow)
static double machine_log(double x) { return log(x); }
static double log_by_rules(double x);
#define acos rq_math_acos
#define acosh rq_math_acosh
#define asin rq_math_asin
#define asinh rq_math_asinh
#define atan rq_math_atan
#define atan2 rq_math_atan2
#define atanh rq_math_atanh
#define ceil rq_math_ceil
#define cos rq_math_cos
#define cosh rq_math_cosh
#define exp rq_math_exp
#define floor rq_math_floor
#define fmod rq_math_fmod
#define log log_by_rules
#define log10 rq_math_log10
#define log2 rq_math_log2
#define pow rq_math_pow
#define sin rq_math_sin
#define sinh rq_math_sinh
#define sqrt rq_math_sqrt
#define tan rq_math_tan
#define tanh rq_math_tanh
#define trunc rq_math_trunc

/* Built-in functions are looked up by a call whose first argument is spelled h. */
struct FuncDef;
static struct FuncDef* function_by_rules(int hash, const char* name);
#define sqlite3FunctionSearch(H, N) RQ_SECOND(RQ_SEARCH_##H, sqlite3FunctionSearch, )(H, N)
#define RQ_SEARCH_h ~, function_by_rules

/* What may take time with the square of a statement's length is counted while it is compiled: comparisons of
** expressions, copies of views and of WITH queries, terms of a WHERE clause that each way to search a table is weighed
** by, window functions. */
struct Expr;
struct With;
struct Cte;
struct SrcItem;
struct Select;
struct WhereClause;
struct WhereLoop;
static int run_parser(struct Parse* parse, const char* sql);
static int compare(const struct Parse* parse, const struct Expr* one, const struct Expr* other, int cursor);
static int run_just_once(struct Parse* parse, struct Expr* constant, int target);
static struct With* with_add(struct Parse* parse, struct With* with, struct Cte* cte);
static int attach_subquery(struct Parse* parse, struct SrcItem* item, struct Select* select, int copy);
static void weigh(struct WhereClause* where, struct WhereLoop* way, short rows);
static int rewrite_windows(struct Parse* parse, struct Select* select);
struct Table;
static int name_columns(struct Parse* parse, struct Table* view);
#define sqlite3RunParser(P, S) RQ_SECOND(RQ_RUN_##S, sqlite3RunParser, )(P, S)
#define RQ_RUN_zSql ~, run_parser
#define RQ_RUN_zSqlCopy ~, run_parser
#define RQ_RUN_zCreateTable ~, run_parser
#define sqlite3ExprCompare(P, A, B, T) RQ_SECOND(RQ_COMPARE_##P, sqlite3ExprCompare, )(P, A, B, T)
#define RQ_COMPARE_0 ~, compare
#define RQ_COMPARE_pParse ~, compare
#define sqlite3ExprCodeRunJustOnce(P, E, R) RQ_SECOND(RQ_ONCE_##P, sqlite3ExprCodeRunJustOnce, )(P, E, R)
#define RQ_ONCE_pParse ~, run_just_once
#define sqlite3WithAdd(P, W, C) RQ_SECOND(RQ_WITH_##P, sqlite3WithAdd, )(P, W, C)
#define RQ_WITH_pParse ~, with_add
#define sqlite3SrcItemAttachSubquery(P, I, S, C) RQ_SECOND(RQ_ATTACH_##P, sqlite3SrcItemAttachSubquery, )(P, I, S, C)
#define RQ_ATTACH_pParse ~, attach_subquery
#define whereLoopOutputAdjust(W, L, R) RQ_SECOND(RQ_WEIGH_##W, whereLoopOutputAdjust, )(W, L, R)
#define RQ_WEIGH_pWC ~, weigh
#define RQ_WEIGH_pBuilder ~, weigh, /* and the rest of the argument */
#define sqlite3WindowRewrite(P, S) RQ_SECOND(RQ_REWRITE_##P, sqlite3WindowRewrite, )(P, S)
#define RQ_REWRITE_pParse ~, rewrite_windows
#define viewGetColumnNames(P, T) RQ_SECOND(RQ_NAMES_##P, viewGetColumnNames, )(P, T)
#define RQ_NAMES_pParse ~, name_columns

/* Variables' names are looked up among all before them, by a call whose first argument begins with pParse. */
static int place_of_name(int* names, const char* name, int bytes);
#define sqlite3VListNameToNum(L, N, B) RQ_SECOND(RQ_PLACE_##L, sqlite3VListNameToNum, )(L, N, B)
#define RQ_PLACE_pParse ~, place_of_name, /* and the rest of the argument */

/* PRAGMAs that tell of a table or an index look for it when they are compiled. table_info has its program check that the
** schema was the newest one; the others do so only for what they have found, and of a table that another connection has
** just made they would say nothing. */
static void check_schema(struct Parse* parse, int pragma, const char* schema);
#define setPragmaResultColumnNames(V, P) RQ_SECOND(RQ_PRAGMA_##V, setPragmaResultColumnNames, )(V, P)
#define RQ_PRAGMA_v ~, (check_schema(pParse, pPragma->ePragTyp, zDb), setPragmaResultColumnNames)

/* Extensions get an interface that draws random numbers as rowids are drawn. */
struct sqlite3_api_routines;
static const struct sqlite3_api_routines* api_of_extensions(const struct sqlite3_api_routines* api);
#define xInit(...) RQ_FOURTH(__VA_ARGS__, RQ_INIT_EXTENSION, , RQ_INIT, )(__VA_ARGS__)   /* others have one argument */
#define RQ_FOURTH(first, second, third, fourth, ...) fourth
#define RQ_INIT_EXTENSION(D, E, A) xInit(D, E, api_of_extensions(A))
#define RQ_INIT(A) xInit(A)

/* Their symbols stay their own: two versions of one, or two with a helper of the same name, would call each other. And
** they stay in the process: not all can be loaded a second time. */
#include <dlfcn.h>
#undef RTLD_GLOBAL
#define RTLD_GLOBAL (RTLD_LOCAL | RTLD_NODELETE)

#include "sqlite3.c"

#undef xInit
#undef setPragmaResultColumnNames
#undef sqlite3VListNameToNum
#undef sqlite3RunParser
#undef sqlite3ExprCompare
#undef sqlite3ExprCodeRunJustOnce
#undef sqlite3WithAdd
#undef sqlite3SrcItemAttachSubquery
#undef whereLoopOutputAdjust
#undef sqlite3WindowRewrite
#undef viewGetColumnNames
#undef log
#undef sqlite3FunctionSearch
#undef sqlite3CorruptError
#undef sqlite3_randomness
#undef sqlite3VdbeMakeReady
#undef sqlite3RegisterLikeFunctions

#include "engine.h" /* behind sqlite3.c, which brings its own sqlite3.h */

static _Thread_local rq_draw rowid_draw;
static _Thread_local void* rowid_context;

void rq_set_rowid_draw(rq_draw draw, void* context) {
  rowid_draw = draw;
  rowid_context = context;
}

static void draw_rowid(int bytes, void* out) {
  if (rowid_draw) {
    rowid_draw(rowid_context, bytes, out);
  } else {
    sqlite3_randomness(bytes, out);
  }
}

/* The counter that is to be replaced is its own seed: names depend on the statement alone, not on when and how often it
** was prepared. A bijection of 32 bits, so the walk over taken names doesn't fall into a short circle early. */
static void draw_name(int bytes, void* out) {
  u32 x;
  assert(bytes == (int)sizeof x);
  (void)bytes;
  memcpy(&x, out, sizeof x);
  x = x * 747796405u + 2891336453u;
  x = ((x >> ((x >> 28) + 4)) ^ x) * 277803737u;
  x = (x >> 22) ^ x;
  memcpy(out, &x, sizeof x);
}

void rq_each_name(sqlite3_stmt* statement, void (*see)(void* context, int place, const char* name), void* context) {
  const VList* list = ((const Vdbe*)statement)->pVList;
  for (int i = 2; list && i < list[1]; i += list[i + 1]) see(context, list[i], (const char*)&list[i + 2]);
}

void rq_set_counters(sqlite3* db, sqlite3_int64 last_insert_rowid, sqlite3_int64 changes, sqlite3_int64 total_changes) {
  db->lastRowid = last_insert_rowid;
  db->nChange = changes;
  db->nTotalChange = total_changes;
}

sqlite3_uint64 rq_schema_stamp(sqlite3* db) {
  const Schema* schema = db->aDb[0].pSchema;
  return (u64)(u32)schema->schema_cookie << 32 | (u32)schema->iGeneration;
}

sqlite3_int64 rq_schema_version(sqlite3* db) {
  Btree* main = db->aDb[0].pBt;
  u32 version = 0;
  if (sqlite3BtreeTxnState(main) == SQLITE_TXN_NONE) return -1;
  sqlite3BtreeGetMeta(main, BTREE_SCHEMA_VERSION, &version);
  return version;
}

const char* const* rq_virtual_table(sqlite3* db, const char* name, int* count) {
  const Table* table = sqlite3FindTable(db, name, "main");
  if (!table || !IsVirtual(table)) return 0;
  *count = table->u.vtab.nArg;
  return (const char* const*)table->u.vtab.azArg;
}

int rq_is_module(sqlite3* db, const char* name) { return sqlite3HashFind(&db->aModule, name) != 0; }

int rq_is_shadow_table_of(sqlite3* db, const char* owner, const char* name) {
  Table* table = sqlite3FindTable(db, owner, "main");
  return table && sqlite3IsShadowTableOf(db, table, name);
}

rq_changed rq_changed_table(sqlite3* db) {
  const Table* table = db->pPreUpdate->pTab;
  const rq_changed out = {table, table->nCol, HasRowid(table)};
  return out;
}

const char* rq_changed_column(sqlite3* db, int column) {
  const Column* of = &db->pPreUpdate->pTab->aCol[column];
  return of->colFlags & COLFLAG_VIRTUAL ? 0 : of->zCnName;
}

static void check_schema(Parse* parse, int pragma, const char* schema) {
  if (pragma == PragTyp_INDEX_INFO || pragma == PragTyp_INDEX_LIST || pragma == PragTyp_FOREIGN_KEY_LIST ||
      pragma == PragTyp_FOREIGN_KEY_CHECK)
    sqlite3CodeVerifyNamedSchema(parse, schema);
}

/* Savepoints of statements come behind those that were opened by SQL. Full-text tables write when one is opened, before
** it is: that stays when the statement is undone. */
int rq_takes_notes(sqlite3* db) { return sqlite3BtreePager(db->aDb[0].pBt)->nSavepoint > db->nSavepoint; }

int rq_keeps_its_work(sqlite3_stmt* statement) { return ((const Vdbe*)statement)->errorAction == OE_Fail; }

void rq_keep_row_ids(sqlite3* db, int on) {
  if (on)
    db->mDbFlags |= DBFLAG_VacuumInto;
  else
    db->mDbFlags &= ~(u32)DBFLAG_VacuumInto;
}

int rq_foreign_keys_violated(sqlite3* db) { return db->nDeferredCons + db->nDeferredImmCons != 0; }

void rq_defer_foreign_keys(sqlite3* db) { db->flags |= SQLITE_DeferFKs; }

int rq_end_deferral(sqlite3* db) {
  const int was_on = (db->flags & SQLITE_DeferFKs) != 0;
  db->flags &= ~(u64)SQLITE_DeferFKs;
  db->nDeferredCons = 0;
  db->nDeferredImmCons = 0;
  return was_on;
}

/* --- what a read transaction sees */

unsigned rq_pages(sqlite3* db) { return sqlite3BtreeLastPage(db->aDb[0].pBt); }
unsigned rq_page_bytes(sqlite3* db) { return (unsigned)sqlite3BtreeGetPageSize(db->aDb[0].pBt); }

int rq_read_page(sqlite3* db, unsigned number, void* out, int from, int bytes) {
  DbPage* page;
  const int rc = sqlite3PagerGet(sqlite3BtreePager(db->aDb[0].pBt), number, &page, PAGER_GET_READONLY);
  if (rc != SQLITE_OK) return rc;
  memcpy(out, (const char*)sqlite3PagerGetData(page) + from, (size_t)bytes);
  sqlite3PagerUnref(page);
  return SQLITE_OK;
}

static u64 hash_bytes(u64 hash, const unsigned char* bytes, u32 count) {
  for (; count >= 8; bytes += 8, count -= 8) {
    u64 word;
    memcpy(&word, bytes, 8);
    hash = (hash ^ word) * 0x9e3779b97f4a7c15u;
    hash ^= hash >> 29;
  }
  for (; count > 0; ++bytes, --count) hash = (hash ^ *bytes) * 0x100000001b3u;
  return hash ^ hash >> 32;
}

sqlite3_uint64 rq_statistics_stamp(sqlite3* db) {
  const Table* table = sqlite3FindTable(db, "sqlite_stat1", "main");
  if (!table) return 0;
  BtCursor* rows = sqlite3_malloc(sqlite3BtreeCursorSize());
  if (!rows) return 1;                       /* of no state: the view is made anew */
  sqlite3BtreeCursorZero(rows);
  u64 hash = table->tnum;
  int end = 0;
  int rc = sqlite3BtreeCursor(db->aDb[0].pBt, table->tnum, 0, 0, rows);
  if (rc == SQLITE_OK) rc = sqlite3BtreeFirst(rows, &end);
  while (rc == SQLITE_OK && !end) {
    u32 there;
    hash ^= sqlite3BtreePayloadSize(rows);   /* has the cursor look at the row */
    const unsigned char* payload = sqlite3BtreePayloadFetch(rows, &there);
    hash = hash_bytes(hash, payload, there);
    rc = sqlite3BtreeNext(rows, 0);
  }
  sqlite3BtreeCloseCursor(rows);
  sqlite3_free(rows);
  return hash;
}

/* --- extensions */

enum { kOwnFunction = 0x10000000 };   /* a bit of FuncDef.funcFlags that SQLite has no use for */

static void draw_for_extension(int bytes, void* out) { draw_rowid(bytes, out); }

static const sqlite3_api_routines* api_of_extensions(const sqlite3_api_routines* api) {
  static sqlite3_api_routines ours;
  sqlite3_mutex* mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_APP1);
  sqlite3_mutex_enter(mutex);
  if (!ours.randomness) {
    ours = *api;
    ours.randomness = draw_for_extension;
  }
  sqlite3_mutex_leave(mutex);
  return &ours;
}

void rq_own_functions(sqlite3* db, const void* data) {
  for (HashElem* name = sqliteHashFirst(&db->aFunc); name; name = sqliteHashNext(name))
    for (FuncDef* function = sqliteHashData(name); function; function = function->pNext)
      if (!data || function->pUserData == data) function->funcFlags |= kOwnFunction;
}

static int is_of_extension(const FuncDef* function) {
  return !(function->funcFlags & (kOwnFunction | SQLITE_FUNC_BUILTIN));
}

int rq_load_extension(sqlite3* db, const char* file, char** error) {
  sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 1, (int*)0);
  const int rc = sqlite3_load_extension(db, file, 0, error);
  sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0, (int*)0);
  return rc;
}

static const char* unsteady(const Op* ops, int count) {
  for (int i = 0; i < count; ++i) {
    const FuncDef* function = ops[i].p4type == P4_FUNCDEF   ? ops[i].p4.pFunc
                              : ops[i].p4type == P4_FUNCCTX ? ops[i].p4.pCtx->pFunc
                                                            : 0;
    if (function && is_of_extension(function) && !(function->funcFlags & SQLITE_FUNC_CONSTANT))
      return function->zName;
  }
  return 0;
}

const char* rq_unsteady_function(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  const char* name = unsteady(vdbe->aOp, vdbe->nOp);
  for (const SubProgram* trigger = vdbe->pProgram; trigger && !name; trigger = trigger->pNext)
    name = unsteady(trigger->aOp, trigger->nOp);
  return name;
}

/* --- rules that entries were made by */

static _Thread_local int first_rules;

void rq_follow_first_rules(int on) { first_rules = on; }

static double log_by_rules(double x) { return first_rules ? machine_log(x) : rq_math_log(x); }

static struct FuncDef* function_by_rules(int hash, const char* name) {
  FuncDef* function = sqlite3FunctionSearch(hash, name);
  if (!first_rules || !function) return function;
  const int is_math = function->xSFunc == ceilingFunc || function->xSFunc == logFunc || function->xSFunc == math1Func ||
                      function->xSFunc == math2Func || function->xSFunc == piFunc;
  return is_math ? 0 : function;
}

/* --- a statement that would be compiled for minutes, on all nodes one after the other */

enum { kWorkMax = 1 << 25, kCopyWork = 2000, kConstantsCompared = 500 };

static _Thread_local struct {
  Parse* parse;                     /* of the statement that is being compiled */
  u32 work;
  int* names;                       /* where in the list of its variables each name is, by hash; null: few names */
  int names_end;                    /* the part of the list that is in there */
} meter;

static int run_parser(Parse* parse, const char* sql) {
  if (parse->nested) return sqlite3RunParser(parse, sql);   /* a part of the statement in SQL */
  /* Virtual tables compile theirs when a connection meets them first: not the statement's work. */
  const __typeof__(meter) outer = meter;
  meter.parse = parse;
  meter.work = 0;
  meter.names = 0;
  meter.names_end = 2;
  const int rc = sqlite3RunParser(parse, sql);
  sqlite3_free(meter.names);
  meter = outer;
  return rc;
}

static int too_complex(u32 work) {
  if (!meter.parse || first_rules) return 0;
  if (meter.work <= kWorkMax) meter.work += work;
  if (meter.work <= kWorkMax) return 0;
  if (!meter.parse->nErr) sqlite3ErrorMsg(meter.parse, "statement too complex: it would take too long to compile");
  return 1;
}

enum { kFewNames = 1000, kNameSlots = 1 << 17 };   /* ints of a list; more than twice SQLITE_MAX_VARIABLE_NUMBER */

static int* slot_of_name(const VList* list, const char* name, int bytes) {
  u32 slot = (u32)hash_bytes(0, (const unsigned char*)name, (u32)bytes) % kNameSlots;
  for (; meter.names[slot]; slot = (slot + 1) % kNameSlots) {
    const char* held = (const char*)&list[meter.names[slot] + 2];
    if (strncmp(held, name, (size_t)bytes) == 0 && held[bytes] == 0) break;
  }
  return &meter.names[slot];
}

static int place_of_name(VList* list, const char* name, int bytes) {
  if (!list || list[1] < kFewNames || !meter.parse) return sqlite3VListNameToNum(list, name, bytes);
  if (!meter.names) meter.names = sqlite3MallocZero(kNameSlots * sizeof(int));
  if (!meter.names) return sqlite3VListNameToNum(list, name, bytes);
  for (; meter.names_end < list[1]; meter.names_end += list[meter.names_end + 1]) {
    const char* next = (const char*)&list[meter.names_end + 2];
    *slot_of_name(list, next, sqlite3Strlen30(next)) = meter.names_end;
  }
  const int at = *slot_of_name(list, name, bytes);
  return at ? list[at] : 0;
}

static int compare(const Parse* parse, const Expr* one, const Expr* other, int cursor) {
  return too_complex(1) ? 0 : sqlite3ExprCompare(parse, one, other, cursor);   /* 0, equal: what searches for it ends */
}

/* A constant is compared to all before it, to share its register: not with thousands of them. */
static int run_just_once(Parse* parse, Expr* constant, int target) {
  if (target < 0 && parse->pConstExpr && parse->pConstExpr->nExpr > kConstantsCompared) target = ++parse->nMem;
  return sqlite3ExprCodeRunJustOnce(parse, constant, target);
}

static With* with_add(Parse* parse, With* with, Cte* cte) {
  if (with && with->nCte >= RQ_WITH_MAX && !first_rules)
    sqlite3ErrorMsg(parse, "too many common table expressions: max %d", RQ_WITH_MAX);
  return sqlite3WithAdd(parse, with, cte);
}

static int attach_subquery(Parse* parse, SrcItem* item, Select* select, int copy) {
  if (!copy || !too_complex(kCopyWork)) return sqlite3SrcItemAttachSubquery(parse, item, select, copy);
  /* SQLite goes on to the end of the FROM clauses before it minds the error: without the copies of copies that is
  ** soon. */
  select = sqlite3SelectNew(parse, sqlite3ExprListAppend(parse, 0, sqlite3PExpr(parse, TK_NULL, 0, 0)),
                            0, 0, 0, 0, 0, 0, 0);
  return select && sqlite3SrcItemAttachSubquery(parse, item, select, 0);
}

static void weigh(WhereClause* where, WhereLoop* way, LogEst rows) {
  if (!too_complex((u32)where->nTerm * 2)) whereLoopOutputAdjust(where, way, rows);
}

/* Each function is looked for among all of the same window. */
static int rewrite_windows(Parse* parse, Select* select) {
  u32 functions = 0;
  for (const Window* window = select->pWin; window; window = window->pNextWin) {
    if (too_complex(functions++ / 4)) return 1;
  }
  return sqlite3WindowRewrite(parse, select);
}

/* The columns of a view are found out when a connection meets it first, and remembered: work that other nodes may have
** behind them. It is the same as that of copying the view, which the statement has before it in any case. */
static int name_columns(Parse* parse, Table* view) {
  const u32 work = meter.work;
  meter.work = 0;
  const int rc = viewGetColumnNames(parse, view);
  if (meter.work <= kWorkMax) meter.work = work;
  return rc;
}

/* --- full-text tables forget between transactions */

static int fts5_begin(sqlite3_vtab* table) {
  Fts5FullTable* full = (Fts5FullTable*)table;
  Fts5Config* config = full->p.pConfig;
  const int rc = fts5BeginMethod(table);
  if (rc != SQLITE_OK) return rc;
  config->bSecureDelete = 0;     /* those two are only ever set by what the table says */
  config->bPrefixInsttoken = 0;
  config->pgsz = 0;              /* settings unknown: read with the structure */
  fts5StructureInvalidate(full->p.pIndex);
  (void)sqlite3Fts5IndexLoadConfig(full->p.pIndex);   /* of a damaged table: left unknown, 'rebuild' must work */
  return SQLITE_OK;
}

static int fts3_begin(sqlite3_vtab* table) {
  ((Fts3Table*)table)->nAutoincrmerge = 0xff;         /* unknown */
  if (!((Fts3Table*)table)->bFts4) ((Fts3Table*)table)->bHasStat = 2;   /* the same */
  return fts3BeginMethod(table);
}

/* They write what they hold back when a savepoint begins or ends: by SQL, which SQLite counts as the client's. */
static int uncounted(sqlite3* db, int (*method)(sqlite3_vtab*, int), sqlite3_vtab* table, int savepoint) {
  /* A trigger on a table of theirs opens a savepoint, for which they would write again, for ever. */
  static _Thread_local int within;
  if (within) return SQLITE_OK;
  const i64 last = db->lastRowid, changes = db->nChange, total = db->nTotalChange;
  within = 1;
  const int rc = method(table, savepoint);
  within = 0;
  rq_set_counters(db, last, changes, total);
  return rc;
}
static int fts5_savepoint(sqlite3_vtab* table, int n) {
  return uncounted(((Fts5FullTable*)table)->p.pConfig->db, fts5SavepointMethod, table, n);
}
static int fts5_release(sqlite3_vtab* table, int n) {
  return uncounted(((Fts5FullTable*)table)->p.pConfig->db, fts5ReleaseMethod, table, n);
}
static int fts3_savepoint(sqlite3_vtab* table, int n) {
  return uncounted(((Fts3Table*)table)->db, fts3SavepointMethod, table, n);
}
static int fts3_release(sqlite3_vtab* table, int n) {
  return uncounted(((Fts3Table*)table)->db, fts3ReleaseMethod, table, n);
}
static int fts3_rollback_to(sqlite3_vtab* table, int n) {
  if (!((Fts3Table*)table)->bFts4) ((Fts3Table*)table)->bHasStat = 0;   /* %_stat, which 'merge' makes, may be gone */
  return fts3RollbackToMethod(table, n);
}
static int fts3_rename(sqlite3_vtab* table, const char* name) {
  if (!((Fts3Table*)table)->bFts4) ((Fts3Table*)table)->bHasStat = 2;
  return fts3RenameMethod(table, name);
}

static const sqlite3_module fts5_methods = {
    .xBegin = fts5_begin, .xRename = fts5RenameMethod, .xSavepoint = fts5_savepoint, .xRelease = fts5_release,
    .xRollbackTo = fts5RollbackToMethod};
static const sqlite3_module fts3_methods = {
    .xBegin = fts3_begin, .xRename = fts3_rename, .xSavepoint = fts3_savepoint, .xRelease = fts3_release,
    .xRollbackTo = fts3_rollback_to};

static void replace_methods(sqlite3* db, const char* name, sqlite3_module* ours, const sqlite3_module* methods) {
  Module* module = (Module*)sqlite3HashFind(&db->aModule, name);
  if (!module) return;
  if (!ours->xBegin) {
    *ours = *module->pModule;
    ours->xBegin = methods->xBegin;
    ours->xRename = methods->xRename;
    ours->xSavepoint = methods->xSavepoint;
    ours->xRelease = methods->xRelease;
    ours->xRollbackTo = methods->xRollbackTo;
  }
  module->pModule = ours;
}

void rq_forget_between_transactions(sqlite3* db) {
  static sqlite3_module fts5, fts4;
  sqlite3_mutex* mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_APP1);
  sqlite3_mutex_enter(mutex);
  replace_methods(db, "fts5", &fts5, &fts5_methods);
  replace_methods(db, "fts4", &fts4, &fts3_methods);
  replace_methods(db, "fts3", &fts4, &fts3_methods);
  sqlite3_mutex_leave(mutex);
}

/* SQLite takes note of what was there before a statement only if it changes several rows and sees a way for it to end
** early; errors of functions, of STRICT columns and of indexes that miss a row it doesn't see. Alone the whole
** transaction is undone then; one that others share must not be. */
static void make_ready(Vdbe* vdbe, Parse* parse) {
  /* What ALTER TABLE asks by SQL of its own would name columns of the statement: only RETURNING gives rows of a
  ** write. */
  if (parse->writeMask && !parse->bReturning) vdbe->nResColumn = 0;
  if (parse->prepFlags & RQ_PREPARE_WHOLE) {
    int several = parse->isMultiWrite;
    for (int i = 0; i < vdbe->nOp && !several; ++i) several = vdbe->aOp[i].opcode == OP_IdxDelete;
    if (several) parse->isMultiWrite = parse->mayAbort = 1;
  }
  sqlite3VdbeMakeReady(vdbe, parse);
}

static int writes_virtual_tables(const Op* ops, int count) {
  for (int i = 0; i < count; ++i) {
    const u8 code = ops[i].opcode;
    if (code == OP_VUpdate || code == OP_VCreate || code == OP_VDestroy || code == OP_VRename) return 1;
  }
  return 0;
}

/* A write of one row needs no notes, except in a virtual table, where it is several. Few of them fail: notes for all
** would cost more. */
int rq_may_have_left_some(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  return !vdbe->usesStmtJournal && writes_virtual_tables(vdbe->aOp, vdbe->nOp);
}

int rq_writes_virtual_tables(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  int writes = writes_virtual_tables(vdbe->aOp, vdbe->nOp);
  for (const SubProgram* trigger = vdbe->pProgram; trigger && !writes; trigger = trigger->pNext)
    writes = writes_virtual_tables(trigger->aOp, trigger->nOp);
  return writes;
}

int rq_counts(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  if (!vdbe->changeCntOn || vdbe->explain) return 0;
  for (int i = 0; i < vdbe->nOp; ++i) {
    const VdbeOp* op = &vdbe->aOp[i];
    if ((op->opcode == OP_Insert && (op->p5 & OPFLAG_LASTROWID)) || (op->opcode == OP_VUpdate && op->p1))
      return RQ_COUNTS_CHANGES | RQ_INSERTS;
  }
  return RQ_COUNTS_CHANGES;
}

/* --- what an error code is about */

static _Thread_local int faults;
static _Thread_local const char* place = "";
static void (*next_log)(void*, int, const char*);

static void note_place(const char* function) { place = function; }

static int begins(const char* text, const char* with) { return strncmp(text, with, strlen(with)) == 0; }

/* Clients can't write such a text here: their words come behind others, and sqlite_log() is refused. */
static void note_fault(void* context, int code, const char* text) {
  if (code == SQLITE_NOMEM && begins(text, "failed ")) faults |= RQ_NO_MEMORY;
  if ((code & 0xff) == SQLITE_CORRUPT && (begins(text, "database corruption at line ") ||
                                          begins(text, "index corruption at line ")))
    faults |= strcmp(place, "sqlite3VdbeFinishMoveto") == 0 ? RQ_NO_ROW : RQ_DAMAGE;
  if (next_log) next_log(context, code, text);
}

int rq_take_faults(void) {
  const int taken = faults;
  faults = 0;
  return taken;
}

void rq_write_on(sqlite3* db) { db->flags &= ~(u64)SQLITE_CorruptRdOnly; }

/* --- LIKE */

static void bounded_like(sqlite3_context* context, int count, sqlite3_value** values);

void rq_set_case_sensitive_like(sqlite3* db, int on) {
  if (sqlite3FindFunction(db, "like", 2, SQLITE_UTF8, 0)->funcFlags & SQLITE_FUNC_BUILTIN)
    sqlite3RegisterLikeFunctions(db, 0);
  for (int arguments = 2; arguments <= 3; ++arguments) {
    FuncDef* like = sqlite3FindFunction(db, "like", arguments, SQLITE_UTF8, 0);
    like->xSFunc = bounded_like;
    like->pUserData = (void*)(on ? &likeInfoAlt : &likeInfoNorm);
    like->funcFlags = (like->funcFlags & ~(u32)SQLITE_FUNC_CASE) | SQLITE_FUNC_CONSTANT | (on ? SQLITE_FUNC_CASE : 0);
  }
  sqlite3ExpirePreparedStatements(db, 0);
}

void rq_trust_functions(sqlite3* db) {
  for (HashElem* name = sqliteHashFirst(&db->aFunc); name; name = sqliteHashNext(name))
    for (FuncDef* function = sqliteHashData(name); function; function = function->pNext)
      if (!is_of_extension(function)) function->funcFlags &= ~(u32)SQLITE_FUNC_UNSAFE;
}

#define RQ_OWN_TABLES (SQLITE_WriteSchema | SQLITE_ForeignKeys)

int rq_enter_own_tables(sqlite3* db, int make) {
  const int before = (int)(db->flags & RQ_OWN_TABLES);
  db->flags &= ~(u64)RQ_OWN_TABLES;
  if (make) db->flags |= SQLITE_WriteSchema;
  return before;
}

void rq_leave_own_tables(sqlite3* db, int before) {
  db->flags = (db->flags & ~(u64)RQ_OWN_TABLES) | (u64)before;
}

/* --- searches that end */

static const i64 kNaiveMax = 1 << 20;   /* comparisons; up to there SQLite's own functions do */

static int continues(unsigned char byte) { return (byte & 0xc0) == 0x80; }

/* Whether the product of two lengths, with which the time of SQLite's own function goes, is small enough for it. */
static int ends_in_time(sqlite3_value* one, sqlite3_value* other, i64 product_max) {
  return (i64)sqlite3_value_bytes(one) * sqlite3_value_bytes(other) <= product_max;
}

/* Of text, matches begin with a character, and characters are counted. */
static i64 find(const unsigned char* in, i64 bytes, const unsigned char* what, i64 what_bytes, int text) {
  if (text && continues(what[0])) return bytes >= what_bytes && memcmp(in, what, (size_t)what_bytes) == 0;
  const unsigned char* at = memmem(in, (size_t)bytes, what, (size_t)what_bytes);
  if (!at) return 0;
  if (!text) return at - in + 1;
  i64 place = 1;
  for (const unsigned char* byte = in + 1; byte <= at; ++byte) place += !continues(*byte);
  return place;
}

static void quick_instr(sqlite3_context* context, int count, sqlite3_value** values) {
  if (ends_in_time(values[0], values[1], kNaiveMax)) {
    instrFunc(context, count, values);
    return;
  }
  const int blobs = (sqlite3_value_type(values[0]) == SQLITE_BLOB) + (sqlite3_value_type(values[1]) == SQLITE_BLOB);
  sqlite3_value* own[2] = {values[0], values[1]};
  if (blobs == 1) {                        /* a blob among texts is read as text, but stays what it is */
    for (int i = 0; i < 2; ++i) own[i] = sqlite3_value_dup(values[i]);
  }
  const unsigned char* in = blobs == 2 ? sqlite3_value_blob(own[0]) : sqlite3_value_text(own[0]);
  const unsigned char* what = blobs == 2 ? sqlite3_value_blob(own[1]) : sqlite3_value_text(own[1]);
  if (in && what) {
    sqlite3_result_int64(context, find(in, sqlite3_value_bytes(own[0]), what, sqlite3_value_bytes(own[1]), blobs != 2));
  } else {
    sqlite3_result_error_nomem(context);
  }
  for (int i = 0; i < 2 && blobs == 1; ++i) sqlite3_value_free(own[i]);
}

static unsigned char folded(unsigned char byte, int fold) { return fold ? sqlite3UpperToLower[byte] : byte; }

/* Where `part` stands in `in` first, or null: Knuth, Morris and Pratt, ASCII letters alike when `fold`. `borders` has
** room for `bytes`. */
static const unsigned char* find_part(const unsigned char* in, const unsigned char* end, const unsigned char* part,
                                      int bytes, int fold, int* borders) {
  borders[0] = 0;
  for (int i = 1, k = 0; i < bytes; ++i) {
    while (k > 0 && folded(part[i], fold) != folded(part[k], fold)) k = borders[k - 1];
    k += folded(part[i], fold) == folded(part[k], fold);
    borders[i] = k;
  }
  for (int k = 0; in < end; ++in) {
    while (k > 0 && folded(*in, fold) != folded(part[k], fold)) k = borders[k - 1];
    k += folded(*in, fold) == folded(part[k], fold);
    if (k == bytes) return in + 1 - bytes;
  }
  return 0;
}

static int equals(const unsigned char* one, const unsigned char* other, int bytes, int fold) {
  for (int i = 0; i < bytes; ++i)
    if (folded(one[i], fold) != folded(other[i], fold)) return 0;
  return 1;
}

/* ASCII between `any`s, with nothing else that means something: each part is looked for behind the one before. */
static int matches_parts(const unsigned char* in, const unsigned char* pattern, unsigned char any, int fold,
                         int* borders) {
  const unsigned char* end = in + strlen((const char*)in);
  for (int first = 1;; first = 0) {
    const unsigned char* stop = (const unsigned char*)strchr((const char*)pattern, any);
    const int last = stop == 0;
    const int bytes = last ? (int)strlen((const char*)pattern) : (int)(stop - pattern);
    if (bytes > end - in) return 0;
    if (first && last) return bytes == end - in && equals(in, pattern, bytes, fold);
    if (last) return equals(end - bytes, pattern, bytes, fold);
    if (first && !equals(in, pattern, bytes, fold)) return 0;
    if (!first && bytes > 0 && !(in = find_part(in, end, pattern, bytes, fold, borders))) return 0;
    in += bytes;
    pattern = stop + 1;
  }
}

static int is_plain(const unsigned char* pattern, unsigned char any) {
  for (; *pattern; ++pattern)
    if (*pattern >= 0x80 || (any == '%' ? *pattern == '_' : *pattern == '?' || *pattern == '[')) return 0;
  return 1;
}

static void bounded_like(sqlite3_context* context, int count, sqlite3_value** values) {   /* and GLOB */
  const struct compareInfo* rule = sqlite3_user_data(context);
  if (ends_in_time(values[0], values[1], kNaiveMax)) {
    likeFunc(context, count, values);
    return;
  }
  const unsigned char* pattern = sqlite3_value_text(values[0]);
  const unsigned char* in = sqlite3_value_text(values[1]);
  const int bytes = sqlite3_value_bytes(values[0]);
  const int too_long = bytes > sqlite3_limit(sqlite3_context_db_handle(context), SQLITE_LIMIT_LIKE_PATTERN_LENGTH, -1);
  if (count == 2 && pattern && in && !too_long && is_plain(pattern, rule->matchAll)) {
    int* borders = sqlite3_malloc64(((u64)bytes + 1) * sizeof *borders);
    if (borders) sqlite3_result_int(context, matches_parts(in, pattern, rule->matchAll, rule->noCase, borders));
    else sqlite3_result_error_nomem(context);
    sqlite3_free(borders);
  } else if (too_long || ends_in_time(values[0], values[1], (i64)1 << 32)) {
    likeFunc(context, count, values);
  } else {
    sqlite3_result_error(context, "LIKE or GLOB pattern too complex", -1);
  }
}

static void bounded_trim(sqlite3_context* context, int count, sqlite3_value** values) {
  if (sqlite3_value_bytes(values[1]) <= 32 || ends_in_time(values[0], values[1], 1 << 28))
    trimFunc(context, count, values);
  else sqlite3_result_error(context, "too many characters to trim", -1);
}

static void bounded_patch(sqlite3_context* context, int count, sqlite3_value** values) {
  if (ends_in_time(values[0], values[1], (i64)1 << 36)) jsonPatchFunc(context, count, values);
  else sqlite3_result_error(context, "JSON too large to be patched", -1);
}

static void quick_replace(sqlite3_context* context, int count, sqlite3_value** values) {
  const unsigned char* in = sqlite3_value_text(values[0]);
  const unsigned char* what = sqlite3_value_text(values[1]);
  const unsigned char* by = sqlite3_value_text(values[2]);
  if (!in || !what || !by || what[0] == 0 || ends_in_time(values[0], values[1], kNaiveMax)) {
    replaceFunc(context, count, values);
    return;
  }
  const size_t bytes = (size_t)sqlite3_value_bytes(values[0]), what_bytes = (size_t)sqlite3_value_bytes(values[1]);
  const size_t by_bytes = (size_t)sqlite3_value_bytes(values[2]);
  const unsigned char* const end = in + bytes;
  const unsigned char* at;
  i64 out_bytes = (i64)bytes;
  for (const unsigned char* from = in; (at = memmem(from, (size_t)(end - from), what, what_bytes)) != 0;
       from = at + what_bytes)
    out_bytes += (i64)by_bytes - (i64)what_bytes;
  if (out_bytes > sqlite3_limit(sqlite3_context_db_handle(context), SQLITE_LIMIT_LENGTH, -1)) {
    sqlite3_result_error_toobig(context);
    return;
  }
  unsigned char* const out = sqlite3_malloc64((u64)out_bytes + 1);
  if (!out) {
    sqlite3_result_error_nomem(context);
    return;
  }
  unsigned char* to = out;
  const unsigned char* from = in;
  for (; (at = memmem(from, (size_t)(end - from), what, what_bytes)) != 0; from = at + what_bytes) {
    memcpy(to, from, (size_t)(at - from));
    to += at - from;
    memcpy(to, by, by_bytes);
    to += by_bytes;
  }
  memcpy(to, from, (size_t)(end - from));
  out[out_bytes] = 0;
  sqlite3_result_text(context, (const char*)out, (int)out_bytes, sqlite3_free);
}

/* ---- locks of readers

** All connections of a process share one descriptor for the index of a WAL, and SQLite counts in memory who of them has
** which lock. The kernel's locks tell other processes alone. Of those on places where readers stand these remember what
** the kernel has: 0 nothing, F_RDLCK or F_WRLCK and 1 more. SQLite calls for one descriptor hold its mutex. */
enum { READERS_AT = UNIX_SHM_BASE + WAL_READ_LOCK(0), KEPT_DESCRIPTORS = 1024 };
static unsigned char kept[KEPT_DESCRIPTORS][WAL_NREADER];
static int (*system_fcntl)(int, int, ...);
static int (*system_close)(int);

static int fcntl_keeping(int descriptor, int command, ...) {
  va_list arguments;
  va_start(arguments, command);
  void* const argument = va_arg(arguments, void*);
  va_end(arguments);
  struct flock* const lock = argument;
  const int ours = command == F_SETLK && descriptor < KEPT_DESCRIPTORS && lock->l_whence == SEEK_SET &&
                   lock->l_start >= READERS_AT && lock->l_start + lock->l_len <= READERS_AT + WAL_NREADER;
  if (!ours) return system_fcntl(descriptor, command, argument);
  unsigned char* const held = kept[descriptor] + (lock->l_start - READERS_AT);
  const int shared = F_RDLCK + 1, wanted = lock->l_type == F_WRLCK ? F_WRLCK + 1 : shared;
  int there = 1;
  for (int i = 0; i < lock->l_len; ++i) there &= held[i] == wanted;
  if (there) return 0;
  struct flock now = *lock;
  if (now.l_type == F_UNLCK) now.l_type = F_RDLCK;
  const int result = system_fcntl(descriptor, command, &now);
  if (result != -1) memset(held, wanted, (size_t)lock->l_len);
  return result;
}

static int close_forgetting(int descriptor) {
  if (descriptor >= 0 && descriptor < KEPT_DESCRIPTORS) memset(kept[descriptor], 0, WAL_NREADER);
  return system_close(descriptor);
}

void rq_keep_read_locks(void) {
  sqlite3_vfs* const vfs = sqlite3_vfs_find("unix");
  if (system_fcntl || !vfs) return;
  system_close = (int (*)(int))vfs->xGetSystemCall(vfs, "close");
  system_fcntl = (int (*)(int, int, ...))vfs->xGetSystemCall(vfs, "fcntl");
  vfs->xSetSystemCall(vfs, "close", (sqlite3_syscall_ptr)close_forgetting);
  vfs->xSetSystemCall(vfs, "fcntl", (sqlite3_syscall_ptr)fcntl_keeping);
}

static void take_the_place(const char* name, int arguments, void (*ours)(sqlite3_context*, int, sqlite3_value**)) {
  FuncDef* function = sqlite3FunctionSearch(SQLITE_FUNC_HASH(name[0], sqlite3Strlen30(name)), name);
  while (function && function->nArg != arguments) function = function->pNext;
  if (function) function->xSFunc = ours;
}

/* SQLite calls it once, when it has set itself up. */
int rq_engine_init(const char* unused) {
  (void)unused;
  next_log = sqlite3GlobalConfig.xLog;
  sqlite3GlobalConfig.xLog = note_fault;
  take_the_place("instr", 2, quick_instr);
  take_the_place("replace", 3, quick_replace);
  take_the_place("like", 2, bounded_like);
  take_the_place("like", 3, bounded_like);
  take_the_place("glob", 2, bounded_like);
  take_the_place("json_patch", 2, bounded_patch);
  take_the_place("jsonb_patch", 2, bounded_patch);
  take_the_place("trim", 2, bounded_trim);
  take_the_place("ltrim", 2, bounded_trim);
  take_the_place("rtrim", 2, bounded_trim);
  return SQLITE_OK;
}
