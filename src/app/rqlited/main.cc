// rqlited: reads the flags and lists the parts of the server.
#include <engine.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "app/rqlited/commands.h"
#include "app/rqlited/heap.h"
#include "app/rqlited/parts.h"
#include "app/rqlited/replace.h"
#include "app/rqlited/server.h"
#include "app/rqlited/signals.h"
#include "app/rqlited/version.h"
#include "base/log.h"
#include "base/thread_name.h"
#include "config/flags.h"
#include "io/overwrites.h"
#include "ops/fatal_signals.h"
#include "sql/heap_meter.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#endif

namespace {

using namespace rq;

// Connections are files: as many as the system grants. Go's runtime does the same.
void raise_file_limit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  (void)::setrlimit(RLIMIT_NOFILE, &limit);
}

// SQLite uses one of the two names, depending on how it was configured.
void let_sqlite_overwrite_with_reserve() {
  sqlite3_vfs* const vfs = ::sqlite3_vfs_find("unix");
  for (const char* call : {"pwrite", "pwrite64"})
    vfs->xSetSystemCall(vfs, call, reinterpret_cast<sqlite3_syscall_ptr>(io::pwrite_with_reserve));
}

}  // namespace

int main(int argc, char** argv) {
  // for no PRAGMA either: src/query/sql/reader.h
  ::sqlite3_config(SQLITE_CONFIG_MMAP_SIZE, sqlite3_int64{0}, sqlite3_int64{0});
  // A transaction runs in a savepoint. With the default of 64 KiB, one that changes 16 pages would create a file.
  ::sqlite3_config(SQLITE_CONFIG_STMTJRNL_SPILL, 512 << 10);
  sql::HeapMeter::install();
  ::setenv("TZ", "UTC", 1);  // stored times are UTC whatever the machine says (SQL's localtime too)
  app::use_two_arenas();
  ops::report_fatal_signals();
  if (const std::optional<int> code = app::run_command(argc, argv)) return *code;
  ::rq_keep_read_locks();  // nobody else writes the database of a node that runs
  let_sqlite_overwrite_with_reserve();
  // as others look for it: exec() calls it "exe"
  if (app::legacy()) name_this_thread(std::filesystem::path(argv[0]).filename().c_str());
  std::vector<std::unique_ptr<app::Part>> parts = app::make_parts();
  const auto parsed = config::parse({.arguments = {argv + 1, argv + argc},
                                     .environment = config::process_environment(),
                                     .version_line = app::version_and_release(),
                                     .more = app::flags_of(parts)});
  if (const auto* exit = std::get_if<config::Exit>(&parsed)) {
    std::fputs(exit->text.c_str(), stderr);
    return exit->code;
  }
  const auto& [options, file_text, origins, warnings] = std::get<config::Settings>(parsed);
  ::setenv(config::kSavedFileVariable, file_text.c_str(), 1);  // for replace_process(), before any thread exists
  log::set_level(log::parse_level(options.log_level).value_or(log::Level::Info));
  // as rqlite v10 takes unknown words
  log::set_raft_level(log::parse_level(options.raft_log_level).value_or(log::Level::Info));
  log::set_format(options.log_format == "json" ? log::Format::Json : log::Format::Text);
  for (const std::string& line : origins) log::info("rqlited", line);
  for (const std::string& line : warnings) log::warn("rqlited", line);
  raise_file_limit();
  app::Signals signals;
  const int code = app::Server(options, {argv, argv + argc}, std::move(parts), signals).run();
  std::fflush(nullptr);
#ifdef __SANITIZE_ADDRESS__
  __lsan_do_leak_check();  // _exit() would skip it
#endif
  ::_exit(code);  // detached: the signal thread
}
