/* Extensions and their functions (patches/extensions.patch). */

enum { kOwnFunction = 0x10000000 }; /* a bit of FuncDef.funcFlags that SQLite has no use for */

static void draw_for_extension(int bytes, void* out) { draw_rowid(bytes, out); }

static const sqlite3_api_routines* api_of_extensions(const sqlite3_api_routines* api) {
  static sqlite3_api_routines ours;
  sqlite3_mutex* mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_APP1);
  sqlite3_mutex_enter(mutex);
  if (!ours.randomness) {
    ours = *api;
    ours.randomness = draw_for_extension;
  }
  sqlite3_mutex_leave(mutex);
  return &ours;
}

void rq_own_functions(sqlite3* db, const void* data) {
  for (HashElem* name = sqliteHashFirst(&db->aFunc); name; name = sqliteHashNext(name))
    for (FuncDef* function = sqliteHashData(name); function; function = function->pNext)
      if (!data || function->pUserData == data) function->funcFlags |= kOwnFunction;
}

static int is_of_extension(const FuncDef* function) {
  return !(function->funcFlags & (kOwnFunction | SQLITE_FUNC_BUILTIN));
}

int rq_load_extension(sqlite3* db, const char* file, char** error) {
  sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 1, (int*)0);
  const int rc = sqlite3_load_extension(db, file, 0, error);
  sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0, (int*)0);
  return rc;
}

static const char* unsteady(const Op* ops, int count) {
  for (int i = 0; i < count; ++i) {
    const FuncDef* function = ops[i].p4type == P4_FUNCDEF   ? ops[i].p4.pFunc
                              : ops[i].p4type == P4_FUNCCTX ? ops[i].p4.pCtx->pFunc
                                                            : 0;
    if (function && is_of_extension(function) && !(function->funcFlags & SQLITE_FUNC_CONSTANT)) return function->zName;
  }
  return 0;
}

const char* rq_unsteady_function(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  const char* name = unsteady(vdbe->aOp, vdbe->nOp);
  for (const SubProgram* trigger = vdbe->pProgram; trigger && !name; trigger = trigger->pNext)
    name = unsteady(trigger->aOp, trigger->nOp);
  return name;
}

void rq_trust_functions(sqlite3* db) {
  for (HashElem* name = sqliteHashFirst(&db->aFunc); name; name = sqliteHashNext(name))
    for (FuncDef* function = sqliteHashData(name); function; function = function->pNext)
      if (!is_of_extension(function)) function->funcFlags &= ~(u32)SQLITE_FUNC_UNSAFE;
}
