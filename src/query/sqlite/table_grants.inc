/* Which tables a statement really reads (patches/table_grants.patch). SQLite's authorizer does not report a table whose
** columns are used only by USING or NATURAL JOIN, so these functions look at the cursors that a program opens. */

static _Thread_local const rq_read_policy* read_policy;

const rq_read_policy* rq_restrict_reads(const rq_read_policy* policy) {
  const rq_read_policy* before = read_policy;
  read_policy = policy;
  return before;
}

/* The table that has this root page, or whose index has it. */
static const Table* table_of_root(const Schema* schema, Pgno root) {
  for (const HashElem* one = sqliteHashFirst(&schema->tblHash); one; one = sqliteHashNext(one)) {
    const Table* table = sqliteHashData(one);
    if (table->tnum == root) return table;
    for (const Index* index = table->pIndex; index; index = index->pNext)
      if (index->tnum == root) return table;
  }
  return 0;
}

static const Table* table_of_instance(sqlite3* db, const VTable* instance) {
  Table* eponymous = instance->pMod->pEpoTab;
  if (eponymous && sqlite3GetVTable(db, eponymous) == instance) return eponymous;
  for (const HashElem* one = sqliteHashFirst(&db->aDb[0].pSchema->tblHash); one; one = sqliteHashNext(one)) {
    Table* table = sqliteHashData(one);
    if (IsVirtual(table) && sqlite3GetVTable(db, table) == instance) return table;
  }
  return 0;
}

/* Whether a full-text table has no content table of its own. FTS5 accepts any prefix of an option's name. */
static int lacks_content_table(const Table* table) {
  int lacks = 0;
  for (int i = 3; i < table->u.vtab.nArg; ++i) {
    const char* option = table->u.vtab.azArg[i];
    const char* value = strchr(option, '=');
    if (!value) continue;
    if (sqlite3StrNICmp(option, "contentless_u", 13) == 0 && strchr(value, '1')) return 0;
    lacks |= sqlite3StrNICmp(option, "content", (int)strcspn(option, "= \t\r\n")) == 0;
  }
  return lacks;
}

/* SQLite decides by the name alone, although NAME_content can be an ordinary table. */
static int is_shadow_of(sqlite3* db, Table* owner, const char* name) {
  if (!sqlite3IsShadowTableOf(db, owner, name)) return 0;
  return sqlite3StrICmp(name + strlen(owner->zName), "_content") != 0 || !lacks_content_table(owner);
}

/* The virtual table of a shadow table, or else the table itself. */
static const Table* owner_of_table(sqlite3* db, const Table* table) {
  if (!table || !(table->tabFlags & TF_Shadow)) return table;
  for (const HashElem* one = sqliteHashFirst(&table->pSchema->tblHash); one; one = sqliteHashNext(one))
    if (is_shadow_of(db, sqliteHashData(one), table->zName)) return sqliteHashData(one);
  return table;
}

/* It runs after the statement has verified its schema, so root pages have their current meaning. */
static int check_read(Vdbe* vdbe, const Op* op) {
  sqlite3* db = vdbe->db;
  const Table* table = 0;
  if (!read_policy || db->init.busy || db->pVtabCtx) return SQLITE_OK; /* or SQLite loads definitions */
  switch (op->opcode) {
    case OP_OpenRead:
    case OP_ReopenIdx:
      if (op->p2 == SCHEMA_ROOT) return SQLITE_OK;
      table = owner_of_table(db, table_of_root(db->aDb[op->p3].pSchema, (Pgno)op->p2));
      break;
    case OP_VOpen:
      table = table_of_instance(db, op->p4.pVtab);
      break;
    case OP_ReadCookie: /* FTS5 reads data_version from within a statement */
      if (op->p3 != BTREE_FREE_PAGE_COUNT && (op->p3 != BTREE_DATA_VERSION || db->nVdbeExec > 1)) return SQLITE_OK;
      break;
  }
  if (!table)
    sqlite3VdbeError(vdbe, "permission denied: this user may only read some tables");
  else if (!read_policy->permits(read_policy->context, table->zName, IsVirtual(table) ? table->u.vtab.azArg[0] : 0))
    sqlite3VdbeError(vdbe, "permission denied for table %s", table->zName);
  else
    return SQLITE_OK;
  read_policy->denied(read_policy->context, table ? table->zName : 0);
  return SQLITE_PERM;
}

/* The beginning of the program of sqlite3AutoincrementBegin(). */
static int reads_own_sequence(const Op* op, const Op* end) {
  return end - op > 8 && op[1].opcode == OP_String8 && op[2].opcode == OP_Null && op[3].opcode == OP_Rewind &&
         op[5].opcode == OP_Ne && op[6].opcode == OP_Rowid && op[8].opcode == OP_AddImm;
}

static void each_table_in(sqlite3* db, const Op* ops, int count, void (*see)(void*, const char*), void* context) {
  for (const Op* op = ops; op != ops + count; ++op) {
    const Table* table = op->opcode == OP_VOpen ? table_of_instance(db, op->p4.pVtab) : 0;
    if ((op->opcode == OP_OpenRead || op->opcode == OP_ReopenIdx) && op->p3 == 0)
      table = table_of_root(db->aDb[0].pSchema, (Pgno)op->p2);
    if (table == db->aDb[0].pSchema->pSeqTab && reads_own_sequence(op, ops + count)) continue;
    if (table) see(context, table->zName);
  }
}

void rq_each_read_table(sqlite3_stmt* statement, void (*see)(void* context, const char* table), void* context) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  each_table_in(vdbe->db, vdbe->aOp, vdbe->nOp, see, context);
  for (const SubProgram* trigger = vdbe->pProgram; trigger; trigger = trigger->pNext)
    each_table_in(vdbe->db, trigger->aOp, trigger->nOp, see, context);
}
