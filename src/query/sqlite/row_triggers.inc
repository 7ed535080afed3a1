/* What a trigger must lock beyond the rows that it changes (patches/row_locks.patch). Each step reports that before it
** runs: the key of the one row that it may change, or that it searches a table. */

static void report_search(sqlite3_context* context, int count, sqlite3_value** values) {
  const rq_row_hooks* const hooks = sqlite3_context_db_handle(context)->row_hooks;
  if (hooks->searching != 0) hooks->searching(hooks->context);
}

/* The key, the name of the table, and the root of its unique index, or 0 for the rowid. */
static void report_key(sqlite3_context* context, int count, sqlite3_value** values) {
  const rq_row_hooks* const hooks = sqlite3_context_db_handle(context)->row_hooks;
  if (hooks->wanted == 0 || sqlite3_value_type(values[0]) == SQLITE_NULL) return;
  const unsigned root = (unsigned)sqlite3_value_int64(values[2]);
  if (root != 0)
    hooks->absent(hooks->context, root, values[0], 1);
  else
    hooks->wanted(hooks->context, (const char*)sqlite3_value_text(values[1]), values[0]);
}

static int note_table_in_query(Walker* walker, Select* select) {
  for (int i = 0; i < select->pSrc->nSrc; ++i)
    if (!select->pSrc->a[i].fg.isSubquery && !is_json_function(&select->pSrc->a[i])) walker->eCode = 1;
  return WRC_Continue;
}

/* Either may be null. */
static int queries_a_table(Parse* parse, Expr* condition, const TriggerStep* step) {
  Walker walker = {.pParse = parse, .xExprCallback = sqlite3ExprWalkNoop, .xSelectCallback = note_table_in_query};
  sqlite3WalkExpr(&walker, condition);
  if (step == 0) return walker.eCode;
  sqlite3WalkSelect(&walker, step->pSelect);
  sqlite3WalkExprList(&walker, step->pExprList);
  for (const Upsert* upsert = step->pUpsert; upsert != 0; upsert = upsert->pNextUpsert) {
    sqlite3WalkExprList(&walker, upsert->pUpsertSet);
    sqlite3WalkExpr(&walker, upsert->pUpsertWhere);
  }
  return walker.eCode;
}

static int is_new_or_old(const Expr* value) {
  return value->op == TK_DOT && value->pLeft->op == TK_ID &&
         (sqlite3_stricmp(value->pLeft->u.zToken, "new") == 0 || sqlite3_stricmp(value->pLeft->u.zToken, "old") == 0);
}

static const Index* unique_index_on(const Table* table, int column) {
  const Index* index = column < 0 ? 0 : table->pIndex;
  while (index != 0 &&
         !(IsUniqueIndex(index) && index->nKeyCol == 1 && index->aiColumn[0] == column && index->pPartIdxWhere == 0))
    index = index->pNext;
  return index;
}

/* Returns whether the UPDATE or DELETE has the form `WHERE key = NEW.x`, or the same with OLD. */
static int code_key_of_step(Parse* parse, const TriggerStep* step) {
  static const FuncDef report = {.nArg = 3, .funcFlags = SQLITE_UTF8, .xSFunc = report_key, .zName = "rq_report_key"};
  const Expr* const where = step->pWhere;
  Table* const table = sqlite3FindTable(parse->db, step->pSrc->a[0].zName, "main");
  if (table == 0 || IsView(table) || step->pSrc->nSrc != 1 || where == 0 || where->op != TK_EQ) return 0;
  const Expr* const value = is_new_or_old(where->pLeft) ? where->pLeft : where->pRight;
  const Expr* key = value == where->pLeft ? where->pRight : where->pLeft;
  if (key->op == TK_DOT && !is_new_or_old(key)) key = key->pRight;
  if (key->op != TK_ID || !is_new_or_old(value)) return 0;
  if (sqlite3ViewGetColumnNames(parse, table) != 0) return 0; /* a virtual table may not be connected yet */
  const int column = sqlite3ColumnIndex(table, key->u.zToken), is_rowid = names_rowid(table, key->u.zToken);
  const Index* const index = is_rowid ? 0 : unique_index_on(table, column);
  if (!is_rowid && index == 0) return 0;

  const int first = parse->nMem + 1;
  parse->nMem += 3;
  NameContext names = {.pParse = parse};
  Expr* const copy = sqlite3ExprDup(parse->db, value, 0);
  if (copy != 0 && sqlite3ResolveExprNames(&names, copy) == SQLITE_OK) sqlite3ExprCode(parse, copy, first);
  sqlite3ExprDelete(parse->db, copy);
  const char affinity = is_rowid ? SQLITE_AFF_NUMERIC : table->aCol[column].affinity;
  sqlite3VdbeAddOp4(parse->pVdbe, OP_Affinity, first, 1, 0, &affinity, 1);
  sqlite3VdbeLoadString(parse->pVdbe, first + 1, table->zName);
  sqlite3VdbeAddOp2(parse->pVdbe, OP_Integer, is_rowid ? 0 : (int)index->tnum, first + 2);
  code_hook(parse, &report, first, 3);
  return 1;
}

/* For a WHEN clause, or else for a step. The actions of foreign keys are triggers without a name. */
static void code_trigger_locks(Parse* parse, const Trigger* trigger, const TriggerStep* step) {
  static const FuncDef report = {.funcFlags = SQLITE_UTF8, .xSFunc = report_search, .zName = "rq_report_search"};
  if (trigger->zName == 0) return;
  const int finds_rows = step != 0 && (step->op == TK_UPDATE || step->op == TK_DELETE);
  const int is_keyed = finds_rows && code_key_of_step(parse, step);
  if (finds_rows != is_keyed || queries_a_table(parse, step == 0 ? trigger->pWhen : 0, step))
    code_hook(parse, &report, 0, 0);
}
