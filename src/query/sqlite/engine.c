/* SQLite with our changes, as one translation unit (README.md). The patches make sqlite3.c call the hooks declared
** here. The files included after it define them and engine.h, and use SQLite's private declarations. */

#define SQLITE_EXTRA_INIT rq_engine_init

struct ExprList;
struct FKey;
struct Expr;
struct Parse;
struct Select;
struct SelectDest;
struct Trigger;
struct TriggerStep;
struct sqlite3_vtab;
struct Table;
struct Vdbe;
struct VdbeOp;
struct WhereClause;
struct WhereLoop;
struct sqlite3;
struct sqlite3_api_routines;
struct sqlite3_context;
struct sqlite3_file;
struct sqlite3_value;

static void draw_rowid(int bytes, void* out);
static void draw_name(int bytes, void* out);
static void note_place(const char* function);
static int place_of_name(int* names, const char* name, int bytes);
static int parse_depth(const struct Parse* parse);
static void check_schema(struct Parse* parse, int pragma, const char* schema);
static int check_read(struct Vdbe* vdbe, const struct VdbeOp* op);
static int choose_rowid(struct Vdbe* vdbe, const struct VdbeOp* op);
static int report_key_probe(struct Vdbe* vdbe, const struct VdbeOp* op);
static void report_rowid_probe(struct Vdbe* vdbe, const struct VdbeOp* op);
static int update_virtual_table(struct sqlite3* db, struct sqlite3_vtab* table, int count, struct sqlite3_value** values,
                                long long* rowid);
static struct Select* mark_locking_clause(struct Parse* parse, const char* keyword, struct Select* select);
static int has_locking_clause(const struct Select* select);
static int code_locking_query(struct Parse* parse, struct Select* select, struct SelectDest* destination);
static void check_locking_clauses(struct Parse* parse);
static void code_trigger_locks(struct Parse* parse, const struct Trigger* trigger, const struct TriggerStep* step);
static int filter_claim(struct Parse* parse, const struct Expr* where);
static void filter_row(struct sqlite3_context* context, int count, struct sqlite3_value** values);
static int hook_needs_each_row(const struct sqlite3* db);
static void report_clear(struct sqlite3* db, int schema);
static void report_rename(struct sqlite3* db, const char* schema, const char* table);
static void note_assignments(struct Parse* parse, const struct Table* table, const int* assigned);
static int accepts_quoted_string(struct Parse* parse, int context);
static int keeps_children(struct Parse* parse, struct Table* table);
static const struct Table* hidden_table(struct sqlite3* db);
static int omit_own_table(struct Parse* parse, struct Select* select);
static const struct sqlite3_api_routines* api_of_extensions(const struct sqlite3_api_routines* api);
void rq_set_case_sensitive_like(struct sqlite3* db, int on);
static void charge_expr(struct sqlite3* db, const char* token);
static void charge_token(struct sqlite3* db, int bytes);
static void charge_items(struct sqlite3* db, int count);
static void charge_name(struct sqlite3* db, const char* name);
static void charge_selects(struct sqlite3* db, int count);
static void charge_column(struct sqlite3* db, const char* name);
static void charge_instruction(struct Vdbe* vdbe);
/* Wrapped functions that SQLite has no prototype for. */
static void whereLoopOutputAdjust(struct WhereClause* where, struct WhereLoop* way, short rows);
static int unixRead(struct sqlite3_file* file, void* out, int bytes, long long at);
static int viewGetColumnNames(struct Parse* parse, struct Table* view);
static struct Trigger* fkActionTrigger(struct Parse* parse, struct Table* table, struct FKey* key,
                                       struct ExprList* changes);

/* Mathematical functions come from src/consensus/raft/engine/src/math.rs. */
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
/* `result` was computed from `x` and `y`. A NaN that was among them keeps its sign on all processors. */
static float with_nan_of_x86(float result, float x, float y) {
  return isnan(result) && !isnan(x) && !isnan(y) ? copysignf(result, -1) : result;
}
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

#include "patched_sqlite3.c"

#undef log

#include "engine.h" /* after sqlite3.c, which brings its own sqlite3.h */

/* Later files use earlier ones. */
#include "random.inc"
#include "connection_state.inc"
#include "edition.inc"
#include "snapshot.inc"
#include "extensions.inc"
#include "first_rules.inc"
#include "compile_memory.inc"
#include "compile_time.inc"
#include "disk_waits.inc"
#include "full_text.inc"
#include "statements.inc"
#include "temporary.inc"
#include "own_table.inc"
#include "table_grants.inc"
#include "faults.inc"
#include "searches.inc"
#include "read_locks.inc"
#include "writeback.inc"
#include "row_locks.inc"
#include "row_queries.inc"
#include "row_triggers.inc"
#include "passive_hook.inc"

static void take_the_place(const char* name, int arguments, void (*ours)(sqlite3_context*, int, sqlite3_value**)) {
  FuncDef* function = original_sqlite3FunctionSearch(SQLITE_FUNC_HASH(name[0], sqlite3Strlen30(name)), name);
  while (function && function->nArg != arguments) function = function->pNext;
  if (!function) abort(); /* a new SQLite has renamed it */
  function->xSFunc = ours;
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
  take_the_place("sqlite_rename_column", 9, rename_column_charged);
  take_the_place("sqlite_rename_table", 7, rename_table_charged);
  take_the_place("sqlite_rename_test", 7, rename_test_charged);
  take_the_place("sqlite_rename_quotefix", 2, rename_quotefix_charged);
  return SQLITE_OK;
}
