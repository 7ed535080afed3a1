// How an operator selects archived write requests: by ID, user, table and text. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "command/command.pb.h"

namespace re2 {
class RE2;
}

namespace rq::history {

// "8812" for the only request of a log entry, and "8812.3" for the third of several.
struct WriteId {
  Index index;
  std::uint64_t request = 0;  // from 1; 0: not given

  static WriteId of(Index index, std::size_t which, std::size_t requests) {
    return {index, requests > 1 ? which + 1 : 0};
  }
  [[nodiscard]] std::string text() const;
  bool operator==(const WriteId&) const = default;
};

// "8812.3" or "8812.3..8850", with both ends. An end without a request includes its whole entry.
struct WriteRange {
  WriteId first, last;

  static Result<WriteRange> parse(std::string_view text);  // Errc::BadRequest
  [[nodiscard]] bool contains(const WriteId& id) const;
};

// The tables that the statements name as their target, without those that triggers and foreign keys change.
std::vector<std::string> tables_of(std::string_view sql);
// The script of an undo (undo/script.cc) is recognized by the temporary tables that it changes.
bool is_undo(const pb::Request& request);
bool is_table_of_undo(std::string_view name);  // within such a script

class WriteFilter {
 public:
  struct Options {  // an empty one selects everything
    std::string user, table;
    // One statement must have each of its words in its SQL or values, in any order and case. Punctuation, underscores
    // and placeholders do not count, so a statement from any log finds what an ORM sent. Semicolons separate the words
    // of several statements. It never selects an undo, whose checks name tables that it does not change.
    std::string text;
  };
  static constexpr std::size_t kWordsMax = 500;

  static Result<WriteFilter> make(Options options);  // Errc::BadRequest: the text has no words, or too many

  [[nodiscard]] bool selects(const pb::Request& request) const;
  [[nodiscard]] bool points_to(const pb::Statement& statement) const;  // the table or the text does

 private:
  using Words = std::vector<std::shared_ptr<const re2::RE2>>;
  static bool has_words(const pb::Statement& statement, const Words& words);
  [[nodiscard]] bool has_table(const pb::Statement& statement) const;

  Options options_;
  std::vector<Words> statements_;
};

}  // namespace rq::history
