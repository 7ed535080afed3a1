// Random bytes, as ids and seeds are made of.
#pragma once

#include <cstdint>
#include <cstring>
#include <string>

#include "base/clock.h"

namespace rq {

inline std::string random_bytes16(Rng& rng) {
  const std::uint64_t halves[] = {rng.next(), rng.next()};
  std::string out(sizeof halves, '\0');
  std::memcpy(out.data(), halves, sizeof halves);
  return out;
}

}  // namespace rq
