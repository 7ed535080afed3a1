#include "extensions/folder.h"

#include <sys/auxv.h>

#include <algorithm>
#include <charconv>
#include <map>

#include "base/digest.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/strings.h"
#include "extensions/unpack.h"

namespace rq::extensions {
namespace {

constexpr std::size_t kPiece = 1u << 20;
constexpr std::size_t kEarlierMax = 8;
constexpr std::string_view kElf =
    "\x7f"
    "ELF";
constexpr const char* kTrusted = ".trusted";  // a file in the folder of such a set

std::string folder_in(const std::string& data_dir) { return data_dir + "/extensions"; }
std::string earlier_in(const std::string& data_dir) { return data_dir + "/extensions-before"; }

// "vec0.so" and "libvec.so.0.1", but not "vec0.so.sha256".
bool is_named_like_library(std::string_view name) {
  return name.substr(0, name.find_last_not_of(".0123456789") + 1).ends_with(".so");
}

// Writes files into a folder. What is no library and isn't named like one is left out: a README, a library of another
// system.
class Writer final : public FileSink {
 public:
  Writer(io::Disk& disk, std::string folder) : disk_(disk), folder_(std::move(folder)) {}

  Result<> begin(std::string_view name) override {
    RQ_CHECK(end());
    name_ = name;
    if (++files_ > kFilesMax)
      return fail(Errc::TooLarge, "more than " + std::to_string(kFilesMax) + " SQLite extension files");
    return {};
  }
  Result<> add(std::string_view bytes) override {
    head_.append(bytes.substr(0, kElf.size() - std::min(head_.size(), kElf.size())));
    bytes_ += bytes.size();
    if (bytes_ > kBytesMax)
      return fail(Errc::TooLarge,
                  "the total size of the SQLite extensions exceeds " + std::to_string(kBytesMax >> 20) + " MiB");
    if (!file_) {
      RQ_TRY(file_, disk_.open(folder_ + "/" + name_, io::OpenMode::CreateOrOpen));
      RQ_CHECK(file_->truncate(0));
      at_ = 0;
    }
    RQ_CHECK(file_->write_at(at_, bytes));
    at_ += bytes.size();
    return {};
  }
  // Behind the last file.
  Result<> end() {
    if (name_.empty()) return {};
    const std::string name = std::exchange(name_, {});
    const bool library = std::exchange(head_, {}) == kElf || is_named_like_library(name);
    if (library && !file_) RQ_CHECK(add({}));  // empty: the linker will say so
    if (file_) RQ_CHECK(file_->sync());
    const bool written = std::exchange(file_, nullptr) != nullptr;
    if (library) return {};
    log::info("extensions", name + " is skipped: it is not a shared library");
    return written ? disk_.remove(folder_ + "/" + name) : Result<>();
  }

