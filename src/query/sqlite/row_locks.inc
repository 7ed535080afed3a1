/* What row locks need to know about a statement, and what they change in it (patches/row_locks.patch). */

static const u64 kFlagsOfRowChanges = SQLITE_DeferFKs | SQLITE_FkNoAction | SQLITE_IgnoreChecks;
static const char kFilterFunction[] = "rq_is_row_available";

/* The arguments of a function are in consecutive registers. */
static void filter_row(sqlite3_context* context, int count, sqlite3_value** values) {
  const rq_row_hooks* const hooks = sqlite3_context_db_handle(context)->row_hooks;
  sqlite3_result_int(context, hooks->is_available(hooks->context, values[0], count));
}

void rq_begin_row_hooks(sqlite3* db, rq_row_hooks* hooks) {
  if (db->row_hooks != 0) abort();
  db->row_hooks = hooks;
  hooks->saved_flags = db->flags & kFlagsOfRowChanges;
  hooks->saved_hook = db->xPreUpdateCallback;
  hooks->saved_context = db->pPreUpdateArg;
  if (hooks->mode == RQ_ROWS_APPLY) db->flags |= kFlagsOfRowChanges;
  if (hooks->changing != 0) sqlite3_preupdate_hook(db, hooks->changing, hooks->context);
}

void rq_end_row_hooks(sqlite3* db) {
  const rq_row_hooks* const hooks = db->row_hooks;
  if (hooks->mode == RQ_ROWS_APPLY) {
    db->flags = (db->flags & ~kFlagsOfRowChanges) | hooks->saved_flags;
    /* While any violation is pending, SQLite subtracts each older orphan that a change removes. */
    db->nDeferredCons = MAX(db->nDeferredCons, 0);
    db->nDeferredImmCons = MAX(db->nDeferredImmCons, 0);
  }
  if (hooks->changing != 0) sqlite3_preupdate_hook(db, hooks->saved_hook, hooks->saved_context);
  db->row_hooks = 0;
}

unsigned rq_compile_variant(sqlite3* db) {
  return (db->row_hooks != 0 ? 2U * db->row_hooks->mode : 0U) + ((db->flags & SQLITE_ForeignKeys) != 0);
}

sqlite3_value* rq_value_at(sqlite3_value* values, int index) { return values + index; }

unsigned rq_changed_root(sqlite3* db) { return db->pPreUpdate->pTab->tnum; }

int rq_is_deferred(sqlite3* db, const char* table, int id) {
  const FKey* key = sqlite3FindTable(db, table, "main")->u.tab.pFKey;
  for (; id > 0; --id) key = key->pNextFrom;
  return key->isDeferred;
}

/* ---- writes */

static int writes_user_table(const Vdbe* vdbe, const VdbeCursor* cursor) {
  const Table* const sequences = vdbe->db->aDb[0].pSchema->pSeqTab;
  return !cursor->isEphemeral && cursor->iDb == 0 && (cursor->uc.pCursor->curFlags & BTCF_WriteFlag) != 0 &&
         (sequences == 0 || cursor->pgnoRoot != sequences->tnum);
}

static int choose_rowid(Vdbe* vdbe, const VdbeOp* op) {
  const rq_row_hooks* const hooks = vdbe->db->row_hooks;
  VdbeCursor* const cursor = vdbe->apCsr[op->p1];
  if (hooks->rowid == 0 || cursor->useRandomRowid || !writes_user_table(vdbe, cursor)) return SQLITE_OK;
  i64* const rowid = &vdbe->aMem[op->p2].u.i;
  const i64 lowest = *rowid;
  *rowid = hooks->rowid(hooks->context, cursor->pgnoRoot, lowest, 0);
  cursor->seekResult = 0; /* the insert has to find its place */
  if (*rowid >= lowest) return SQLITE_OK;
  int differs = 0;
  const int rc = sqlite3BtreeTableMoveto(cursor->uc.pCursor, *rowid, 0, &differs);
  if (rc == SQLITE_OK && differs == 0) *rowid = hooks->rowid(hooks->context, cursor->pgnoRoot, lowest, 1);
  return rc;
}

static void report_rowid_probe(Vdbe* vdbe, const VdbeOp* op) {
  const rq_row_hooks* const hooks = vdbe->db->row_hooks;
  const VdbeCursor* const cursor = vdbe->apCsr[op->p1];
  if (hooks->found != 0 && op->opcode == OP_NotExists && cursor->seekResult == 0 && writes_user_table(vdbe, cursor))
    hooks->found(hooks->context, cursor->pgnoRoot, &vdbe->aMem[op->p3], 1);
}

static int report_index_entry(sqlite3* db, const VdbeCursor* cursor) {
  UnpackedRecord entry = {.pKeyInfo = cursor->pKeyInfo, .nField = cursor->pKeyInfo->nAllField};
  entry.aMem = sqlite3DbMallocRaw(db, entry.nField * sizeof(Mem));
  if (entry.aMem == 0) return SQLITE_NOMEM;
  Mem record;
  sqlite3VdbeMemInit(&record, db, MEM_Null);
  BtCursor* const tree = cursor->uc.pCursor;
  const int rc = sqlite3VdbeMemFromBtreeZeroOffset(tree, sqlite3BtreePayloadSize(tree), &record);
  if (rc == SQLITE_OK) {
    sqlite3VdbeRecordUnpack(record.n, record.z, &entry);
    db->row_hooks->found(db->row_hooks->context, cursor->pgnoRoot, entry.aMem, entry.nField);
  }
  sqlite3VdbeMemRelease(&record);
  sqlite3DbFree(db, entry.aMem);
  return rc;
}

