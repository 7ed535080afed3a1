#include "ops/dry_disk.h"

namespace rq::ops {
namespace {

class DryFile final : public io::File {
 public:
  explicit DryFile(std::unique_ptr<io::File> file) : file_(std::move(file)) {}

  [[nodiscard]] Result<std::string> read_at(std::uint64_t offset, std::size_t size) const override {
    return file_->read_at(offset, size);
  }
  [[nodiscard]] Result<std::size_t> read_into(std::uint64_t offset, std::span<char> out) const override {
    return file_->read_into(offset, out);
  }
  [[nodiscard]] Result<std::uint64_t> size() const override { return file_->size(); }
  Result<> write_at(std::uint64_t /*offset*/, std::string_view /*bytes*/) override { return {}; }
  Result<> write_pieces_at(std::uint64_t /*offset*/, std::span<const std::string_view> /*all*/) override { return {}; }
  Result<> truncate(std::uint64_t /*size*/) override { return {}; }
  Result<> extend_with_zeros(std::uint64_t /*size*/) override { return {}; }
  Result<> sync() override { return {}; }

 private:
  const std::unique_ptr<io::File> file_;
};

}  // namespace

Result<std::unique_ptr<io::File>> DryDisk::open(const std::string& path, io::OpenMode /*mode*/) {
  RQ_TRY(std::unique_ptr<io::File> file, disk_.open(path, io::OpenMode::ReadOnly));
  return std::unique_ptr<io::File>(std::make_unique<DryFile>(std::move(file)));
}

}  // namespace rq::ops
