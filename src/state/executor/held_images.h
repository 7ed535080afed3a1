// HeldImages: states of the database that are kept readable for others, each by a connection of its own.
// Any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "sql/image_reader.h"

namespace rq::executor {

class HeldImages {
 public:
  // `lost`: whether what is read may be old. Asked behind each read.
  explicit HeldImages(std::function<bool()> lost);

  // Returns its id: no other start gives the same.
  std::uint64_t hold(std::unique_ptr<sql::ImageReader> reader, SteadyTime now);
  SteadyTime oldest() const;  // max: none is held
  // Errc::NotFound: it is not held any more.
  Result<std::string> read(std::uint64_t id, std::uint64_t offset, std::size_t size);
  void release(std::uint64_t id);
  void disown();  // all of them

 private:
  struct Image {
    std::mutex mutex;  // pieces are asked for by several threads
    std::unique_ptr<sql::ImageReader> reader;
    SteadyTime since;
  };
  const std::function<bool()> lost_;
  mutable std::mutex mutex_;  // guards the two below
  std::map<std::uint64_t, std::shared_ptr<Image>> images_;
  std::uint64_t last_;  // a receiver would go on with another image
};

}  // namespace rq::executor
