// Regular expressions, soundex() and UUIDs, with the names and arguments that they have in libsql-server.
#include <re2/re2.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <cstring>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/hex.h"
#include "base/letters.h"
#include "base/memory_budget.h"
#include "base/result.h"
#include "base/strings.h"
#include "sql/connection.h"
#include "sql/functions.h"
#include "sql/pattern_cache.h"
#include "sql/pattern_compatibility.h"
#include "sql/vfs_copy.h"

namespace rq::sql {
namespace {

// --- regular expressions

// Nothing can interrupt a search. In the worst case it takes time with the product of the lengths of pattern and text,
// and each match of a replacement scans the rest of the text.
constexpr std::uint64_t kSearchWorkMax = std::uint64_t{1} << 32, kRescannedBytesMax = std::uint64_t{1} << 35;
constexpr std::size_t kShownBytes = 100;
constexpr std::string_view kTooComplex = "regular expression too complex for a string of this length";

// RE2's own wording differs between its versions.
std::string why_invalid(const std::string& pattern, RE2::ErrorCode code) {
  const std::string shown = pattern.size() <= kShownBytes ? " '" + pattern + "'" : "";
  if (code == RE2::ErrorPatternTooLarge) return "regular expression" + shown + " is too large";
  return "invalid regular expression" + shown + ": use RE2 syntax, which has no backreferences and no lookaround";
}

// RE2 limits each pattern to 8 MiB.
PatternCache& patterns() {
  static PatternCache cache(std::max<std::size_t>(2, process_budget().scaled(std::size_t{512} << 20, 16) >> 23));
  return cache;
}

// Calls `use` with the compiled pattern, which SQLite keeps for as long as the argument is a constant.
template <class Use>
void with_pattern(const FunctionCall& call, std::size_t argument, std::string_view subject, Use use) {
  if (call.is_null(argument)) return call.return_error("missing regexp pattern");
  using Pattern = std::shared_ptr<const RE2>;
  const auto* const kept = static_cast<const Pattern*>(sqlite3_get_auxdata(call.context, static_cast<int>(argument)));
  Pattern compiled = kept != nullptr ? nullptr : patterns().compile(call.text(argument));
  const RE2& pattern = kept != nullptr ? **kept : *compiled;
  if (const RE2::ErrorCode code = compiled ? portable_error_code(pattern) : RE2::NoError; code != RE2::NoError)
    return call.return_error(why_invalid(pattern.pattern(), code));
  if (static_cast<std::uint64_t>(pattern.ProgramSize()) * subject.size() > kSearchWorkMax)
    return call.return_error(kTooComplex);
  use(pattern);
  if (compiled) {
    sqlite3_set_auxdata(call.context, static_cast<int>(argument), new Pattern(std::move(compiled)),
                        [](void* old) { delete static_cast<Pattern*>(old); });
  }
}

using Groups = std::vector<re2::StringPiece>;  // the first one is the whole match

bool search(const RE2& pattern, std::string_view subject, std::size_t from, Groups& groups) {
  return pattern.Match(piece_of(subject), from, subject.size(), RE2::UNANCHORED, groups.data(),
                       static_cast<int>(groups.size()));
}

void matches(const FunctionCall& call, std::size_t subject_at, std::size_t pattern_at) {
  if (call.is_null(subject_at)) return sqlite3_result_int(call.context, 0);
  const std::string_view subject = call.text(subject_at);
  with_pattern(call, pattern_at, subject, [&](const RE2& pattern) {
    sqlite3_result_int(call.context, RE2::PartialMatch(piece_of(subject), pattern) ? 1 : 0);
  });
}

void regexp_capture(const FunctionCall& call) {
  if (call.is_null(0)) return;
  const bool numbered = call.arguments.size() > 2;
  if (numbered && sqlite3_value_type(call.arguments[2]) != SQLITE_INTEGER)
    return call.return_error("group number should be integer");
  const std::int64_t group = numbered ? sqlite3_value_int64(call.arguments[2]) : 0;
  const std::string_view subject = call.text(0);
  with_pattern(call, 1, subject, [&](const RE2& pattern) {
    if (group < 0 || group > pattern.NumberOfCapturingGroups()) return;
    Groups groups(static_cast<std::size_t>(group) + 1);
    if (search(pattern, subject, 0, groups) && groups.back().data() != nullptr)
      call.return_text({groups.back().data(), groups.back().size()});
  });
}

constexpr bool is_digit(char c) { return c >= '0' && c <= '9'; }
constexpr bool is_letter(char c) { return lower_letter(c) >= 'a' && lower_letter(c) <= 'z'; }
constexpr bool is_word(char c) { return is_digit(c) || is_letter(c) || c == '_'; }

struct ReplacementPart {
  std::string text;
  std::optional<std::size_t> group;  // follows the text
};

// Takes `1`, `name`, `{1}` or `{name}` from the beginning of `rest`.
std::optional<std::size_t> take_group(std::string_view& rest, const RE2& pattern) {
  const bool braced = rest.starts_with('{');
  rest.remove_prefix(braced ? 1 : 0);
  const bool numbered = !rest.empty() && is_digit(rest.front());
  const std::string name(rest.begin(), std::ranges::find_if_not(rest, numbered ? is_digit : is_word));
  rest.remove_prefix(name.size());
  if (braced && !rest.starts_with('}')) return std::nullopt;
  rest.remove_prefix(braced ? 1 : 0);
  int group = -1;
  if (numbered) std::from_chars(name.data(), name.data() + name.size(), group);
  if (pattern.NamedCapturingGroups().contains(name)) group = pattern.NamedCapturingGroups().at(name);
  if (group < 0 || group > pattern.NumberOfCapturingGroups()) return std::nullopt;
  return static_cast<std::size_t>(group);
}

Result<std::vector<ReplacementPart>> parse_replacement(std::string_view rest, const RE2& pattern) {
  std::vector<ReplacementPart> parts(1);
  while (!rest.empty()) {
    char c = rest.front();
    rest.remove_prefix(1);
    if (c == '$' && !rest.starts_with('$')) {
      parts.back().group = take_group(rest, pattern);
      if (!parts.back().group)
        return fail(Errc::Sql, "invalid replacement: $ must name a group of the pattern; write $$ for a dollar sign");
      parts.emplace_back();
      continue;
    }
    if (c == '$' || c == '\\') {
      if (rest.empty() || is_word(rest.front()))
        return fail(Errc::Sql, "invalid replacement: write $1 for a group and \\\\ for a backslash");
      c = rest.front();
      rest.remove_prefix(1);
    }
    parts.back().text += c;
  }
  return parts;
}

std::size_t next_character(std::string_view text, std::size_t at) {
  for (++at; at < text.size() && (static_cast<unsigned char>(text[at]) & 0xc0) == 0x80;) ++at;
  return at;
}

Result<std::string> replace_all(const RE2& pattern, std::string_view subject, std::string_view replacement) {
  RQ_TRY(const std::vector<ReplacementPart> parts, parse_replacement(replacement, pattern));
  std::size_t last_group = 0;
  for (const ReplacementPart& part : parts) last_group = std::max(last_group, part.group.value_or(0));
  Groups groups(last_group + 1);
  std::string out;
  std::size_t copied = 0;
  std::uint64_t rescanned = 0;
  for (std::size_t from = 0; from <= subject.size() && search(pattern, subject, from, groups);) {
    rescanned += subject.size() - from + parts.size();
    if (rescanned > kRescannedBytesMax) return fail(Errc::Sql, std::string(kTooComplex));
    const auto begin = static_cast<std::size_t>(groups[0].data() - subject.data());
    out += subject.substr(copied, begin - copied);
    for (const ReplacementPart& part : parts) {
      out += part.text;
      if (part.group) out.append(groups[*part.group].begin(), groups[*part.group].end());
      if (out.size() > static_cast<std::size_t>(kLengthMax)) return fail(Errc::Sql, sqlite3_errstr(SQLITE_TOOBIG));
    }
    copied = begin + groups[0].size();
    from = groups[0].empty() ? next_character(subject, copied) : copied;
  }
  return out += subject.substr(copied);
}

void regexp_replace(const FunctionCall& call) {
  if (call.is_null(0)) return;
  const std::string_view subject = call.text(0);
  with_pattern(call, 1, subject, [&](const RE2& pattern) {
    if (call.is_null(2)) return sqlite3_result_value(call.context, call.arguments[0]);
    const Result<std::string> replaced = replace_all(pattern, subject, call.text(2));
    replaced ? call.return_text(*replaced) : call.return_error(replaced.error().detail);
  });
}

// --- soundex

// The results of SQLite's own function. SQLITE_SOUNDEX would change the engine's fingerprint, and could not be disabled
// for old entries. Like SQLite it ignores the top bit of each byte after the first letter.
void soundex(const FunctionCall& call) {
  const auto digit_of = [](char byte) {
    constexpr std::string_view kDigits = "01230120022455012623010202";  // a to z
    const char c = lower_letter(static_cast<char>(byte & 0x7f));
    return is_letter(c) ? kDigits[static_cast<std::size_t>(c - 'a')] : '0';
  };
  const std::string_view text = call.text(0).substr(0, call.text(0).find('\0'));
  const auto* letter = std::ranges::find_if(text, is_letter);
  if (letter == text.end()) return call.return_text("?000");
  std::string code(1, static_cast<char>(lower_letter(*letter) - 'a' + 'A'));
  for (++letter; letter != text.end() && code.size() < 4; ++letter) {
    const char digit = digit_of(*letter);
    if (digit != '0' && digit != digit_of(*(letter - 1))) code += digit;
  }
  code.resize(4, '0');
  call.return_text(code);
}

// --- UUIDs (RFC 9562)

using Uuid = std::array<unsigned char, 16>;
constexpr std::size_t kTimeBytes = 6, kVersionAt = 6, kVariantAt = 8;

void return_uuid(const FunctionCall& call, const Uuid& uuid) {
  std::string text = hex_of({reinterpret_cast<const char*>(uuid.data()), uuid.size()});
  for (const std::size_t at : {8U, 13U, 18U, 23U}) text.insert(at, 1, '-');
  call.return_text(text);
}

Uuid random_uuid(const FunctionCall& call, int version) {
  Uuid uuid{};
  call.random(uuid.data(), uuid.size());
  uuid[kVersionAt] = static_cast<unsigned char>((uuid[kVersionAt] & 0x0f) | version << 4);
  uuid[kVariantAt] = static_cast<unsigned char>((uuid[kVariantAt] & 0x3f) | 0x80);
  return uuid;
}

// The time that SQLite's 'now' has: on the writer, that of the entry.
std::int64_t unix_ms(sqlite3* db) {
  sqlite3_vfs* vfs = nullptr;
  sqlite3_file_control(db, "main", SQLITE_FCNTL_VFS_POINTER, static_cast<void*>(&vfs));
  sqlite3_int64 julian_ms = kJulianEpochMs;
  vfs->xCurrentTimeInt64(vfs, &julian_ms);
  return julian_ms - kJulianEpochMs;
}

void uuid4(const FunctionCall& call) { return_uuid(call, random_uuid(call, 4)); }

void uuid7(const FunctionCall& call) {
  Uuid uuid = random_uuid(call, 7);
  const std::int64_t now = unix_ms(sqlite3_context_db_handle(call.context));
  for (std::size_t i = 0; i < kTimeBytes; ++i) uuid[i] = static_cast<unsigned char>(now >> 8 * (kTimeBytes - 1 - i));
  return_uuid(call, uuid);
}

// 16 bytes, or 32 hexadecimal digits with optional braces and an optional hyphen before each pair.
std::optional<Uuid> uuid_argument(const FunctionCall& call) {
  Uuid uuid{};
  sqlite3_value* const value = call.arguments[0];
  if (sqlite3_value_type(value) == SQLITE_BLOB && sqlite3_value_bytes(value) == sizeof uuid) {
    std::memcpy(uuid.data(), sqlite3_value_blob(value), sizeof uuid);
    return uuid;
  }
  if (sqlite3_value_type(value) != SQLITE_TEXT) return std::nullopt;
  std::string_view rest = call.text(0);
  rest.remove_prefix(rest.starts_with('{') ? 1 : 0);
  for (unsigned char& byte : uuid) {
    rest.remove_prefix(rest.starts_with('-') ? 1 : 0);
    if (rest.size() < 2 || std::from_chars(rest.data(), rest.data() + 2, byte, 16).ptr != rest.data() + 2)
      return std::nullopt;
    rest.remove_prefix(2);
  }
  return rest.empty() || rest == "}" ? std::optional(uuid) : std::nullopt;
}

void uuid_str(const FunctionCall& call) {
  if (const std::optional<Uuid> uuid = uuid_argument(call)) return_uuid(call, *uuid);
}

void uuid_blob(const FunctionCall& call) {
  if (const std::optional<Uuid> uuid = uuid_argument(call))
    sqlite3_result_blob(call.context, uuid->data(), sizeof *uuid, SQLITE_TRANSIENT);
}

void uuid7_timestamp_ms(const FunctionCall& call) {
  const std::optional<Uuid> uuid = uuid_argument(call);
  if (!uuid || (*uuid)[kVersionAt] >> 4 != 7) return;
  const std::uint64_t time = big_endian({reinterpret_cast<const char*>(uuid->data()), kTimeBytes});
  sqlite3_result_int64(call.context, static_cast<std::int64_t>(time));
}

constexpr std::array kFunctions = {
    Function{"regexp", 2, 2, [](const FunctionCall& call) { matches(call, 1, 0); }},
    Function{"regexp_like", 2, 2, [](const FunctionCall& call) { matches(call, 0, 1); }},
    Function{"regexp_substr", 2, 2, regexp_capture},
    Function{"regexp_capture", 2, 3, regexp_capture},
    Function{"regexp_replace", 3, 3, regexp_replace},
    Function{"soundex", 1, 1, soundex},
    Function{"uuid", 0, 0, uuid4, false},
    Function{"uuid4", 0, 0, uuid4, false},
    Function{"gen_random_uuid", 0, 0, uuid4, false},
    Function{"uuid7", 0, 0, uuid7, false},
    Function{"uuid7_timestamp_ms", 1, 1, uuid7_timestamp_ms},
    Function{"uuid_str", 1, 1, uuid_str},
    Function{"uuid_blob", 1, 1, uuid_blob},
};

}  // namespace

std::span<const Function> text_functions() { return kFunctions; }

}  // namespace rq::sql
