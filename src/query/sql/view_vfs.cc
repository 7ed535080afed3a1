// Invariants
//   1. Two snapshots never have the same change counter, and a spill, which counts it up, never gets near the next one.
//   2. A page that was written is in the spill file until unpin(), and read from there alone.
#include "sql/view_vfs.h"

#include <engine.h>

#include <algorithm>
#include <cstring>
#include <map>
#include <mutex>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "sql/vfs_copy.h"

namespace rq::sql {
namespace {

constexpr std::size_t kMemoryMax = 1u << 20, kMemoryKept = 256u << 10;  // of a journal
constexpr std::size_t kWriteMax = 64u << 10;
constexpr std::uint32_t kStampStep = 1u << 20;
constexpr const char* kVfsName = "rq-view";
constexpr const char* kPrefix = "/private-view/";
constexpr std::string_view kJournal = "-journal";

sqlite3_vfs* system() {
  static sqlite3_vfs* const vfs = sqlite3_vfs_find(nullptr);
  return vfs;
}

// Bytes by their offset: in memory, and all of them in a file once there are many.
class Scratch {
 public:
  explicit Scratch(std::size_t memory_max) : memory_max_(memory_max) {}
  ~Scratch() { close(); }
  Scratch(const Scratch&) = delete;

  int read(void* out, std::size_t bytes, std::uint64_t at) {
    if (file_) return file()->pMethods->xRead(file(), out, static_cast<int>(bytes), static_cast<sqlite3_int64>(at));
    const std::size_t there = at < memory_.size() ? std::min(bytes, memory_.size() - at) : 0;
    if (there > 0) std::memcpy(out, memory_.data() + at, there);
    if (there == bytes) return SQLITE_OK;
    std::memset(static_cast<char*>(out) + there, 0, bytes - there);
    return SQLITE_IOERR_SHORT_READ;
  }
  int write(const void* in, std::size_t bytes, std::uint64_t at) {
    size_ = std::max(size_, at + bytes);
    if (!file_ && size_ > memory_max_) {
      if (const int code = move_to_file(); code != SQLITE_OK) return code;
    }
    if (file_) return file()->pMethods->xWrite(file(), in, static_cast<int>(bytes), static_cast<sqlite3_int64>(at));
    if (at == memory_.size()) return memory_.append(static_cast<const char*>(in), bytes), SQLITE_OK;
    if (memory_.size() < size_) memory_.resize(size_);
    std::memcpy(memory_.data() + at, in, bytes);
    return SQLITE_OK;
  }
  std::uint64_t size() const { return size_; }
  void truncate(std::uint64_t size) {
    size_ = std::min(size_, size);
    if (size_ == 0) {
      close();
      if (memory_.capacity() > kMemoryKept) std::string().swap(memory_);
    }
    if (!file_) memory_.resize(size_);
  }

 private:
  sqlite3_file* file() { return reinterpret_cast<sqlite3_file*>(file_.get()); }
  void close() {
    if (file_ && file()->pMethods != nullptr) file()->pMethods->xClose(file());
    file_.reset();
  }
  int move_to_file() {
    file_ = std::make_unique<std::max_align_t[]>(
        static_cast<std::size_t>(system()->szOsFile) / sizeof(std::max_align_t) + 1);
    int code = system()->xOpen(system(), nullptr, file(),
                               SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_EXCLUSIVE |
                                   SQLITE_OPEN_DELETEONCLOSE | SQLITE_OPEN_TEMP_JOURNAL,
                               nullptr);
    // SQLite's VFS writes less than 128 KiB at once.
    for (std::size_t at = 0, bytes = 0; code == SQLITE_OK && at < memory_.size(); at += bytes) {
      bytes = std::min(memory_.size() - at, kWriteMax);
      code = file()->pMethods->xWrite(file(), memory_.data() + at, static_cast<int>(bytes),
                                      static_cast<sqlite3_int64>(at));
    }
    if (code != SQLITE_OK) return close(), code;
    std::string().swap(memory_);
    return SQLITE_OK;
  }