 private:
  io::Disk& disk_;
  const std::string folder_;
  std::string name_, head_;
  std::unique_ptr<io::File> file_;
  std::uint64_t at_ = 0, bytes_ = 0;
  std::size_t files_ = 0;
};

Result<std::uint64_t> digest_of(io::Disk& disk, const std::string& path) {
  RQ_TRY(const auto file, disk.open(path, io::OpenMode::ReadOnly));
  Digest digest;
  for (std::uint64_t at = 0;;) {
    RQ_TRY(const std::string piece, file->read_at(at, kPiece));
    if (piece.empty()) break;
    digest.add(piece);
    at += piece.size();
  }
  return big_endian(digest.value().substr(0, 8));
}

std::uint32_t id_of(const sql::ExtensionSet& set) {
  if (set.files.empty()) return 0;
  Digest digest;
  digest.add(set.trusted ? "trusted" : "");
  for (const sql::ExtensionFile& file : set.files) digest.add("/" + file.name + "/" + hex_text(file.digest));
  return std::max(static_cast<std::uint32_t>(big_endian(digest.value().substr(0, 4))), 1u);
}

Result<sql::ExtensionSet> read_set(io::Disk& disk, const std::string& folder) {
  sql::ExtensionSet set{.id = 0, .trusted = false, .files = {}, .folder = folder};
  RQ_TRY(const std::vector<std::string> names, disk.list(folder));
  for (const std::string& name : names) {
    if (name == kTrusted) set.trusted = true;
    if (name.starts_with('.')) continue;
    RQ_TRY(const std::uint64_t digest, digest_of(disk, folder + "/" + name));
    set.files.push_back({name, digest});
  }
  set.id = id_of(set);
  return set;
}

Result<sql::ExtensionSet> make_set(io::Disk& disk, const Options& options, const std::string& folder) {
  RQ_CHECK(io::remove_with_files(disk, folder));
  RQ_CHECK(disk.make_dirs(folder));
  Writer writer(disk, folder);
  for (const std::string& path : options.paths) RQ_CHECK(unpack(path, writer));
  RQ_CHECK(writer.end());
  if (options.trusted) RQ_CHECK(io::write_file_atomically(disk, folder + "/" + kTrusted, ""));
  RQ_CHECK(disk.sync_dir(folder));
  return read_set(disk, folder);
}

// Names of the folders of earlier sets, by their number.
Result<std::map<std::uint64_t, std::string>> earlier_sets(io::Disk& disk, const std::string& data_dir) {
  std::map<std::uint64_t, std::string> out;
  RQ_TRY(const bool there, disk.exists(earlier_in(data_dir)));
  if (!there) return out;
  RQ_TRY(const std::vector<std::string> names, disk.list(earlier_in(data_dir)));
  for (const std::string& name : names) {
    std::uint64_t number = 0;
    if (std::from_chars(name.data(), name.data() + name.size(), number).ec == std::errc()) out[number] = name;
  }
  return out;
}

Result<> set_aside(io::Disk& disk, const std::string& data_dir, std::uint32_t id) {
  const std::string folder = folder_in(data_dir), earlier = earlier_in(data_dir);
  if (id == 0) return io::remove_with_files(disk, folder);
  RQ_TRY(const auto sets, earlier_sets(disk, data_dir));
  const std::string suffix = "-" + hex_text(id);
  for (const auto& [number, name] : sets)
    if (name.ends_with(suffix)) return io::remove_with_files(disk, folder);
  RQ_CHECK(disk.make_dirs(earlier));
  const std::uint64_t number = sets.empty() ? 1 : sets.rbegin()->first + 1;
  RQ_CHECK(disk.rename(folder, earlier + "/" + std::to_string(number) + suffix));
  return disk.sync_dir(earlier);
}

}  // namespace

Result<> prepare(io::Disk& disk, const Options& options) {
  const std::string folder = folder_in(options.data_dir), fresh = folder + ".new";
  if (!options.paths.empty() && ::getauxval(AT_BASE) == 0)  // no dynamic linker in this process
    return fail(Errc::Unsupported,
                "this rqlited is statically linked and cannot load SQLite extensions; use a dynamically linked build");
  RQ_TRY(sql::ExtensionSet set, make_set(disk, options, fresh));
  RQ_TRY(const bool there, disk.exists(folder));
  sql::ExtensionSet before;
  if (there) {
    RQ_TRY(before, read_set(disk, folder));
  }
  if (there && before.id == set.id) {
    RQ_CHECK(io::remove_with_files(disk, fresh));
  } else {
    if (there) RQ_CHECK(set_aside(disk, options.data_dir, before.id));
    RQ_CHECK(disk.rename(fresh, folder));
    RQ_CHECK(disk.sync_dir(options.data_dir));
  }
  set.folder = folder;
  std::string names;
  for (const sql::ExtensionFile& file : set.files) names += (names.empty() ? "" : ", ") + file.name;
  RQ_CHECK(sql::start_with_extensions(std::move(set)));
  if (!names.empty()) log::info("extensions", "SQLite extensions on this node: " + names);
  RQ_TRY(const auto earlier, earlier_sets(disk, options.data_dir));
  for (const auto& [number, name] : earlier) {
    RQ_TRY(sql::ExtensionSet one, read_set(disk, earlier_in(options.data_dir) + "/" + name));
    sql::know_extensions(std::move(one));
  }
  return {};
}

Result<> forget_earlier(io::Disk& disk, const std::string& data_dir, const std::set<std::uint32_t>& in_use) {
  RQ_TRY(auto sets, earlier_sets(disk, data_dir));
  while (sets.size() > kEarlierMax) {
    const std::string name = sets.extract(sets.begin()).mapped();
    if (std::ranges::any_of(in_use, [&name](std::uint32_t id) { return name.ends_with("-" + hex_text(id)); })) continue;
    RQ_CHECK(io::remove_with_files(disk, earlier_in(data_dir) + "/" + name));
  }
  return {};
}

}  // namespace rq::extensions
