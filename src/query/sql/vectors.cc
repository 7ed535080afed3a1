#include "sql/vectors.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cfloat>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <cstring>
#include <limits>
#include <memory>
#include <optional>

#include "base/strings.h"
#include "sql/functions.h"
#include "sql/vector_index.h"

namespace rq::sql {
namespace {

static_assert(std::endian::native == std::endian::little && std::numeric_limits<float>::is_iec559);
static_assert(FLT_EVAL_METHOD == 0, "float arithmetic must be rounded to float after each operation");

constexpr std::string_view kSpaces = " \t\n\v\f\r";
constexpr std::size_t kNumberBytesMax = 1024;

std::unexpected<Error> invalid(const std::string& why) { return fail(Errc::Sql, "vector: " + why); }

// Rounded to double and then to float, as in libSQL.
std::optional<float> parse_number(std::string_view text) {
  if (text.find_first_not_of("0123456789+-.eE") != std::string_view::npos || text.starts_with("+-"))
    return std::nullopt;
  text.remove_prefix(text.starts_with('+') ? 1 : 0);
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc::invalid_argument || end != text.data() + text.size()) return std::nullopt;
  if (error == std::errc::result_out_of_range) number = std::strtod(std::string(text).c_str(), nullptr);  // 0, infinity
  return static_cast<float>(number);
}

// A BLOB of odd length ends with a byte that names the type of its elements.
Result<std::string_view> elements_of(std::string_view blob) {
  constexpr unsigned kFloat32 = 1, kLastType = 6;
  if (blob.size() % sizeof(float) == 2) {
    return invalid("unexpected data part size: type=1, dims=" + std::to_string(blob.size() / sizeof(float)) + ", " +
                   std::to_string(blob.size()) + " != " + std::to_string(blob.size() - 2));
  }
  if (blob.size() % 2 == 1) {
    const unsigned type = static_cast<unsigned char>(blob.back());
    if (type < kFloat32 || type > kLastType) return invalid("unexpected binary type: " + std::to_string(type));
    if (type != kFloat32) return invalid("only float32 vectors are supported, not type " + std::to_string(type));
    blob.remove_suffix(1);
  }
  if (blob.size() % sizeof(float) != 0) {
    return invalid("float32 vector blob length must be divisible by 4 (excluding optional 'type'-byte): length=" +
                   std::to_string(blob.size()));
  }
  if (const std::size_t dimensions = blob.size() / sizeof(float); dimensions > kDimensionsMax)
    return invalid("max size exceeded: " + std::to_string(dimensions) + " > " + std::to_string(kDimensionsMax));
  return blob;
}

float element(std::string_view vector, std::size_t at_byte) {
  float value = 0;
  std::memcpy(&value, vector.data() + at_byte, sizeof value);
  return value;
}

// IEEE 754 defines the last bit of a square root, unlike that of other mathematical functions.
float cosine_distance(std::string_view a, std::string_view b) {
  float product = 0, a_squares = 0, b_squares = 0;
  for (std::size_t at = 0; at < a.size(); at += sizeof(float)) {
    const float x = element(a, at), y = element(b, at);
    product += x * y;
    a_squares += x * x;
    b_squares += y * y;
  }
  return static_cast<float>(1.0 - product / std::sqrt(static_cast<double>(a_squares * b_squares)));
}

float euclidean_distance(std::string_view a, std::string_view b) {
  float squares = 0;
  for (std::size_t at = 0; at < a.size(); at += sizeof(float)) {
    const float difference = element(a, at) - element(b, at);
    squares += difference * difference;
  }
  return std::sqrt(squares);
}

// A vector argument. Parsing text costs more than a distance, so SQLite keeps the result while the text is a constant.
class Argument {
 public:
  Argument(const FunctionCall& call, int index) : call_(call), index_(index) {}
  ~Argument() {
    if (parsed_)
      sqlite3_set_auxdata(call_.context, index_, parsed_.release(),
                          [](void* kept) { delete static_cast<std::string*>(kept); });
  }
  Argument(const Argument&) = delete;

  Result<std::string_view> elements() {
    if (const void* kept = sqlite3_get_auxdata(call_.context, index_)) return *static_cast<const std::string*>(kept);
    std::string parsed;
    Result<std::string_view> vector = vector_of(call_.arguments[static_cast<std::size_t>(index_)], parsed);
    if (!vector || vector->data() != parsed.data()) return vector;
    parsed_ = std::make_unique<std::string>(std::move(parsed));
    return *parsed_;
  }

