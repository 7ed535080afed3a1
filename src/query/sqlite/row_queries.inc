/* How a query with a locking clause reports and skips its rows (patches/row_locks.patch).
**
** Select.locking_clause is the number of its clause, from 1. SQLite does not flatten such a query into another. A
** subquery or view in its FROM clause is flattened into it first, or else inherits the clause. */

enum { kInherited = 128 };
static const char kFilterFunction[] = "rq_is_row_available";

static void filter_row(sqlite3_context* context, int count, sqlite3_value** values) {
  const rq_row_hooks* const hooks = sqlite3_context_db_handle(context)->row_hooks;
  sqlite3_result_int(context, hooks->is_available(hooks->context, values[0], count));
}

static void report_row(sqlite3_context* context, int count, sqlite3_value** values) {
  const rq_row_hooks* const hooks = sqlite3_context_db_handle(context)->row_hooks;
  hooks->returned(hooks->context, values[0], count);
}

/* Not one of the schema, a trigger or a virtual table. */
static int is_own_statement(const Parse* parse) {
  return parse->pOuterParse == 0 && !parse->nested && !parse->db->init.busy && parse->db->nVdbeExec == 0;
}

static int refuse_row_locks(Parse* parse) {
  parse->db->row_hooks->unlockable(parse->db->row_hooks->context);
  sqlite3ErrorMsg(parse, "the rows of this query cannot be locked");
  return 1;
}

static Select* mark_locking_clause(Parse* parse, const char* keyword, Select* select) {
  const rq_row_hooks* const hooks = parse->db->row_hooks;
  if (hooks == 0 || hooks->mode < RQ_ROWS_LOCK || select == 0 || !is_own_statement(parse)) return select;
  for (int i = 0; i < hooks->clause_count && hooks->clauses[i].select_at != RQ_OUTERMOST; ++i) {
    if (hooks->clauses[i].select_at == keyword - parse->zTail) select->locking_clause = (u8)(i + 1);
    parse->uncoded_clauses |= 1U << i;
  }
  return select;
}

/* No optimization may drop a clause unnoticed. */
static void check_locking_clauses(Parse* parse) {
  if (parse->uncoded_clauses != 0 && parse->nErr == 0) refuse_row_locks(parse);
}

static int has_locking_clause(const Select* select) {
  while (select != 0 && select->locking_clause == 0) select = select->pPrior;
  return select != 0;
}

/* Whether each row of the result comes from one row of each source. */
static int returns_source_rows(const Select* select) {
  return select->pPrior == 0 && select->pNext == 0 && select->pWin == 0 &&
         (select->selFlags & (SF_Aggregate | SF_Distinct)) == 0;
}

static int is_table(const SrcItem* item) { return !item->fg.isSubquery && IsOrdinaryTable(item->pSTab); }

/* As in PostgreSQL, a function has no rows to lock. */
static int is_json_function(const SrcItem* item) {
  return item->fg.isTabFunc &&
         (sqlite3_stricmp(item->zName, "json_each") == 0 || sqlite3_stricmp(item->zName, "json_tree") == 0);
}

static int is_named(const rq_locking_clause* clause, const SrcItem* item) {
  const char* const alias = item->zAlias != 0 ? item->zAlias : item->pSTab->zName;
  for (int i = 0; i < clause->table_count; ++i)
    if (sqlite3_stricmp(clause->tables[i], alias) == 0) return 1;
  return clause->table_count == 0;
}

static ExprList* append_number(Parse* parse, ExprList* list, int number) {
  return sqlite3ExprListAppend(parse, list, sqlite3ExprInt32(parse->db, number));
}

static ExprList* append_row_key(Parse* parse, ExprList* list, SrcList* sources, int index) {
  Table* const table = sources->a[index].pSTab;
  const Index* const key = HasRowid(table) ? 0 : sqlite3PrimaryKeyIndex(table);
  list = append_number(parse, list, (int)table->tnum);
  for (int i = 0; i < (key != 0 ? key->nKeyCol : 1); ++i) {
    Expr* const column = sqlite3CreateColumnExpr(parse->db, sources, index, key != 0 ? key->aiColumn[i] : table->iPKey);
    if (column != 0) ExprSetProperty(column, EP_CanBeNull);
    list = sqlite3ExprListAppend(parse, list, column);
  }
  return list;
}

