/* The rules of edition 2 (patches/edition.patch).
**
** They apply only to the statements of clients. SQLite's own DQS flags would also apply to the SQL that VACUUM, ALTER
** TABLE, virtual tables and extensions compile, and one stored CHECK(s IN ("new")) would make all of these fail. */

/* Bits of sqlite3.mDbFlags that SQLite does not use. */
enum { kEdition2 = 0x04000000, kLoading = 0x02000000 };

static int set_flag(sqlite3* db, u32 flag, int on) {
  const int before = (db->mDbFlags & flag) != 0;
  db->mDbFlags = on ? db->mDbFlags | flag : db->mDbFlags & ~flag;
  return before;
}

int rq_set_edition(sqlite3* db, int edition) { return set_flag(db, kEdition2, edition >= 2) ? 2 : 1; }
void rq_accept_stored_quotes(sqlite3* db, int on) { set_flag(db, kLoading, on); }
void rq_allow_internal_functions(sqlite3* db, int on) { set_flag(db, DBFLAG_InternalFunc, on); }

/* Not while another statement runs or is being compiled. A trigger is part of the statement that fires it. */
static int follows_edition_2(Parse* parse) {
  return (parse->db->mDbFlags & kEdition2) != 0 && parse->db->nVdbeExec == 0 &&
         sqlite3ParseToplevel(parse)->pOuterParse == 0;
}

static int accepts_quoted_string(Parse* parse, int context) {
  return !follows_edition_2(parse) || ((context & NC_IsDDL) != 0 && (parse->db->mDbFlags & kLoading) != 0);
}

static int keeps_children(Parse* parse, Table* table) {
  return follows_edition_2(parse) && sqlite3FkReferences(table) != 0;
}
