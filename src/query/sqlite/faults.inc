/* Whether an error code is about this machine or about the data (patches/faults.patch). */

static _Thread_local int faults;
static _Thread_local const char* place = "";
static void (*next_log)(void*, int, const char*);

static void note_place(const char* function) { place = function; }

static int begins(const char* text, const char* with) { return strncmp(text, with, strlen(with)) == 0; }

/* Clients can't write such a text here: their words come behind others, and sqlite_log() is refused. */
static void note_fault(void* context, int code, const char* text) {
  if (code == SQLITE_NOMEM && begins(text, "failed ")) faults |= RQ_NO_MEMORY;
  if ((code & 0xff) == SQLITE_CORRUPT &&
      (begins(text, "database corruption at line ") || begins(text, "index corruption at line ")))
    faults |= strcmp(place, "sqlite3VdbeFinishMoveto") == 0 ? RQ_NO_ROW : RQ_DAMAGE;
  if (next_log) next_log(context, code, text);
}

int rq_take_faults(void) {
  const int taken = faults;
  faults = 0;
  return taken;
}

void rq_write_on(sqlite3* db) { db->flags &= ~(u64)SQLITE_CorruptRdOnly; }