 private:
  const FunctionCall& call_;
  const int index_;
  std::unique_ptr<std::string> parsed_;
};

std::string dimensions(std::string_view vector) { return std::to_string(vector.size() / sizeof(float)); }

template <float (*Measure)(std::string_view, std::string_view)>
Result<> distance(const FunctionCall& call) {
  Argument first(call, 0), second(call, 1);
  RQ_TRY(const std::string_view a, first.elements());
  RQ_TRY(const std::string_view b, second.elements());
  if (a.size() != b.size())
    return fail(Errc::Sql,
                "vector_distance: vectors must have the same length: " + dimensions(a) + " != " + dimensions(b));
  sqlite3_result_double(call.context, Measure(a, b));  // NaN, whose bits differ between processors, becomes NULL
  return {};
}

Result<> vector32(const FunctionCall& call) {
  std::string parsed;
  RQ_TRY(const std::string_view vector, vector_of(call.arguments[0], parsed));
  sqlite3_result_blob64(call.context, vector.data(), vector.size(), SQLITE_TRANSIENT);
  return {};
}

Result<> vector_extract(const FunctionCall& call) {
  std::string parsed, text = "[";
  RQ_TRY(const std::string_view vector, vector_of(call.arguments[0], parsed));
  for (std::size_t at = 0; at < vector.size(); at += sizeof(float)) {
    std::array<char, 32> number{};
    if (at > 0) text += ',';
    text += sqlite3_snprintf(number.size(), number.data(), "%g", static_cast<double>(element(vector, at)));
  }
  call.return_text(text + ']');
  return {};
}

// The key of a vector index (vector_index.h). Elsewhere it returns its first argument, as in libSQL.
Result<> libsql_vector_idx(const FunctionCall& call) {
  const std::size_t last = call.arguments.size() - 1;
  if (last == 0 || call.is_null(0) || !call.text(last).starts_with(kDimensionsOption)) {
    sqlite3_result_value(call.context, call.arguments[0]);
    return {};
  }
  std::string parsed;
  RQ_TRY(const std::string_view vector, vector_of(call.arguments[0], parsed));
  const std::string expected(call.text(last).substr(kDimensionsOption.size()));
  if (dimensions(vector) != expected)
    return fail(Errc::Sql, "vector index(insert): dimensions are different: " + dimensions(vector) + " != " + expected);
  sqlite3_result_int(call.context, 1);
  return {};
}

template <Result<> (*Body)(const FunctionCall&)>
void reporting(const FunctionCall& call) {
  if (const Result<> done = Body(call); !done) call.return_error(done.error().detail);
}

constexpr std::array kFunctions = {
    Function{"vector", 1, 1, reporting<vector32>},
    Function{"vector32", 1, 1, reporting<vector32>},
    Function{"vector_extract", 1, 1, reporting<vector_extract>},
    Function{"vector_distance_cos", 2, 2, reporting<distance<cosine_distance>>},
    Function{"vector_distance_l2", 2, 2, reporting<distance<euclidean_distance>>},
    Function{kVectorIndexFunction.data(), 1, SIZE_MAX, reporting<libsql_vector_idx>},
};

}  // namespace

std::span<const Function> vector_functions() { return kFunctions; }

Result<std::string> parse_vector(std::string_view text) {
  text = trimmed(text, kSpaces);
  if (!text.starts_with('[')) return invalid("must start with '['");
  text.remove_prefix(1);
  std::string blob;
  for (bool last = false; !last;) {
    const auto* end = std::ranges::find_if(text, [](char c) { return c == ',' || c == ']'; });
    if (end == text.end()) return invalid("must end with ']'");
    const std::string_view word = trimmed({text.begin(), end}, kSpaces);
    last = *end == ']';
    text = {end + 1, text.end()};
    if (last && word.empty() && blob.empty()) break;
    if (word.size() > kNumberBytesMax)
      return invalid("float string length exceeded " + std::to_string(kNumberBytesMax) + " characters");
    const std::optional<float> number = parse_number(word);
    if (!number) return invalid("invalid float at position " + dimensions(blob) + ": '" + std::string(word) + "'");
    if (blob.size() == kDimensionsMax * sizeof(float))
      return invalid("max size exceeded " + std::to_string(kDimensionsMax));
    const auto bytes = std::bit_cast<std::array<char, sizeof(float)>>(*number);
    blob.append(bytes.data(), bytes.size());
  }
  if (!text.empty()) return invalid("non-space symbols after closing ']' are forbidden");
  return blob;
}

Result<std::string_view> vector_of(sqlite3_value* value, std::string& parsed) {
  const int type = sqlite3_value_type(value);
  if (type != SQLITE_BLOB && type != SQLITE_TEXT) {
    const std::string name = type == SQLITE_NULL ? "NULL" : type == SQLITE_INTEGER ? "INTEGER" : "FLOAT";
    return invalid("unexpected value type: got " + name + ", expected TEXT or BLOB");
  }
  const void* begin = type == SQLITE_BLOB ? sqlite3_value_blob(value) : sqlite3_value_text(value);
  const std::string_view bytes = begin == nullptr
                                     ? ""
                                     : std::string_view(static_cast<const char*>(begin),
                                                        static_cast<std::size_t>(sqlite3_value_bytes(value)));
  if (type == SQLITE_BLOB) return elements_of(bytes);
  RQ_TRY(parsed, parse_vector(bytes));
  return parsed;
}

}  // namespace rq::sql
