/* What row locks need to know about a statement, and what they change in it (patches/row_locks.patch). */

static const u64 kFlagsOfRowChanges = SQLITE_DeferFKs | SQLITE_FkNoAction | SQLITE_IgnoreChecks;

static u64 hash_of_clauses(const rq_row_hooks* hooks) {
  u64 hash = 0;
  for (int i = 0; i < hooks->clause_count; ++i) {
    const rq_locking_clause* const clause = &hooks->clauses[i];
    hash = (hash + 2 + (u64)clause->select_at) * 0x9e3779b97f4a7c15;
    for (int t = 0; t < clause->table_count; ++t)
      for (size_t at = 0, size = strlen(clause->tables[t]); at <= size; ++at)
        hash = ((hash >> 32) ^ hash ^ (u8)clause->tables[t][at]) * 0x9e3779b97f4a7c15;
  }
  return hash >> 4; /* room for the rest of the variant */
}

void rq_begin_row_hooks(sqlite3* db, rq_row_hooks* hooks) {
  if (db->row_hooks != 0 || hooks->clause_count > RQ_CLAUSES_MAX) abort();
  db->row_hooks = hooks;
  hooks->hash_of_clauses = hash_of_clauses(hooks);
  hooks->saved_flags = db->flags & (kFlagsOfRowChanges | SQLITE_EnableTrigger);
  hooks->saved_hook = db->xPreUpdateCallback;
  hooks->saved_context = db->pPreUpdateArg;
  if (hooks->mode == RQ_ROWS_APPLY) db->flags = (db->flags | kFlagsOfRowChanges) & ~(u64)SQLITE_EnableTrigger;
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

sqlite3_uint64 rq_compile_variant(sqlite3* db) {
  const rq_row_hooks* const hooks = db->row_hooks;
  const u64 of_hooks = hooks != 0 ? hooks->hash_of_clauses * RQ_COMPILE_VARIANTS + 2U * hooks->mode : 0U;
  return of_hooks + ((db->flags & SQLITE_ForeignKeys) != 0);
}

int rq_is_nested(sqlite3* db) { return db->nVdbeExec > 1; }

sqlite3_value* rq_value_at(sqlite3_value* values, int index) { return values + index; }

unsigned rq_changed_root(sqlite3* db) { return db->pPreUpdate->pTab->tnum; }

int rq_is_deferred(sqlite3* db, const char* table, int id) {
  const FKey* key = sqlite3FindTable(db, table, "main")->u.tab.pFKey;
  for (; id > 0; --id) key = key->pNextFrom;
  return key->isDeferred;
}

static int names_rowid(Table* table, const char* name) {
  const int column = sqlite3ColumnIndex(table, name);
  return HasRowid(table) && (column < 0 ? sqlite3IsRowid(name) : column == table->iPKey);
}

/* The arguments of such a function are in consecutive registers. */
static void code_hook(Parse* parse, const FuncDef* function, int first, int count) {
  sqlite3VdbeAddFunctionCall(parse, 0, first, ++parse->nMem, count, function, 0);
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
  if (hooks->found == 0 || op->opcode != OP_NotExists || rq_is_nested(vdbe->db)) return;
  if (cursor->seekResult == 0 && writes_user_table(vdbe, cursor))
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
  if (hooks->found == 0 || op->opcode != OP_NoConflict || rq_is_nested(vdbe->db)) return SQLITE_OK;
  Mem* const key = &vdbe->aMem[op->p3];
  for (int i = 0; i < op->p4.i; ++i)
    if ((key[i].flags & MEM_Null) != 0) return SQLITE_OK;
  if (cursor->seekResult == 0) return report_index_entry(vdbe->db, cursor);
  hooks->absent(hooks->context, cursor->pgnoRoot, key, op->p4.i);
  return SQLITE_OK;
}

/* ---- FTS5 */

/* With external content, FTS5 reads the old values from a row there. Null: that row is not found by its rowid. */
static const Table* content_by_rowid(sqlite3* db, const Fts5Config* config) {
  char* const name = sqlite3DbStrDup(db, config->zContent + sizeof "'main'");
  sqlite3Dequote(name);
  Table* const table = name != 0 ? sqlite3FindTable(db, name, "main") : 0;
  sqlite3DbFree(db, name);
  return table != 0 && IsOrdinaryTable(table) && names_rowid(table, config->zContentRowid) ? table : 0;
}

static int update_virtual_table(sqlite3* db, sqlite3_vtab* table, int count, sqlite3_value** values, i64* rowid) {
  const rq_row_hooks* const hooks = db->row_hooks;
  if (hooks == 0 || hooks->text_changing == 0) return table->pModule->xUpdate(table, count, values, rowid);
  const Fts5Config* const config = table->pModule->xUpdate == fts5UpdateMethod ? ((Fts5Table*)table)->pConfig : 0;
  const int reads_content = config != 0 && config->eContent == FTS5_CONTENT_EXTERNAL &&
                            sqlite3_value_type(values[0]) != SQLITE_NULL;
  const Table* const content = reads_content ? content_by_rowid(db, config) : 0;
  /* A value with a locale has a header that differs between connections. */
  if (config == 0 || config->bLocale || (reads_content && content == 0)) {
    hooks->unsupported(hooks->context);
    return SQLITE_INTERRUPT;
  }
  const rq_text_change change = {.table = config->zName,
                                 .columns = (const char* const*)config->azCol,
                                 .column_count = config->nCol,
                                 .values = values,
                                 .deletes = count == 1,
                                 .replaces = db->vtabOnConflict == OE_Replace,
                                 .content = content != 0 ? content->zName : 0};
  hooks->text_changing(hooks->context, &change); /* FTS5 may change the types of the values */
  const int rc = fts5UpdateMethod(table, count, values, rowid);
  hooks->text_changed(hooks->context, &change, rc == SQLITE_OK, *rowid);
  return rc;
}