  const std::size_t memory_max_;
  std::string memory_;
  std::uint64_t size_ = 0;
  std::unique_ptr<std::max_align_t[]> file_;  // an sqlite3_file of the system's VFS
};

thread_local sqlite3_int64 now_ms = kJulianEpochMs;

}  // namespace

struct ViewFile::Parts {
  explicit Parts(std::uint64_t max) : bytes_max(max) {}

  int read(void* out, int bytes, std::uint64_t at);
  int write(const void* in, int bytes, std::uint64_t at);
  int failed(int code, std::string_view what);
  int check_room(std::uint64_t more);
  int count_page();

  std::uint64_t bytes_max;
  sqlite3* reader = nullptr;
  std::uint32_t stamp = 0;  // the change counter that this snapshot shows
  unsigned page_bytes = 0, pages = 0;
  Scratch spill{0};
  std::unordered_map<unsigned, std::uint32_t> spilled;  // page -> its place there
  Scratch journal{kMemoryMax};
  std::optional<Error> error;
  std::size_t pages_left = kUnlimited;
  bool exceeded_pages = false;
};

int ViewFile::Parts::failed(int code, std::string_view what) {
  if (!error) error = Error{errc_of(code), "transaction: " + std::string(what) + ": " + sqlite3_errstr(code)};
  return code;
}

int ViewFile::Parts::check_room(std::uint64_t more) {
  if (journal.size() + spill.size() + more <= bytes_max) return SQLITE_OK;
  const std::string limit = bytes_max % (1u << 20) == 0 ? std::to_string(bytes_max >> 20) + " MiB"
                                                        : std::to_string(bytes_max) + " bytes";
  if (!error)
    error = Error{Errc::TooLarge, "the transaction changes more than " + limit + " of the database; with PRAGMA " +
                                      "migration_timeout, a session may use all free disk space"};
  return SQLITE_FULL;
}

int ViewFile::Parts::count_page() {
  if (exceeded_pages || pages_left-- > 0) return SQLITE_OK;
  exceeded_pages = true;
  return failed(SQLITE_INTERRUPT, "too many pages");
}

int ViewFile::Parts::read(void* out, int bytes, std::uint64_t at) {
  if (const int code = count_page(); code != SQLITE_OK) return code;
  if (reader == nullptr || page_bytes == 0)
    return std::memset(out, 0, static_cast<std::size_t>(bytes)), SQLITE_IOERR_SHORT_READ;
  const auto page = static_cast<unsigned>(at / page_bytes) + 1;
  const auto from = static_cast<int>(at % page_bytes);
  if (const auto place = spilled.find(page); place != spilled.end()) {
    const int code = spill.read(out, static_cast<std::size_t>(bytes),
                                std::uint64_t{place->second} * page_bytes + static_cast<unsigned>(from));
    return code == SQLITE_OK ? code : failed(code, "reading a temporary file");
  }
  if (page > pages) return std::memset(out, 0, static_cast<std::size_t>(bytes)), SQLITE_IOERR_SHORT_READ;
  if (const int code = rq_read_page(reader, page, out, from, bytes); code != SQLITE_OK)
    return failed(code, "reading the database");
  if (page != 1) return SQLITE_OK;
  auto* const to = static_cast<unsigned char*>(out);
  for (int i = from; i < std::min(from + bytes, 96); ++i) {
    if (i == 18 || i == 19) to[i - from] = 1;  // rollback-journal mode
    if (i / 4 == 6 || i / 4 == 23) to[i - from] = static_cast<unsigned char>(stamp >> 8 * (3 - i % 4));
  }
  return SQLITE_OK;
}

// Always whole pages.
int ViewFile::Parts::write(const void* in, int bytes, std::uint64_t at) {
  if (const int code = count_page(); code != SQLITE_OK) return code;
  if (page_bytes == 0) page_bytes = static_cast<unsigned>(bytes);  // the first page of an empty database
  RQ_ASSERT(static_cast<unsigned>(bytes) == page_bytes);
  RQ_ASSERT(at % page_bytes == 0);
  const auto [place, is_new] = spilled.try_emplace(static_cast<unsigned>(at / page_bytes) + 1,
                                                   static_cast<std::uint32_t>(spilled.size()));
  if (is_new) {
    if (const int code = check_room(page_bytes); code != SQLITE_OK) return spilled.erase(place), code;
  }
  const int code = spill.write(in, static_cast<std::size_t>(bytes), std::uint64_t{place->second} * page_bytes);
  return code == SQLITE_OK ? code : failed(code, "writing a temporary file");
}

// --- what SQLite calls

struct ViewVfs {
  using Parts = ViewFile::Parts;
  struct File {
    sqlite3_file base;
    Parts* parts;
  };
  static Parts& of(sqlite3_file* file) { return *reinterpret_cast<File*>(file)->parts; }

