// StoredSql: the SQL texts that a client has stored under IDs (store_sql). Over HTTP a stream has them, over WebSocket
// the connection. Used by one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "hrana/protocol.h"

namespace rq::hrana {

inline constexpr std::size_t kTextsMax = 1000, kTextBytesMax = std::size_t{1} << 20;

class StoredSql {
 public:
  [[nodiscard]] bool empty() const { return texts_.empty(); }
  [[nodiscard]] bool contains(std::int32_t id) const { return texts_.contains(id); }
  [[nodiscard]] std::size_t bytes() const;

  // Whether put() would stay within kTextsMax and kTextBytesMax.
  [[nodiscard]] bool has_room(std::int32_t id, std::string_view text) const;
  void put(std::int32_t id, std::string&& text) { texts_[id] = std::move(text); }
  // Returns the size of the text; 0 if there was none.
  std::size_t erase(std::int32_t id);

  // The text itself, or the stored one. Null: the ID is unknown.
  [[nodiscard]] const std::string* text_of(const Sql& sql) const;
  // By how much the request grows when it runs: a few bytes can refer to a long text many times.
  [[nodiscard]] std::size_t bytes_used_by(const Request& request) const;
  // Replaces the IDs in the request by their texts. An unknown ID stays, and fails its statement.
  void expand(Request& request) const;

 private:
  std::map<std::int32_t, std::string> texts_;
};

}  // namespace rq::hrana
