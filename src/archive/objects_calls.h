// Conversions and callbacks for the calls of objects_abi.h.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "archive/objects_abi.h"
#include "archive/place.h"

namespace rq::archive::objects {

inline rq_text text_of(std::string_view text) {
  return {reinterpret_cast<const std::uint8_t*>(text.data()), text.size()};
}
inline std::string_view view(rq_text text) { return {reinterpret_cast<const char*>(text.data), text.size}; }

inline std::vector<rq_pair> pairs_of(const std::map<std::string, std::string>& map) {
  std::vector<rq_pair> out;
  out.reserve(map.size());
  for (const auto& [key, value] : map) out.push_back({text_of(key), text_of(value)});
  return out;
}

// To be appended to an error of the store.
inline std::string credentials_hint(const std::map<std::string, std::string>& options) {
  const auto type = options.find("type");
  const auto key = options.find("access_key_id");
  if (type == options.end() || type->second != "s3" || (key != options.end() && !key->second.empty())) return {};
  return " (access_key_id is empty, so credentials were looked up in the environment and the instance metadata)";
}

inline Errc errc_of(std::int32_t code) {
  switch (code) {
    case RQ_OBJECTS_NOT_FOUND:
      return Errc::NotFound;
    case RQ_OBJECTS_CANCELED:
      return Errc::Canceled;
    case RQ_OBJECTS_TIMEOUT:
      return Errc::Timeout;
    case RQ_OBJECTS_BAD_OPTIONS:
      return Errc::BadRequest;
    case RQ_OBJECTS_DENIED:
      return Errc::Unauthorized;
    case RQ_OBJECTS_EXISTS:
      return Errc::AlreadyExists;
    case RQ_OBJECTS_UNSUPPORTED:
      return Errc::Unsupported;
    default:
      return Errc::Io;
  }
}

// What a callback is called with, and why it gave up.
struct Giving {
  backup::Source* source;  // null for a copy
  const Place::Check& check;
  Piece piece = {};
  std::optional<Error> failure = {};

  static std::int32_t next(void* context, rq_text* out) {
    auto& self = *static_cast<Giving*>(context);
    while (!self.piece.last) {
      Result<Piece> piece = self.source->next();
      if (!piece) {
        self.failure = piece.error();
        return 1;
      }
      self.piece = *std::move(piece);
      *out = text_of(self.piece.bytes);
      if (!self.piece.bytes.empty()) return 0;
    }
    *out = {nullptr, 0};
    return 0;
  }
  static std::int32_t before_commit(void* context) {
    auto& self = *static_cast<Giving*>(context);
    const Result<> allowed = self.check();
    if (!allowed) self.failure = allowed.error();
    return allowed ? 0 : 1;
  }
};

}  // namespace rq::archive::objects
