#include "store/held_vfs.h"

#include <sqlite3.h>

#include <algorithm>
#include <atomic>
#include <cstring>

#include "sql/vfs_copy.h"

namespace rq::store {
namespace {

class View final : public HeldVfs {
 public:
  View(sqlite3_vfs* base, raft::StateMachine& machine, const raft::MachineSnapshot& held, std::uint64_t page_bytes)
      : base_(base), machine_(machine), id_(held.id), page_bytes_(page_bytes) {}
  ~View() override { sqlite3_vfs_unregister(&vfs_.head); }

  Result<> install() {
    static std::atomic<std::uint64_t> number{0};
    name_ = "rq-held-" + std::to_string(number.fetch_add(1));
    vfs_ = {sql::copy_of(*base_), this};  // its own functions find what they need in it
    vfs_.head.zName = name_.c_str();
    vfs_.head.xOpen = open;
    if (sqlite3_vfs_register(&vfs_.head, 0) != SQLITE_OK) return fail(Errc::Internal, "cannot register a VFS");
    return {};
  }
  const std::string& name() const override { return name_; }

 private:
  // SQLite hands back the first member; we know what stands behind it.
  struct Vfs {
    sqlite3_vfs head;
    View* view;
  };
  struct Methods {
    sqlite3_io_methods head;
    View* view;
  };

  static int open(sqlite3_vfs* vfs, sqlite3_filename name, sqlite3_file* file, int flags, int* out_flags) {
    View& view = *reinterpret_cast<Vfs*>(vfs)->view;
    const int rc = view.base_->xOpen(view.base_, name, file, flags, out_flags);
    if (rc != SQLITE_OK || (flags & SQLITE_OPEN_MAIN_DB) == 0) return rc;
    view.methods_ = {*file->pMethods, &view};  // the same for each file
    view.methods_.head.xRead = read;
    file->pMethods = &view.methods_.head;
    return rc;
  }

  static int read(sqlite3_file* file, void* out, int size, sqlite3_int64 at) {
    const View& view = *reinterpret_cast<const Methods*>(file->pMethods)->view;
    const auto from = static_cast<std::uint64_t>(at), bytes = static_cast<std::uint64_t>(size), page = view.page_bytes_;
    const std::uint64_t first = from / page * page, end = (from + bytes + page - 1) / page * page;
    const Result<std::string> pages = view.machine_.read_image(view.id_, first, end - first);
    if (!pages) return SQLITE_IOERR_READ;
    const std::uint64_t skipped = std::min<std::uint64_t>(from - first, pages->size()),
                        there = std::min<std::uint64_t>(bytes, pages->size() - skipped);
    std::memcpy(out, pages->data() + skipped, there);
    if (there == bytes) return SQLITE_OK;
    std::memset(static_cast<char*>(out) + there, 0, bytes - there);
    return SQLITE_IOERR_SHORT_READ;
  }

  sqlite3_vfs* const base_;
  raft::StateMachine& machine_;
  const std::uint64_t id_, page_bytes_;
  std::string name_;
  Vfs vfs_{};
  Methods methods_{};
};

}  // namespace

Result<std::unique_ptr<HeldVfs>> HeldVfs::install(const std::string& base_vfs, raft::StateMachine& machine,
                                                  const raft::MachineSnapshot& held, std::uint64_t page_bytes) {
  sqlite3_vfs* base = sqlite3_vfs_find(base_vfs.c_str());
  if (base == nullptr) return fail(Errc::NotFound, "no SQLite VFS named " + base_vfs);
  auto view = std::make_unique<View>(base, machine, held, page_bytes);
  RQ_CHECK(view->install());
  return std::unique_ptr<HeldVfs>(std::move(view));
}

}  // namespace rq::store
