/* What a read transaction sees: its pages and its statistics. */

unsigned rq_pages(sqlite3* db) { return sqlite3BtreeLastPage(db->aDb[0].pBt); }
unsigned rq_page_bytes(sqlite3* db) { return (unsigned)sqlite3BtreeGetPageSize(db->aDb[0].pBt); }

sqlite3_uint64 rq_changed_pages(sqlite3* db) {
  const Pager* const pager = sqlite3BtreePager(db->aDb[0].pBt);
  sqlite3_uint64 pages = 0;
  for (const PgHdr* page = pager->pPCache->pDirty; page != 0; page = page->pDirtyNext) ++pages;
  if (pager->pWal != 0 && pager->pWal->writeLock) pages += pager->pWal->hdr.mxFrame - walIndexHdr(pager->pWal)->mxFrame;
  return pages;
}

int rq_read_page(sqlite3* db, unsigned number, void* out, int from, int bytes) {
  DbPage* page;
  const int rc = sqlite3PagerGet(sqlite3BtreePager(db->aDb[0].pBt), number, &page, PAGER_GET_READONLY);
  if (rc != SQLITE_OK) return rc;
  memcpy(out, (const char*)sqlite3PagerGetData(page) + from, (size_t)bytes);
  sqlite3PagerUnref(page);
  return SQLITE_OK;
}

static u64 hash_bytes(u64 hash, const unsigned char* bytes, u32 count) {
  for (; count >= 8; bytes += 8, count -= 8) {
    u64 word;
    memcpy(&word, bytes, 8);
    hash = (hash ^ word) * 0x9e3779b97f4a7c15u;
    hash ^= hash >> 29;
  }
  for (; count > 0; ++bytes, --count) hash = (hash ^ *bytes) * 0x100000001b3u;
  return hash ^ hash >> 32;
}

sqlite3_uint64 rq_statistics_stamp(sqlite3* db) {
  const Table* table = sqlite3FindTable(db, "sqlite_stat1", "main");
  if (!table) return 0;
  BtCursor* rows = sqlite3_malloc(sqlite3BtreeCursorSize());
  if (!rows) return 1; /* of no state: the view is made anew */
  sqlite3BtreeCursorZero(rows);
  u64 hash = table->tnum;
  int end = 0;
  int rc = sqlite3BtreeCursor(db->aDb[0].pBt, table->tnum, 0, 0, rows);
  if (rc == SQLITE_OK) rc = sqlite3BtreeFirst(rows, &end);
  while (rc == SQLITE_OK && !end) {
    u32 there;
    hash ^= sqlite3BtreePayloadSize(rows); /* has the cursor look at the row */
    const unsigned char* payload = sqlite3BtreePayloadFetch(rows, &there);
    hash = hash_bytes(hash, payload, there);
    rc = sqlite3BtreeNext(rows, 0);
  }
  sqlite3BtreeCloseCursor(rows);
  sqlite3_free(rows);
  return hash;
}