/* The function is internal, so no SQL can name it. */
static void add_row_filter(Parse* parse, Select* select, int clause, int index) {
  FuncDef* const function = sqlite3FindFunction(parse->db, kFilterFunction, -1, SQLITE_UTF8, 1);
  if (function == 0) return;
  function->xSFunc = filter_row;
  function->funcFlags |= SQLITE_FUNC_INTERNAL;
  const Token name = {kFilterFunction, sizeof kFilterFunction - 1};
  ExprList* const keys = append_row_key(parse, append_number(parse, 0, clause), select->pSrc, index);
  Expr* const call = sqlite3ExprFunction(parse, keys, &name, 0);
  select->pWhere = sqlite3ExprAnd(parse, select->pWhere, call);
}

/* A common table expression with several uses is computed once, perhaps for a use without the clause. */
static int inherit_clause(const SrcItem* item, u8 mark) {
  Select* const inner = item->u4.pSubq->pSelect;
  if (inner->locking_clause != 0 && (inner->locking_clause & kInherited) == 0) return 1;
  inner->locking_clause = mark | kInherited;
  return (inner->selFlags & SF_NestedFrom) == 0 && !(item->fg.isCte && item->u2.pCteUse->nUse > 1);
}

/* Under the conditions of sqlite3Select(). Returns whether the subquery's sources have replaced it. */
static int flatten_source(Parse* parse, Select* select, int index) {
  const SrcItem* const item = &select->pSrc->a[index];
  if (!item->fg.isSubquery || (item->fg.isCte && item->u2.pCteUse->eM10d == M10d_Yes)) return 0;
  const Select* const inner = item->u4.pSubq->pSelect;
  return returns_source_rows(inner) && item->pSTab->nCol == inner->pEList->nExpr &&
         flattenSubquery(parse, select, index, 0);
}

/* Appends the keys of its rows to the query's columns. Returns whether that is possible. */
static int add_row_keys(Parse* parse, Select* select, u8 mark) {
  const rq_row_hooks* const hooks = parse->db->row_hooks;
  const int number = (mark & ~kInherited) - 1;
  const rq_locking_clause* const clause = &hooks->clauses[number];
  int named = 0;
  int covered = (mark & kInherited) != 0 ? select->pSrc->nSrc : 0; /* so many sources need no name after OF */
  select->pEList = append_number(parse, select->pEList, number);
  for (int i = 0; i < select->pSrc->nSrc; ++i) {
    if (clause->select_at == RQ_OUTERMOST && !is_table(&select->pSrc->a[i])) return 0;
    if (i >= covered && !is_named(clause, &select->pSrc->a[i])) continue;
    named += i >= covered;
    covered = MAX(covered, i + 1) - select->pSrc->nSrc;
    while (parse->nErr == 0 && flatten_source(parse, select, i)) continue;
    if (parse->nErr != 0 || parse->db->mallocFailed) return 1;
    covered += select->pSrc->nSrc;
    const SrcItem* const item = &select->pSrc->a[i];
    if (is_table(item)) {
      select->pEList = append_row_key(parse, select->pEList, select->pSrc, i);
      if (hooks->mode == RQ_ROWS_SKIP) add_row_filter(parse, select, number, i);
    } else if (item->fg.isSubquery ? !inherit_clause(item, mark) : !is_json_function(item)) {
      return 0;
    }
  }
  return (mark & kInherited) != 0 || named >= clause->table_count; /* a mistake after OF must not leave rows unlocked */
}

