/* Hides the table of idempotency records from sqlite_schema and PRAGMA table_list. Migration tools would otherwise try
** to drop it, or conclude that a new database is not empty. */

enum { kHidesOwnTable = 0x40000000 }; /* a bit of sqlite3.mDbFlags that SQLite does not use */

int rq_hide_own_table(sqlite3* db, int on) {
  const int before = (db->mDbFlags & kHidesOwnTable) != 0;
  db->mDbFlags = on ? db->mDbFlags | kHidesOwnTable : db->mDbFlags & ~(u32)kHidesOwnTable;
  return before;
}

/* Null for SQLite's own queries: those that read the schema, and those of VACUUM and of schema changes, which both set
** DBFLAG_PreferBuiltin. */
static const Table* hidden_table(sqlite3* db) {
  if ((db->mDbFlags & (kHidesOwnTable | DBFLAG_PreferBuiltin)) != kHidesOwnTable || db->init.busy) return 0;
  return sqlite3HashFind(&db->aDb[0].pSchema->tblHash, "sqlite_rq_once");
}

/* Adds `name IS NOT 'sqlite_rq_once'` for one item of FROM: to WHERE, or with EP_OuterON to the item's ON clause. */
static void exclude_name(Parse* parse, Select* select, int item, const char* name, u32 join) {
  enum { kNameColumn = 1 };
  Expr* column = sqlite3CreateColumnExpr(parse->db, select->pSrc, item, kNameColumn);
  Expr* term = sqlite3PExpr(parse, TK_ISNOT, column, sqlite3Expr(parse->db, TK_STRING, name));
  if (join) sqlite3SetJoinExpr(term, select->pSrc->a[item].iCursor, join);
  select->pWhere = sqlite3ExprAnd(parse, term, select->pWhere);
}

/* Returns the number of errors. */
static int omit_own_table(Parse* parse, Select* select) {
  if (parse->eParseMode != PARSE_MODE_NORMAL) return 0; /* as while ALTER TABLE rewrites a view */
  for (int i = 0; i < select->pSrc->nSrc; ++i) {
    const SrcItem* item = &select->pSrc->a[i];
    if (!item->pSTab || item->pSTab->tnum != SCHEMA_ROOT || item->pSTab->pSchema != parse->db->aDb[0].pSchema) continue;
    const Table* hidden = hidden_table(parse->db);
    if (!hidden) break;
    /* SQLite reports this for a table of which no column is used, and the new term uses one. */
    sqlite3AuthCheck(parse, SQLITE_READ, item->pSTab->zName, "", "main");
    exclude_name(parse, select, i, hidden->zName, 0);
    if (item->fg.jointype & JT_LEFT) exclude_name(parse, select, i, hidden->zName, EP_OuterON);
  }
  return parse->nErr;
}