  static int close(sqlite3_file*) { return SQLITE_OK; }
  static int nothing(sqlite3_file*, int) { return SQLITE_OK; }
  static int check_reserved(sqlite3_file*, int* out) { return *out = 0, SQLITE_OK; }
  static int control(sqlite3_file*, int, void*) { return SQLITE_NOTFOUND; }
  static int sector_size(sqlite3_file*) { return 4096; }
  static int traits(sqlite3_file*) { return SQLITE_IOCAP_POWERSAFE_OVERWRITE; }

  static int read(sqlite3_file* file, void* out, int bytes, sqlite3_int64 at) {
    return of(file).read(out, bytes, static_cast<std::uint64_t>(at));
  }
  static int write(sqlite3_file* file, const void* in, int bytes, sqlite3_int64 at) {
    return of(file).write(in, bytes, static_cast<std::uint64_t>(at));
  }
  static int truncate(sqlite3_file*, sqlite3_int64) { return SQLITE_OK; }
  static int size(sqlite3_file* file, sqlite3_int64* out) {
    return *out = static_cast<sqlite3_int64>(std::uint64_t{of(file).pages} * of(file).page_bytes), SQLITE_OK;
  }

  static int close_journal(sqlite3_file* file) { return of(file).journal.truncate(0), SQLITE_OK; }
  static int read_journal(sqlite3_file* file, void* out, int bytes, sqlite3_int64 at) {
    return of(file).journal.read(out, static_cast<std::size_t>(bytes), static_cast<std::uint64_t>(at));
  }
  static int write_journal(sqlite3_file* file, const void* in, int bytes, sqlite3_int64 at) {
    Parts& parts = of(file);
    if (const int code = parts.check_room(static_cast<unsigned>(bytes)); code != SQLITE_OK) return code;
    const int code = parts.journal.write(in, static_cast<std::size_t>(bytes), static_cast<std::uint64_t>(at));
    return code == SQLITE_OK ? code : parts.failed(code, "writing a temporary file");
  }
  static int truncate_journal(sqlite3_file* file, sqlite3_int64 bytes) {
    return of(file).journal.truncate(static_cast<std::uint64_t>(bytes)), SQLITE_OK;
  }
  static int size_of_journal(sqlite3_file* file, sqlite3_int64* out) {
    return *out = static_cast<sqlite3_int64>(of(file).journal.size()), SQLITE_OK;
  }

  static sqlite3_io_methods methods_of_file() {
    return {.iVersion = 1,
            .xClose = close,
            .xRead = read,
            .xWrite = write,
            .xTruncate = truncate,
            .xSync = nothing,
            .xFileSize = size,
            .xLock = nothing,
            .xUnlock = nothing,
            .xCheckReservedLock = check_reserved,
            .xFileControl = control,
            .xSectorSize = sector_size,
            .xDeviceCharacteristics = traits};
  }
  static sqlite3_io_methods methods_of_journal() {
    sqlite3_io_methods methods = methods_of_file();
    methods.xClose = close_journal;
    methods.xRead = read_journal;
    methods.xWrite = write_journal;
    methods.xTruncate = truncate_journal;
    methods.xFileSize = size_of_journal;
    return methods;
  }