/* The query becomes a co-routine, so each row is reported after sorting and LIMIT, and then continues without its keys.
** Returns whether it has coded the query, or has an error. */
static int code_locking_query(Parse* parse, Select* select, SelectDest* destination) {
  static const FuncDef report = {.nArg = -1, .funcFlags = SQLITE_UTF8, .xSFunc = report_row, .zName = "rq_report_row"};
  const rq_row_hooks* const hooks = parse->db->row_hooks;
  const int is_outermost = hooks->mode >= RQ_ROWS_LOCK && hooks->clauses[0].select_at == RQ_OUTERMOST &&
                           destination->eDest == SRT_Output && is_own_statement(parse);
  const u8 mark = is_outermost ? 1 : select->locking_clause;
  if (mark == 0 && !has_locking_clause(select)) return 0;
  const int columns = select->pEList->nExpr;
  if (!returns_source_rows(select) || !add_row_keys(parse, select, mark)) return refuse_row_locks(parse);
  if (parse->nErr != 0) return 1;
  if ((mark & kInherited) == 0) parse->uncoded_clauses &= ~(1U << (mark - 1));

  Vdbe* const vdbe = parse->pVdbe;
  if (destination->eDest == SRT_EphemTab) sqlite3VdbeAddOp2(vdbe, OP_OpenEphemeral, destination->iSDParm, columns);
  SelectDest source;
  sqlite3SelectDestInit(&source, SRT_Coroutine, ++parse->nMem);
  const int start = sqlite3VdbeAddOp3(vdbe, OP_InitCoroutine, source.iSDParm, 0, sqlite3VdbeCurrentAddr(vdbe) + 1);
  select->locking_clause = 0;
  if (sqlite3Select(parse, select, &source) != 0) return 1;
  select->locking_clause = mark;
  sqlite3VdbeEndCoroutine(vdbe, source.iSDParm);
  const int keys = source.nSdst - columns;
  while (select->pEList->nExpr > columns)
    sqlite3ExprDelete(parse->db, select->pEList->a[--select->pEList->nExpr].pExpr);

  if (destination->eDest == SRT_Coroutine && destination->iSdst == 0) {
    destination->iSdst = parse->nMem + 1;
    destination->nSdst = columns;
    parse->nMem += columns;
  }
  source.nSdst = columns;
  Select without_limit = {0};
  const int caller = ++parse->nMem;
  const int output = generateOutputSubroutine(parse, &without_limit, &source, destination, caller, 0, 0, 0);
  sqlite3VdbeJumpHere(vdbe, start);
  const int next = sqlite3VdbeAddOp1(vdbe, OP_Yield, source.iSDParm);
  code_hook(parse, &report, source.iSdst + columns, keys);
  sqlite3VdbeAddOp2(vdbe, OP_Gosub, caller, output);
  sqlite3VdbeGoto(vdbe, next);
  sqlite3VdbeJumpHere(vdbe, next);
  sqlite3ClearTempRegCache(parse);
  return 1;
}

/* ---- claims, for edition 1 */

static int is_primary_key(const Expr* column, Table* table) {
  if (column->op != TK_COLUMN || column->y.pTab != table) return 0;
  if (column->iColumn < 0) return 1;
  const Index* const key = sqlite3PrimaryKeyIndex(table);
  const char* const collation = sqlite3ColumnColl(&table->aCol[column->iColumn]);
  return key != 0 && key->nKeyCol == 1 && key->aiColumn[0] == column->iColumn &&
         sqlite3_stricmp(key->azColl[0], collation != 0 ? collation : sqlite3StrBINARY) == 0;
}

/* The subquery of `key = (SELECT key ...)` or `key IN (SELECT key ...)` on one table, or null. */
static Select* claiming_subquery(const Expr* where) {
  if (where == 0 || (where->op != TK_EQ && where->op != TK_IN) || where->pLeft->op != TK_COLUMN) return 0;
  const Expr* const subquery = where->op == TK_IN ? where : where->pRight;
  if (where->op == TK_EQ && subquery->op != TK_SELECT) return 0;
  if (!ExprUseXSelect(subquery) || ExprHasProperty(subquery, EP_VarSelect)) return 0;
  Select* const select = subquery->x.pSelect;
  if (select->pSrc->nSrc != 1 || !returns_source_rows(select) || !is_table(&select->pSrc->a[0])) return 0;
  Table* const table = select->pSrc->a[0].pSTab;
  const Expr* const key = select->pEList->a[0].pExpr;
  return is_primary_key(key, table) && is_primary_key(where->pLeft, table) && key->iColumn == where->pLeft->iColumn
             ? select
             : 0;
}

/* Such a statement changes exactly the rows of its subquery, and so locks them. Returns whether it has an error. */
static int filter_claim(Parse* parse, const Expr* where) {
  if (parse->db->row_hooks->mode != RQ_ROWS_CLAIM || !sqlite3IsToplevel(parse)) return 0;
  Select* const select = claiming_subquery(where);
  if (select == 0 || !is_named(parse->db->row_hooks->clauses, &select->pSrc->a[0])) return refuse_row_locks(parse);
  add_row_filter(parse, select, 0, 0);
  return parse->nErr != 0;
}
