/* The database of temporary objects (patches/returning.patch). */

static int parse_depth(const Parse* parse) {
  int depth = 0;
  while ((parse = parse->pOuterParse) != 0) ++depth;
  return depth;
}

/* SQLite closes it for PRAGMA temp_store, but not in a transaction. That is safe too: every loop over a connection's
** databases skips a closed one, and one that is opened later joins the existing savepoints. */
int rq_discard_temporary(sqlite3* db) {
  Db* temp = &db->aDb[1];
  if (!temp->pBt) return 0;
  sqlite3BtreeClose(temp->pBt);
  temp->pBt = 0;
  sqlite3ResetOneSchema(db, 1);
  temp->pSchema->schema_cookie = 0;
  temp->pSchema->file_format = 0;
  temp->pSchema->cache_size = 0;
  sqlite3ExpirePreparedStatements(db, 1);
  return 1;
}

int rq_wrote_temporary(sqlite3* db) { return sqlite3BtreeTxnState(db->aDb[1].pBt) == SQLITE_TXN_WRITE; }
