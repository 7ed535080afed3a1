/* Refuses a statement that would take minutes to compile (patches/compile_time.patch). Counted is what can grow with
** the square of its length: comparisons of expressions, copies of views and WITH queries, the WHERE terms that each
** access path is weighed by, and window functions. The count is the same on all nodes. */

enum { kWorkMax = 1 << 25, kCopyWork = 2000, kConstantsCompared = 500 };
enum { kBytesPerWork = 8 }; /* for the short limit: copying as many bytes takes about as long */

static _Thread_local struct {
  Parse* parse; /* of the statement that is being compiled */
  u32 work;
  int* names;    /* where in the list of its variables each name is, by hash; null: few names */
  int names_end; /* the part of the list that is in there */
} meter;

int sqlite3RunParser(Parse* parse, const char* sql) {
  if (parse->nested) return original_sqlite3RunParser(parse, sql); /* a part of the statement in SQL */
  /* Virtual tables compile theirs when a connection meets them first: not the statement's work. */
  const __typeof__(meter) outer = meter;
  meter.parse = parse;
  meter.work = 0;
  meter.names = 0;
  meter.names_end = 2;
  const int rc = run_parser_charged(parse, sql);
  sqlite3_free(meter.names);
  meter = outer;
  return rc;
}

static int too_complex(u32 work) {
  if (!meter.parse || first_rules) return 0;
  if (meter.work <= kWorkMax) meter.work += work;
  if (meter.work <= kWorkMax && !(charges.db && exceeds_short_limit((i64)work * kBytesPerWork))) return 0;
  if (!meter.parse->nErr) sqlite3ErrorMsg(meter.parse, "statement too complex: it would take too long to compile");
  return 1;
}

enum { kFewNames = 1000, kNameSlots = 1 << 17 }; /* ints of a list; more than twice SQLITE_MAX_VARIABLE_NUMBER */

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

int sqlite3ExprCompare(const Parse* parse, const Expr* one, const Expr* other, int cursor) {
  return too_complex(1) ? 0 : original_sqlite3ExprCompare(parse, one, other, cursor); /* 0, equal: ends the search */
}

/* A constant is compared to all before it, to share its register: not with thousands of them. */
int sqlite3ExprCodeRunJustOnce(Parse* parse, Expr* constant, int target) {
  if (target < 0 && parse->pConstExpr && parse->pConstExpr->nExpr > kConstantsCompared) target = ++parse->nMem;
  return original_sqlite3ExprCodeRunJustOnce(parse, constant, target);
}

With* sqlite3WithAdd(Parse* parse, With* with, Cte* cte) {
  if (with && with->nCte >= RQ_WITH_MAX && !first_rules)
    sqlite3ErrorMsg(parse, "too many common table expressions: max %d", RQ_WITH_MAX);
  return original_sqlite3WithAdd(parse, with, cte);
}

int sqlite3SrcItemAttachSubquery(Parse* parse, SrcItem* item, Select* select, int copy) {
  if (!copy || !too_complex(kCopyWork)) return attach_subquery_charged(parse, item, select, copy);
  /* SQLite goes on to the end of the FROM clauses before it minds the error: without the copies of copies that is
  ** soon. */
  select = sqlite3SelectNew(parse, sqlite3ExprListAppend(parse, 0, sqlite3PExpr(parse, TK_NULL, 0, 0)), 0, 0, 0, 0, 0,
                            0, 0);
  return select && original_sqlite3SrcItemAttachSubquery(parse, item, select, 0);
}

static void whereLoopOutputAdjust(WhereClause* where, WhereLoop* way, LogEst rows) {
  if (!too_complex((u32)where->nTerm * 2)) original_whereLoopOutputAdjust(where, way, rows);
}

/* Each function is looked for among all of the same window. */
int sqlite3WindowRewrite(Parse* parse, Select* select) {
  u32 functions = 0;
  for (const Window* window = select->pWin; window; window = window->pNextWin) {
    if (too_complex(functions++ / 4)) return 1;
  }
  return original_sqlite3WindowRewrite(parse, select);
}

/* The columns of a view are found out when a connection meets it first, and remembered: work that other nodes may have
** behind them. It is the same as that of copying the view, which the statement has before it in any case. */
static int viewGetColumnNames(Parse* parse, Table* view) {
  const u32 work = meter.work;
  meter.work = 0;
  const int edition = rq_set_edition(parse->db, 1); /* a failure must not depend on what is remembered either */
  const int rc = name_columns_charged(parse, view);
  rq_set_edition(parse->db, edition);
  if (meter.work <= kWorkMax) meter.work = work;
  return rc;
}
