/* A preupdate hook that does not change how statements are compiled (patches/passive_hook.patch). */

enum { kHookIsPassive = 0x20000000 }; /* a bit of sqlite3.mDbFlags that SQLite does not use */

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
