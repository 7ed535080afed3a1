/* State of a connection, its schema and its preupdate hook that SQLite's interface does not expose. */

void rq_set_counters(sqlite3* db, sqlite3_int64 last_insert_rowid, sqlite3_int64 changes, sqlite3_int64 total_changes) {
  db->lastRowid = last_insert_rowid;
  db->nChange = changes;
  db->nTotalChange = total_changes;
}

sqlite3_uint64 rq_schema_stamp(sqlite3* db) {
  const Schema* schema = db->aDb[0].pSchema;
  /* The factor keeps a change of the main schema from making up for a discarded temporary one. */
  const u32 cookies = (u32)schema->schema_cookie + (u32)db->aDb[1].pSchema->schema_cookie * 0x9e3779b1u;
  return (u64)cookies << 32 | (u32)schema->iGeneration;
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

int rq_is_in_primary_key(sqlite3* db, int column) {
  return (db->pPreUpdate->pTab->aCol[column].colFlags & COLFLAG_PRIMKEY) != 0;
}

int rq_is_replacing(sqlite3* db) {
  const Vdbe* program = db->pPreUpdate->v;
  for (int i = program->pFrame ? -1 : program->nOp - 1; i >= 0; --i) {
    const VdbeOp* op = &program->aOp[i];
    if (op->opcode == OP_Insert && op->p4type == P4_TABLE && op->p4.pTab == db->pPreUpdate->pTab)
      return !(op->p5 & OPFLAG_ISUPDATE);
  }
  return 0;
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

unsigned rq_cascade_settings(sqlite3* db) {
  return (db->flags & SQLITE_ForeignKeys ? RQ_FOREIGN_KEYS : 0U) |
         (db->flags & SQLITE_RecTriggers ? RQ_RECURSIVE_TRIGGERS : 0U);
}

void rq_set_cascade_settings(sqlite3* db, unsigned settings) {
  db->flags &= ~(u64)(SQLITE_ForeignKeys | SQLITE_RecTriggers);
  if (settings & RQ_FOREIGN_KEYS) db->flags |= SQLITE_ForeignKeys;
  if (settings & RQ_RECURSIVE_TRIGGERS) db->flags |= SQLITE_RecTriggers;
}

void rq_switch_foreign_keys(sqlite3* db, int on) {
  db->flags = on ? db->flags | SQLITE_ForeignKeys : db->flags & ~(u64)SQLITE_ForeignKeys;
  for (Vdbe* statement = db->pVdbe; statement != 0; statement = statement->pVNext)
    if (!statement->readOnly && (statement->prepFlags & RQ_PREPARE_WHOLE) == 0) statement->expired = 1;
}

void rq_reload_schema(sqlite3* db) {
  sqlite3ExpirePreparedStatements(db, 0);
  sqlite3ResetAllSchemasOfConnection(db);
  db->mDbFlags |= DBFLAG_SchemaChange;
}

sqlite3_int64 rq_foreign_keys_violated(sqlite3* db) { return db->nDeferredCons + db->nDeferredImmCons; }

void rq_defer_foreign_keys(sqlite3* db) { db->flags |= SQLITE_DeferFKs; }

int rq_end_deferral(sqlite3* db) {
  const int was_on = (db->flags & SQLITE_DeferFKs) != 0;
  db->flags &= ~(u64)SQLITE_DeferFKs;
  db->nDeferredCons = 0;
  db->nDeferredImmCons = 0;
  return was_on;
}

#define RQ_OWN_TABLES (SQLITE_WriteSchema | SQLITE_ForeignKeys)

int rq_enter_own_tables(sqlite3* db, int make) {
  const int before = (int)(db->flags & RQ_OWN_TABLES);
  db->flags &= ~(u64)RQ_OWN_TABLES;
  if (make) db->flags |= SQLITE_WriteSchema;
  return before;
}

void rq_leave_own_tables(sqlite3* db, int before) { db->flags = (db->flags & ~(u64)RQ_OWN_TABLES) | (u64)before; }
