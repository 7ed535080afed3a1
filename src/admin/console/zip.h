// Zip: an archive of a few small files, as every system opens it (APPNOTE.TXT 6.3). Pure.
#pragma once

#include <string>
#include <string_view>

#include "base/clock.h"

namespace rq::console {

class Zip {
 public:
  explicit Zip(WallTime time);  // of all its files
  // `path` with `/`; no more than 65535 files, and 4 GiB together.
  void add(std::string_view path, std::string_view content);
  std::string take();

 private:
  std::string head(std::string_view path, std::string_view content, std::string_view packed) const;
  std::string out_, directory_;
  unsigned count_ = 0;
  unsigned date_ = 0, clock_ = 0;  // as MS-DOS has them
};

}  // namespace rq::console
