// The records of a row of sqlite_rq_once (docs/formats/once.md): what is kept of each request that is done once. Pure.
#pragma once

#include <compare>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

#include "command/outcome.h"

namespace rq::executor {

// 16 bytes, a hash: of whose key it is, or of what was asked for.
struct OnceHash {
  std::uint64_t first = 0, second = 0;
  auto operator<=>(const OnceHash&) const = default;
  static OnceHash of(std::string_view bytes) {  // what is missing is 0
    OnceHash hash;
    std::memcpy(&hash, bytes.data(), bytes.size() < sizeof hash ? bytes.size() : sizeof hash);
    return hash;
  }
  struct Hash {
    std::size_t operator()(const OnceHash& hash) const noexcept { return hash.first; }
  };
};

struct OnceRecord {
  enum class Kind : std::uint8_t {
    Answer = 1,
    Done = 2,     // its answer was too long
    Batch = 3,    // the last one of a queue
    Changes = 4,  // an answer that most writes have: it takes a tenth of the room
    Session = 5,  // an Answer with `details`
  } kind = Kind::Answer;
  OnceHash key;
  OnceHash digest;                                     // Answer, Done: of the request
  std::string_view results, error;                     // Answer: as in command::Outcome
  std::string_view details;                            // Session: session_details()
  std::int64_t last_insert_id = 0, rows_affected = 0;  // Changes
  std::uint64_t batch = 0;                             // Batch: its number,
  std::int64_t age_ms = 0;                             // and when it was applied, as OnceTable counts time
};

// The results of a request of one statement that writes, as sql::ResultWriter has them.
std::string changes_text(std::int64_t last_insert_id, std::int64_t rows_affected);
// Makes an Answer without an error, whose results are such a text, Changes.
void shorten(OnceRecord& record);

// The fields of an outcome that only a session reads.
std::string session_details(const command::Outcome& outcome);
// Adds them to an outcome that has its results. It stops at anything that does not fit these.
void take_session_details(std::string_view details, command::Outcome& outcome);

void append(std::string& row, const OnceRecord& record);
// Takes the first record off `row`, into which its texts point. nullopt: that is none.
std::optional<OnceRecord> take_record(std::string_view& row);

}  // namespace rq::executor
