/* Full-text tables forget their settings between transactions. */

static int fts5_begin(sqlite3_vtab* table) {
  Fts5FullTable* full = (Fts5FullTable*)table;
  Fts5Config* config = full->p.pConfig;
  const int rc = fts5BeginMethod(table);
  if (rc != SQLITE_OK) return rc;
  config->bSecureDelete = 0; /* those two are only ever set by what the table says */
  config->bPrefixInsttoken = 0;
  config->pgsz = 0; /* settings unknown: read with the structure */
  fts5StructureInvalidate(full->p.pIndex);
  (void)sqlite3Fts5IndexLoadConfig(full->p.pIndex); /* of a damaged table: left unknown, 'rebuild' must work */
  return SQLITE_OK;
}

static int fts3_begin(sqlite3_vtab* table) {
  ((Fts3Table*)table)->nAutoincrmerge = 0xff;                         /* unknown */
  if (!((Fts3Table*)table)->bFts4) ((Fts3Table*)table)->bHasStat = 2; /* the same */
  return fts3BeginMethod(table);
}

/* They write what they hold back when a savepoint begins or ends: by SQL, which SQLite counts as the client's. */
static int uncounted(sqlite3* db, int (*method)(sqlite3_vtab*, int), sqlite3_vtab* table, int savepoint) {
  /* A trigger on a table of theirs opens a savepoint, for which they would write again, for ever. */
  static _Thread_local int within;
  if (within) return SQLITE_OK;
  const i64 last = db->lastRowid, changes = db->nChange, total = db->nTotalChange;
  within = 1;
  const int rc = method(table, savepoint);
  within = 0;
  rq_set_counters(db, last, changes, total);
  return rc;
}
static int fts5_savepoint(sqlite3_vtab* table, int n) {
  return uncounted(((Fts5FullTable*)table)->p.pConfig->db, fts5SavepointMethod, table, n);
}
static int fts5_release(sqlite3_vtab* table, int n) {
  return uncounted(((Fts5FullTable*)table)->p.pConfig->db, fts5ReleaseMethod, table, n);
}
static int fts3_savepoint(sqlite3_vtab* table, int n) {
  return uncounted(((Fts3Table*)table)->db, fts3SavepointMethod, table, n);
}
static int fts3_release(sqlite3_vtab* table, int n) {
  return uncounted(((Fts3Table*)table)->db, fts3ReleaseMethod, table, n);
}
static int fts3_rollback_to(sqlite3_vtab* table, int n) {
  if (!((Fts3Table*)table)->bFts4) ((Fts3Table*)table)->bHasStat = 0; /* %_stat, which 'merge' makes, may be gone */
  return fts3RollbackToMethod(table, n);
}
static int fts3_rename(sqlite3_vtab* table, const char* name) {
  if (!((Fts3Table*)table)->bFts4) ((Fts3Table*)table)->bHasStat = 2;
  return fts3RenameMethod(table, name);
}

static const sqlite3_module fts5_methods = {.xBegin = fts5_begin,
                                            .xRename = fts5RenameMethod,
                                            .xSavepoint = fts5_savepoint,
                                            .xRelease = fts5_release,
                                            .xRollbackTo = fts5RollbackToMethod};
static const sqlite3_module fts3_methods = {.xBegin = fts3_begin,
                                            .xRename = fts3_rename,
                                            .xSavepoint = fts3_savepoint,
                                            .xRelease = fts3_release,
                                            .xRollbackTo = fts3_rollback_to};

static void replace_methods(sqlite3* db, const char* name, sqlite3_module* ours, const sqlite3_module* methods) {
  Module* module = (Module*)sqlite3HashFind(&db->aModule, name);
  if (!module) return;
  if (!ours->xBegin) {
    *ours = *module->pModule;
    ours->xBegin = methods->xBegin;
    ours->xRename = methods->xRename;
    ours->xSavepoint = methods->xSavepoint;
    ours->xRelease = methods->xRelease;
    ours->xRollbackTo = methods->xRollbackTo;
  }
  module->pModule = ours;
}

void rq_forget_between_transactions(sqlite3* db) {
  static sqlite3_module fts5, fts4;
  sqlite3_mutex* mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_APP1);
  sqlite3_mutex_enter(mutex);
  replace_methods(db, "fts5", &fts5, &fts5_methods);
  replace_methods(db, "fts4", &fts4, &fts3_methods);
  replace_methods(db, "fts3", &fts4, &fts3_methods);
  sqlite3_mutex_leave(mutex);
}
