/* Reads that fail instead of waiting for the disk (patches/disk_waits.patch).
**
** The error is SQLITE_INTERRUPT, because SQLite ends the read transaction after an I/O error. */

#include <sys/uio.h>

enum { kAlwaysWaits = 0x8000 }; /* in unixFile.ctrlFlags: its file system rejects RWF_NOWAIT */

static _Thread_local int waits_for_disk = 1;
static _Thread_local unsigned refused_pages;

int rq_allow_disk_waits(int allowed) {
  const int before = waits_for_disk;
  waits_for_disk = allowed;
  return before;
}

/* A temporary file has no path. It may be the journal that a rollback needs. */
static int unixRead(sqlite3_file* id, void* out, int bytes, sqlite3_int64 at) {
  unixFile* const file = (unixFile*)id;
  if (waits_for_disk || !file->zPath || (file->ctrlFlags & kAlwaysWaits)) return original_unixRead(id, out, bytes, at);
  const struct iovec buffer = {out, (size_t)bytes};
  const ssize_t got = preadv2(file->h, &buffer, 1, at, RWF_NOWAIT);
  if (got == bytes) return SQLITE_OK;
  if (got > 0 || (got < 0 && errno == EAGAIN)) {
    short_limit.exceeded = 1;
    ++refused_pages;
    return SQLITE_INTERRUPT;
  }
  if (got < 0 && errno == EOPNOTSUPP) file->ctrlFlags |= kAlwaysWaits;
  return original_unixRead(id, out, bytes, at); /* which reports an error or the end of the file */
}

/* SQLite ignores errors while it loads the statistics, and would then plan without them until the schema changes. */
int sqlite3InitOne(sqlite3* db, int schema, char** error, u32 flags) {
  const int before = rq_allow_disk_waits(1);
  const int rc = original_sqlite3InitOne(db, schema, error, flags);
  rq_allow_disk_waits(before);
  return rc;
}

unsigned rq_refused_pages(void) { return refused_pages; }
