// Linked into rqlited_next: makes the same SQLite behave like another version, without compiling it a second time.
// Real versions differ in both ways:
//   - unused bytes of pages: this one clears what it deletes;
//   - stored values: sqlite_version() returns another text.
#include <sqlite3.h>

namespace {

void next_version(sqlite3_context* context, int /*count*/, sqlite3_value** /*values*/) {
  sqlite3_result_text(context, "next", -1, SQLITE_STATIC);
}

int differ(sqlite3* db) {
  const int code = sqlite3_create_function_v2(db, "sqlite_version", 0, SQLITE_UTF8 | SQLITE_INNOCUOUS, nullptr,
                                              next_version, nullptr, nullptr, nullptr);
  return code != SQLITE_OK ? code : sqlite3_exec(db, "PRAGMA secure_delete=FAST", nullptr, nullptr, nullptr);
}

}  // namespace

// The linker sends the calls of sql/connection.cc here (--wrap).
extern "C" int real_open(const char* path, sqlite3** db, int flags, const char* vfs) asm("__real_sqlite3_open_v2");
extern "C" int next_open(const char* path, sqlite3** db, int flags, const char* vfs) asm("__wrap_sqlite3_open_v2");

int next_open(const char* path, sqlite3** db, int flags, const char* vfs) {
  const int code = real_open(path, db, flags, vfs);
  return code != SQLITE_OK ? code : differ(*db);
}
