// ReserveFile: the file that keeps disk space away from other programs. Its content means nothing.
//
// Threads: one at a time; calls wait for the file system. Crash behavior: the file stays, and the next process takes
// it over with whatever size it has.
#pragma once

#include <cstdint>
#include <string>

namespace rq::io {

class ReserveFile {
 public:
  static constexpr const char* kName = "reserve";
  static constexpr std::int64_t kPiece = 128 << 10;  // on btrfs, sizes are rounded down to a multiple of this

  explicit ReserveFile(const std::string& dir) : path_(dir + "/" + kName) {}
  ~ReserveFile() { close(); }
  ReserveFile(const ReserveFile&) = delete;
  ReserveFile& operator=(const ReserveFile&) = delete;

  // Takes over an existing file, or lets go of a deleted one. The caller must hold the lock of the directory.
  void adopt();
  bool grow_to(std::int64_t bytes);    // creates the file if necessary; false: it has its previous size
  bool shrink_to(std::int64_t bytes);  // false: nothing was freed
  // Makes statvfs() show what was allocated and freed so far. Slow on btrfs, so only for a disk that is nearly full.
  void update_free_space() const;

  [[nodiscard]] std::int64_t bytes() const { return bytes_; }
  [[nodiscard]] bool copies_on_write() const;  // its file system needs free space to overwrite data
  [[nodiscard]] bool shares_disk_with(int fd) const;

 private:
  void open(int flags);
  void close();
  [[nodiscard]] bool allocate(std::int64_t end) const;
  [[nodiscard]] bool write_noise(std::int64_t end) const;

  const std::string path_;
  int fd_ = -1;
  std::int64_t bytes_ = 0;
  std::uint32_t file_system_ = 0;  // statfs::f_type
};

}  // namespace rq::io