  static bool is_ours(const char* name) { return name != nullptr && std::string_view(name).starts_with(kPrefix); }
  static int open(sqlite3_vfs*, const char* name, sqlite3_file* file, int flags, int* out_flags) {
    static const sqlite3_io_methods of_file = methods_of_file(), of_journal = methods_of_journal();
    if (!is_ours(name)) return system()->xOpen(system(), name, file, flags, out_flags);
    std::string_view path = name;
    const bool journal = path.ends_with(kJournal);
    if (journal) path.remove_suffix(kJournal.size());
    file->pMethods = nullptr;
    Parts* const parts = instance().find(path);
    if (parts == nullptr) return SQLITE_CANTOPEN;
    reinterpret_cast<File*>(file)->parts = parts;
    file->pMethods = journal ? &of_journal : &of_file;
    if (out_flags != nullptr) *out_flags = flags;
    return SQLITE_OK;
  }
  // A journal is there for the transaction under way alone, and no WAL.
  static int access(sqlite3_vfs*, const char* name, int flags, int* out) {
    return is_ours(name) ? (*out = 0, SQLITE_OK) : system()->xAccess(system(), name, flags, out);
  }
  static int remove(sqlite3_vfs*, const char* name, int sync_dir) {
    return is_ours(name) ? SQLITE_OK : system()->xDelete(system(), name, sync_dir);
  }
  static int full_path(sqlite3_vfs*, const char* name, int bytes, char* out) {
    return sqlite3_snprintf(bytes, out, "%s", name), SQLITE_OK;
  }
  static int current_time_ms(sqlite3_vfs*, sqlite3_int64* out) { return *out = now_ms, SQLITE_OK; }

  static ViewVfs& instance() {
    static ViewVfs vfs;
    return vfs;
  }
  ViewVfs() : vfs(copy_of(*system())) {
    vfs.zName = kVfsName;
    vfs.szOsFile = std::max(vfs.szOsFile, static_cast<int>(sizeof(File)));
    vfs.xOpen = open;
    vfs.xAccess = access;
    vfs.xDelete = remove;
    vfs.xFullPathname = full_path;
    vfs.xCurrentTimeInt64 = current_time_ms;
    RQ_ASSERT(sqlite3_vfs_register(&vfs, 0) == SQLITE_OK);
  }

  Parts* find(std::string_view path) {
    const std::lock_guard lock(mutex);
    const auto found = files.find(path);
    return found == files.end() ? nullptr : found->second;
  }
  std::string new_path() {
    const std::lock_guard lock(mutex);
    return kPrefix + std::to_string(++made);
  }
  void add(const std::string& path, Parts* parts) {
    const std::lock_guard lock(mutex);
    files[path] = parts;
  }
  void forget(const std::string& path) {
    const std::lock_guard lock(mutex);
    files.erase(path);
  }

  sqlite3_vfs vfs;
  std::mutex mutex;  // guards what follows
  std::map<std::string, Parts*, std::less<>> files;
  std::uint64_t made = 0;
};

ViewFile::ViewFile(std::uint64_t bytes_max)
    : path_(ViewVfs::instance().new_path()), parts_(std::make_unique<Parts>(bytes_max)) {
  ViewVfs::instance().add(path_, parts_.get());
}
ViewFile::~ViewFile() { ViewVfs::instance().forget(path_); }

const char* ViewFile::vfs() { return ViewVfs::instance().vfs.zName; }

void ViewFile::pin(Connection& reader) {
  parts_->reader = reader.handle();
  parts_->pages = rq_pages(reader.handle());
  parts_->page_bytes = parts_->pages == 0 ? 0 : rq_page_bytes(reader.handle());
  parts_->stamp += kStampStep;
  parts_->error.reset();
}

void ViewFile::unpin() {
  parts_->reader = nullptr;
  parts_->pages = parts_->page_bytes = 0;
  parts_->spilled.clear();
  parts_->spill.truncate(0);
}

void ViewFile::limit_pages(std::size_t pages) {
  parts_->pages_left = pages;
  parts_->exceeded_pages = false;
}
bool ViewFile::exceeded_pages() const { return parts_->exceeded_pages; }

void ViewFile::set_bytes_max(std::uint64_t bytes) { parts_->bytes_max = bytes; }

void ViewFile::set_time(std::int64_t unix_ms) { now_ms = unix_ms + kJulianEpochMs; }
std::optional<Error> ViewFile::take_error() { return std::exchange(parts_->error, std::nullopt); }

}  // namespace rq::sql
