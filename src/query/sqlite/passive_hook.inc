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
