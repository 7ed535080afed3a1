#include "executor/held_images.h"

#include <sqlite3.h>

#include <utility>

namespace rq::executor {
namespace {

constexpr const char* kNotHeld = "the snapshot is no longer pinned";

// Far from that of any other start.
std::uint64_t random_start() {
  std::uint64_t start = 0;
  sqlite3_randomness(sizeof start, &start);
  return start >> 1 | 1;
}

}  // namespace

HeldImages::HeldImages(std::function<bool()> lost) : lost_(std::move(lost)), last_(random_start()) {}

std::uint64_t HeldImages::hold(std::unique_ptr<sql::ImageReader> reader, SteadyTime now) {
  auto image = std::make_shared<Image>();
  image->reader = std::move(reader);
  image->since = now;
  const std::lock_guard lock(mutex_);
  images_[++last_] = std::move(image);
  return last_;
}

SteadyTime HeldImages::oldest() const {
  const std::lock_guard lock(mutex_);
  return images_.empty() ? SteadyTime::max() : images_.begin()->second->since;
}

Result<std::string> HeldImages::read(std::uint64_t id, std::uint64_t offset, std::size_t size) {
  std::shared_ptr<Image> image;
  {
    const std::lock_guard lock(mutex_);
    const auto found = images_.find(id);
    if (found == images_.end()) return fail(Errc::NotFound, kNotHeld);
    image = found->second;
  }
  const std::lock_guard lock(image->mutex);
  RQ_TRY(std::string bytes, image->reader->read(offset, size));
  // Asked behind the read: it may have met pages that were lost, or of a state that was found to be wrong.
  const std::lock_guard still(mutex_);  // the executor disowns the images before it forgets that it stopped
  if (lost_() || !images_.contains(id)) return fail(Errc::NotFound, kNotHeld);
  return bytes;
}

void HeldImages::release(std::uint64_t id) {
  std::shared_ptr<Image> image;  // its connection is closed outside the lock
  const std::lock_guard lock(mutex_);
  if (const auto found = images_.find(id); found != images_.end()) {
    image = std::move(found->second);
    images_.erase(found);
  }
}

void HeldImages::disown() {
  std::map<std::uint64_t, std::shared_ptr<Image>> images;  // closed outside the lock
  const std::lock_guard lock(mutex_);
  images.swap(images_);
}

}  // namespace rq::executor