static int report_key_probe(Vdbe* vdbe, const VdbeOp* op) {
  const rq_row_hooks* const hooks = vdbe->db->row_hooks;
  const VdbeCursor* const cursor = vdbe->apCsr[op->p1];
  if (hooks->found == 0 || op->opcode != OP_NoConflict) return SQLITE_OK;
  Mem* const key = &vdbe->aMem[op->p3];
  for (int i = 0; i < op->p4.i; ++i)
    if ((key[i].flags & MEM_Null) != 0) return SQLITE_OK;
  if (cursor->seekResult == 0) return report_index_entry(vdbe->db, cursor);
  hooks->absent(hooks->context, cursor->pgnoRoot, key, op->p4.i);
  return SQLITE_OK;
}

/* ---- FOR UPDATE */

/* Whether each row of the result comes from one row of each table. */
static int returns_table_rows(const Select* select) {
  if (select->pPrior != 0 || select->pWin != 0 || (select->selFlags & (SF_Aggregate | SF_Distinct)) != 0) return 0;
  for (int i = 0; i < select->pSrc->nSrc; ++i) {
    const SrcItem* const item = &select->pSrc->a[i];
    if (item->fg.isSubquery || !IsOrdinaryTable(item->pSTab)) return 0;
  }
  return 1;
}

static ExprList* append_row_key(Parse* parse, ExprList* list, SrcList* sources, int index) {
  sqlite3* const db = parse->db;
  Table* const table = sources->a[index].pSTab;
  const char* const alias = sources->a[index].zAlias;
  const Index* const key = HasRowid(table) ? 0 : sqlite3PrimaryKeyIndex(table);
  list = sqlite3ExprListAppend(parse, list, sqlite3Expr(db, TK_STRING, alias != 0 ? alias : table->zName));
  list = sqlite3ExprListAppend(parse, list, sqlite3ExprInt32(db, (int)table->tnum));
  for (int i = 0; i < (key != 0 ? key->nKeyCol : 1); ++i) {
    Expr* const column = sqlite3CreateColumnExpr(db, sources, index, key != 0 ? key->aiColumn[i] : table->iPKey);
    if (column != 0) ExprSetProperty(column, EP_CanBeNull);
    list = sqlite3ExprListAppend(parse, list, column);
  }
  return list;
}

/* The function is internal, so no SQL can name it. */
static void add_row_filter(Parse* parse, Select* select, int index) {
  FuncDef* const function = sqlite3FindFunction(parse->db, kFilterFunction, -1, SQLITE_UTF8, 1);
  if (function == 0) return;
  function->xSFunc = filter_row;
  function->funcFlags |= SQLITE_FUNC_INTERNAL;
  const Token name = {kFilterFunction, sizeof kFilterFunction - 1};
  Expr* const call = sqlite3ExprFunction(parse, append_row_key(parse, 0, select->pSrc, index), &name, 0);
  select->pWhere = sqlite3ExprAnd(parse, select->pWhere, call);
}

static int refuse_row_locks(Parse* parse) {
  parse->db->row_hooks->unsupported(parse->db->row_hooks->context);
  sqlite3ErrorMsg(parse, "the rows of this query cannot be locked");
  return 1;
}

/* The result's columns are counted and named by now, so no client sees the additional ones. Returns whether the
** statement has an error. */
static int add_row_keys(Parse* parse, Select* select) {
  const rq_row_hooks* const hooks = parse->db->row_hooks;
  if (hooks->mode < RQ_ROWS_LOCK || parse->db->init.busy || parse->db->nVdbeExec != 0) return 0;
  if (!returns_table_rows(select)) return refuse_row_locks(parse);
  for (int i = 0; i < select->pSrc->nSrc; ++i) {
    select->pEList = append_row_key(parse, select->pEList, select->pSrc, i);
    if (hooks->mode == RQ_ROWS_SKIP) add_row_filter(parse, select, i);
  }
  return parse->nErr != 0;
}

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
  if (select->pSrc->nSrc != 1 || !returns_table_rows(select)) return 0;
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
  if (select == 0) return refuse_row_locks(parse);
  add_row_filter(parse, select, 0);
  return parse->nErr != 0;
}

static void report_returned_row(Vdbe* vdbe, const VdbeOp* op) {
  const rq_row_hooks* const hooks = vdbe->db->row_hooks;
  if (hooks->mode >= RQ_ROWS_LOCK && vdbe->db->nVdbeExec == 1 && !vdbe->db->init.busy)
    hooks->returned(hooks->context, vdbe->pResultRow + vdbe->nResColumn, op->p2 - vdbe->nResColumn);
}
