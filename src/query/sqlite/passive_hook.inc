/* Options of the preupdate hook for observing a replay (patches/passive_hook.patch). */

/* Bits of sqlite3.mDbFlags that SQLite does not use. */
enum { kHookIsPassive = 0x20000000, kHookSeesRenames = 0x08000000 };

void rq_make_hook_passive(sqlite3* db, int on) {
  db->mDbFlags = on ? db->mDbFlags | kHookIsPassive : db->mDbFlags & ~(u32)kHookIsPassive;
}

static int hook_needs_each_row(const sqlite3* db) {
  return db->xPreUpdateCallback != 0 && (db->mDbFlags & kHookIsPassive) == 0;
}

static void report_clear(sqlite3* db, int schema) {
  if (db->xPreUpdateCallback != 0 && !hook_needs_each_row(db))
    db->xPreUpdateCallback(db->pPreUpdateArg, db, SQLITE_DELETE, db->aDb[schema].zDbSName, 0, 0, 0);
}

void rq_report_renames(sqlite3* db) { db->mDbFlags |= kHookSeesRenames; }

static void report_rename(sqlite3* db, const char* schema, const char* table) {
  if (db->xPreUpdateCallback != 0 && (db->mDbFlags & kHookSeesRenames) != 0)
    db->xPreUpdateCallback(db->pPreUpdateArg, db, SQLITE_ALTER_TABLE, schema, table, 0, 0);
}

/* Stores the columns in an OP_Noop before the instruction that calls the hook. `assigned` is aXRef of sqlite3Update. */
static void note_assignments(Parse* parse, const Table* table, const int* assigned) {
  char* const flags = parse->db->mDbFlags & kHookSeesRenames ? sqlite3DbMallocZero(parse->db, table->nCol + 1) : 0;
  for (int i = 0; flags != 0 && i < table->nCol; ++i) flags[i] = assigned[i] >= 0 ? '1' : '0';
  if (flags != 0) sqlite3VdbeAddOp4(parse->pVdbe, OP_Noop, 0, 0, 0, flags, P4_DYNAMIC);
}

int rq_is_assigned(sqlite3* db, int column) {
  const VdbeOp* const note = db->hooked_op - 1;
  return note->opcode != OP_Noop || note->p4type != P4_DYNAMIC || note->p4.z[column] == '1';
}

int rq_repeats_row_change(sqlite3* db) { return db->row_hooks != 0 && db->row_hooks->mode == RQ_ROWS_APPLY; }
