// Unpacker: what comes in may be packed with gzip, and needs no flag that says so. Pure, in pieces, in bounded memory.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::text {

using Sink = std::function<Result<>(std::string_view)>;

// Gives `out` the bytes as they are, or unpacked when the first three are those of gzip. Members may follow each other,
// and zeros the last one, as gzip(1) takes them. How the input is cut doesn't matter. Errc::BadRequest: damaged, or the
// end is missing; or the error of `out`. After an error it is over.
class Unpacker {
 public:
  Unpacker();
  ~Unpacker();
  Result<> add(std::string_view bytes, const Sink& out);
  Result<> end(const Sink& out);
  bool packed() const { return kind_ == Kind::Packed; }

 private:
  struct Inflater;
  Result<> unpack(std::string_view bytes, const Sink& out);
  enum class Kind : unsigned char { Unknown, Plain, Packed } kind_ = Kind::Unknown;
  std::string head_;  // until the kind is known
  std::unique_ptr<Inflater> inflater_;
};

}  // namespace rq::text
