/* What a compiled statement does, and its atomicity within a transaction (patches/statements.patch). */

void rq_each_name(sqlite3_stmt* statement, void (*see)(void* context, int place, const char* name), void* context) {
  const VList* list = ((const Vdbe*)statement)->pVList;
  for (int i = 2; list && i < list[1]; i += list[i + 1]) see(context, list[i], (const char*)&list[i + 2]);
}

/* SQLite takes note of what was there before a statement only if it changes several rows and sees a way for it to end
** early; errors of functions, of STRICT columns and of indexes that miss a row it doesn't see. Alone the whole
** transaction is undone then; one that others share must not be. */
void sqlite3VdbeMakeReady(Vdbe* vdbe, Parse* parse) {
  /* What ALTER TABLE asks by SQL of its own would name columns of the statement: only RETURNING gives rows of a
  ** write. */
  if (parse->writeMask && !parse->bReturning) vdbe->nResColumn = 0;
  if (parse->prepFlags & RQ_PREPARE_WHOLE) {
    int several = parse->isMultiWrite;
    for (int i = 0; i < vdbe->nOp && !several; ++i) several = vdbe->aOp[i].opcode == OP_IdxDelete;
    if (several) parse->isMultiWrite = parse->mayAbort = 1;
  }
  original_sqlite3VdbeMakeReady(vdbe, parse);
}

static int writes_virtual_tables(const Op* ops, int count) {
  for (int i = 0; i < count; ++i) {
    const u8 code = ops[i].opcode;
    if (code == OP_VUpdate || code == OP_VCreate || code == OP_VDestroy || code == OP_VRename) return 1;
  }
  return 0;
}

/* A write of one row needs no notes, except in a virtual table, where it is several. Few of them fail: notes for all
** would cost more. */
int rq_may_have_left_some(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  return !vdbe->usesStmtJournal && writes_virtual_tables(vdbe->aOp, vdbe->nOp);
}

int rq_writes_virtual_tables(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  int writes = writes_virtual_tables(vdbe->aOp, vdbe->nOp);
  for (const SubProgram* trigger = vdbe->pProgram; trigger && !writes; trigger = trigger->pNext)
    writes = writes_virtual_tables(trigger->aOp, trigger->nOp);
  return writes;
}

int rq_counts(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  if (!vdbe->changeCntOn || vdbe->explain) return 0;
  for (int i = 0; i < vdbe->nOp; ++i) {
    const VdbeOp* op = &vdbe->aOp[i];
    if ((op->opcode == OP_Insert && (op->p5 & OPFLAG_LASTROWID)) || (op->opcode == OP_VUpdate && op->p1))
      return RQ_COUNTS_CHANGES | RQ_INSERTS;
  }
  return RQ_COUNTS_CHANGES;
}

int rq_generates_rowid(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  if (vdbe->explain) return 0;
  for (int i = 0; i < vdbe->nOp; ++i) {
    const VdbeOp* insert = &vdbe->aOp[i];
    if (insert->opcode == OP_VUpdate && insert->p1) return 1;
    if (insert->opcode != OP_Insert || !(insert->p5 & OPFLAG_LASTROWID)) continue;
    for (int j = 1; j < i; ++j) {
      const VdbeOp* op = &vdbe->aOp[j];
      /* OP_NotNull skips it if the statement's own value is not NULL. */
      const int skipped = op[-1].opcode == OP_NotNull && op[-1].p1 == op->p2;
      if (op->opcode == OP_NewRowid && op->p2 == insert->p3 && !skipped) return 1;
    }
  }
  return 0;
}

int rq_returns_new_key(sqlite3_stmt* statement) {
  const Vdbe* vdbe = (const Vdbe*)statement;
  if (vdbe->nResColumn == 0 || vdbe->explain) return 0;
  for (int i = 0; i < vdbe->nOp; ++i) {
    const VdbeOp* op = &vdbe->aOp[i];
    if (op->opcode == OP_Insert && (op->p5 & OPFLAG_LASTROWID) && op->p4type == P4_TABLE && op->p4.pTab->iPKey >= 0)
      return 1;
  }
  return 0;
}

/* As vdbeUnbind(), which would also clear the connection's error. */
void rq_clear_bindings_but_integers(sqlite3_stmt* statement) {
  Vdbe* const vdbe = (Vdbe*)statement;
  for (int i = 0; i < vdbe->nVar; ++i) {
    Mem* const variable = &vdbe->aVar[i];
    if (variable->flags == MEM_Int || variable->flags == MEM_Null) continue;
    const u32 bit = (u32)1 << MIN(i, 31);
    if (vdbe->expmask & ~vdbe->smimask & bit) vdbe->expired = 1;
    sqlite3VdbeMemRelease(variable);
    variable->flags = MEM_Null;
  }
}
