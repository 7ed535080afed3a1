// Rolling upgrades: a leader of release 983d5cf or earlier returns a rendered body without a description of its
// results. This is the only code that parses results, and it can go when such leaders are no longer supported.
#include <rapidjson/reader.h>

#include <array>
#include <charconv>
#include <utility>

#include "hrana/results.h"
#include "sql/code_names.h"

namespace rq::hrana {
namespace {

constexpr std::string_view kHead = "{\"results\":[";

// Depth 1 is the body, 2 "results", 3 an element, 4 its "cols", "rows" or "error".
class Describer : public rapidjson::BaseReaderHandler<rapidjson::UTF8<>, Describer> {
 public:
  Describer(const rapidjson::StringStream& stream, command::Outcome& outcome) : stream_(stream), outcome_(outcome) {}

  // NOLINTBEGIN(readability-identifier-naming): RapidJSON's names
  bool StartObject() { return open(); }
  bool StartArray() { return open(); }
  bool EndObject(rapidjson::SizeType /*fields*/) { return close(); }
  bool EndArray(rapidjson::SizeType /*items*/) { return close(); }
  bool Key(const char* text, rapidjson::SizeType size, bool /*copy*/) {
    if (depth_ < keys_.size()) keys_[depth_].assign(text, size);
    return true;
  }
  bool Bool(bool value) {
    if (at(3, "more")) statement_.more = value;
    return true;
  }
  bool String(const char* text, rapidjson::SizeType size, bool /*copy*/) {  // numbers, too
    const std::string_view value(text, size);
    if (at(1, "error")) outcome_.error = value;
    if (at(3, "affected_row_count")) std::from_chars(text, text + size, statement_.affected);
    if (at(3, "last_insert_rowid")) std::from_chars(text, text + size, statement_.rowid.emplace());
    if (depth_ == 4 && keys_[3] == "error")
      error_field(statement_.error ? *statement_.error : statement_.error.emplace(), value);
    return true;
  }
  // NOLINTEND(readability-identifier-naming)

 private:
  bool at(std::size_t depth, std::string_view key) const { return depth_ == depth && keys_[depth] == key; }
  std::size_t position() const { return stream_.Tell() - kHead.size(); }

  bool open() {
    if (++depth_ < begins_.size()) begins_[depth_] = position() - 1;
    return true;
  }

  bool close() {
    const std::size_t depth = depth_--;
    if (depth >= begins_.size()) return true;
    const command::Span span{begins_[depth], position() - begins_[depth]};
    if (depth == 4 && keys_[3] == "rows") statement_.all_rows = {span.begin + 1, span.size - 2};
    if (depth == 4 && keys_[3] == "cols") statement_.columns = span;
    if (depth == 3) {
      statement_.encoded = span;
      command::add_description(outcome_, std::exchange(statement_, {}));
    }
    return true;
  }

  void error_field(command::StatementError& error, std::string_view value) const {
    if (at(4, "message")) error.message = value;
    if (at(4, "extended_code")) error.code = value == "SQLITE_OK" ? SQLITE_ERROR : sql::code_named(value);
    if (!at(4, "code")) return;
    error.compiling = value == "SQL_PARSE_ERROR" || value == "SQL_INPUT_ERROR";
    error.took_effect = value == "RESPONSE_TOO_LARGE";
    error.code = error.took_effect ? sql::kResultTooLarge : sql::code_named(value);
    if (value == "ARGS_INVALID") error.code = SQLITE_RANGE;
  }

  const rapidjson::StringStream& stream_;
  command::Outcome& outcome_;
  command::StatementResult statement_;
  std::size_t depth_ = 0;
  std::array<std::string, 5> keys_;      // the last one at each depth
  std::array<std::size_t, 5> begins_{};  // of the open value at each depth
};

}  // namespace

command::Outcome read_legacy_reply(std::string_view body) {
  // RapidJSON refuses the number that stands for infinity. Only positions are taken from this copy.
  std::string text(body);
  for (const std::string_view infinite : {"\"value\":1e999", "\"value\":-1e999"})
    for (std::size_t at = text.find(infinite); at != std::string::npos; at = text.find(infinite, at))
      text[at + infinite.size() - 3] = '0';
  command::Outcome outcome;
  rapidjson::StringStream stream(text.c_str());
  Describer describer(stream, outcome);
  if (!body.starts_with(kHead) || !rapidjson::Reader().Parse<rapidjson::kParseNumbersAsStringsFlag>(stream, describer))
    return {.error = "the leader's response could not be read", .error_code = SQLITE_ERROR};
  if (!outcome.statements.empty()) {
    const command::Span last = outcome.statements.back().encoded;
    outcome.results = body.substr(kHead.size(), last.begin + last.size);
  }
  if (!outcome.error.empty())
    outcome.error_code = outcome.error == "FOREIGN KEY constraint failed" ? SQLITE_CONSTRAINT_FOREIGNKEY : SQLITE_ERROR;
  return outcome;
}

}  // namespace rq::hrana
