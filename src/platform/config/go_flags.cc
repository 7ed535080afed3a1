#include "config/go_flags.h"

#include <algorithm>
#include <charconv>
#include <numeric>

#include "base/assert.h"
#include "base/duration.h"
#include "base/go_text.h"
#include "base/letters.h"

namespace rq::config {
namespace {

constexpr const char* kParseError = "parse error";
constexpr const char* kRangeError = "value out of range";

bool parse_bool(const std::string& text, bool& out) {
  static constexpr std::string_view kTrue[] = {"1", "t", "T", "true", "TRUE", "True"},
                                    kFalse[] = {"0", "f", "F", "false", "FALSE", "False"};
  if (std::ranges::find(kTrue, text) != std::end(kTrue))
    out = true;
  else if (std::ranges::find(kFalse, text) != std::end(kFalse))
    out = false;
  else
    return false;
  return true;
}

bool is_word(char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }

// Takes 0x, 0o, 0b or a leading 0 away, and _ between digits or behind the prefix. 0: wrongly written.
int take_base(std::string_view& digits, std::string& plain) {
  int base = 10;
  bool digit_before = false;  // a prefix counts as a digit before a _
  if (digits.size() > 1 && digits[0] == '0') {
    const char kind = static_cast<char>(digits[1] | 0x20);
    base = kind == 'x' ? 16 : kind == 'b' ? 2 : 8;
    digits.remove_prefix(kind == 'x' || kind == 'b' || kind == 'o' ? 2 : 1);
    digit_before = true;
  }
  for (const char c : digits) {
    if (c == '_' ? !digit_before : !is_word(c)) return 0;
    digit_before = c != '_';
    if (digit_before) plain += c;
  }
  return plain.empty() || !digit_before ? 0 : base;
}

// strconv.ParseInt and ParseUint with base 0: only the signed one takes a sign.
template <class T>
std::string parse_integer(std::string_view text, T& out) {
  std::string plain;
  if constexpr (std::is_signed_v<T>) {
    if (!text.empty() && (text[0] == '-' || text[0] == '+')) {
      if (text[0] == '-') plain = "-";
      text.remove_prefix(1);
    }
  }
  std::string digits;
  const int base = take_base(text, digits);
  if (base == 0) return kParseError;
  plain += digits;
  T value = 0;
  const auto [end, error] = std::from_chars(plain.data(), plain.data() + plain.size(), value, base);
  if (end != plain.data() + plain.size()) return kParseError;
  if (error == std::errc::result_out_of_range) return kRangeError;
  if (error != std::errc()) return kParseError;
  out = value;
  return {};
}

std::string parse_size(std::string_view text, std::uint64_t& out) {
  constexpr std::string_view kPrefixes = "kmgt";
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, std::chars_format::fixed);
  if (error != std::errc() || !(number >= 0)) return kParseError;
  std::string unit = lower_case(text.substr(static_cast<std::size_t>(end - text.data())));
  unit.erase(0, unit.find_first_not_of(' '));
  if (!unit.empty() && unit != "b") {
    const std::size_t power = kPrefixes.find(unit[0]);
    const std::string rest = unit.substr(1);
    if (power == std::string_view::npos || !(rest.empty() || rest == "i" || rest == "ib" || rest == "b"))
      return kParseError;
    for (std::size_t i = 0; i <= power; ++i) number *= rest == "b" ? 1000 : 1024;
  }
  if (number >= 0x1p60) return kRangeError;
  out = static_cast<std::uint64_t>(number);
  return {};
}

// The number of characters to insert, delete or replace, and of neighbors to swap.
std::size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> older(b.size() + 1), old(b.size() + 1), row(b.size() + 1);
  std::iota(row.begin(), row.end(), std::size_t{0});
  for (std::size_t i = 1; i <= a.size(); ++i) {
    older.swap(old);
    old.swap(row);
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      row[j] = std::min({old[j] + 1, row[j - 1] + 1, old[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) row[j] = std::min(row[j], older[j - 2] + 1);
    }
  }
  return row.back();
}

std::string_view placeholder(const FlagSet::Flag& flag) {
  switch (flag.type) {
    case FlagSet::Type::Text:
      return flag.is_list ? " list" : flag.is_path == FlagSet::always ? " path" : " string";
    case FlagSet::Type::Boolean:
      return "";
    case FlagSet::Type::Integer:
      return " int";
    case FlagSet::Type::Unsigned:
      return " uint";
    case FlagSet::Type::Size:
      return " size";
    case FlagSet::Type::Time:
      return " duration";
  }
  return "";
}

}  // namespace

std::string go_quoted(std::string_view text) {
  static constexpr char kHex[] = "0123456789abcdef";
  std::string out = "\"";
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\')
      (out += '\\') += c;
    else if (c == '\n')
      out += "\\n";
    else if (c == '\t')
      out += "\\t";
    else if (c == '\r')
      out += "\\r";
    else if (byte < 0x20 || byte == 0x7f)
      ((out += "\\x") += kHex[byte >> 4]) += kHex[byte & 15];
    else
      out += c;
  }
  return out + '"';
}

std::string_view FlagSet::Flag::expected() const {
  switch (type) {
    case Type::Text:
      return is_list ? "a string or an array of strings" : "a string";
    case Type::Boolean:
      return "true or false";
    case Type::Integer:
      return "an integer";
    case Type::Unsigned:
      return "a non-negative integer";
    case Type::Size:
      return R"(a number of bytes or a size such as "512MiB")";
    case Type::Time:
      return R"(a duration with a unit, such as "500ms", "30s", "1h30m" or "1d")";
  }
  return "";
}

void FlagSet::topic(std::string_view heading) { topic_ = heading; }

void FlagSet::add(std::string_view name, Flag flag) {
  if (std::ranges::find(topics_, topic_) == topics_.end()) topics_.push_back(topic_);
  flag.topic = topic_;
  const bool is_new = flags_.emplace(name, std::move(flag)).second;
  RQ_ASSERT(is_new);
}

void FlagSet::text(std::string_view name, std::string& out, std::string_view help) {
  add(name, {.type = Type::Text,
             .help = std::string(help),
             .shown_default = out.empty() ? "" : go_quoted(out),
             .set =
                 [&out](const std::string& value) {
                   out = value;
                   return std::string();
                 },
             .is_default = [&out, standard = out] { return out == standard; }});
}

void FlagSet::path(std::string_view name, std::string& out, std::string_view help, IsPath is_path) {
  text(name, out, help);
  flags_.find(name)->second.is_path = is_path;
}

void FlagSet::list(std::string_view name, std::string& out, std::string_view help, IsPath is_path) {
  path(name, out, help, is_path);
  flags_.find(name)->second.is_list = true;
}

void FlagSet::boolean(std::string_view name, bool& out, std::string_view help) {
  add(name, {.type = Type::Boolean,
             .help = std::string(help),
             .shown_default = out ? "true" : "",
             .set = [&out](const std::string& value) { return std::string(parse_bool(value, out) ? "" : kParseError); },
             .is_default = [&out, standard = out] { return out == standard; }});
}

void FlagSet::integer(std::string_view name, std::int64_t& out, std::string_view help) {
  add(name, {.type = Type::Integer,
             .help = std::string(help),
             .shown_default = out == 0 ? "" : std::to_string(out),
             .set = [&out](const std::string& value) { return parse_integer(value, out); },
             .is_default = [&out, standard = out] { return out == standard; }});
}

void FlagSet::unsigned_integer(std::string_view name, std::uint64_t& out, std::string_view help) {
  add(name, {.type = Type::Unsigned,
             .help = std::string(help),
             .shown_default = out == 0 ? "" : std::to_string(out),
             .set = [&out](const std::string& value) { return parse_integer(value, out); },
             .is_default = [&out, standard = out] { return out == standard; }});
}

void FlagSet::size(std::string_view name, std::uint64_t& out, std::string_view help) {
  add(name, {.type = Type::Size,
             .help = std::string(help),
             .shown_default = out == 0 ? "" : std::to_string(out),
             .set = [&out](const std::string& value) { return parse_size(value, out); },
             .is_default = [&out, standard = out] { return out == standard; }});
}

void FlagSet::duration(std::string_view name, Duration& out, std::string_view help) {
  add(name, {.type = Type::Time,
             .help = std::string(help),
             .shown_default = out.count() == 0 ? "" : go_duration_text(out),
             .set =
                 [&out](const std::string& value) {
                   const auto parsed = parse_duration_with_days(value);
                   if (parsed) out = *parsed;
                   return std::string(parsed ? "" : kParseError);
                 },
             .is_default = [&out, standard = out] { return out == standard; }});
}

std::optional<Exit> FlagSet::parse(const std::vector<std::string>& arguments) {
  std::size_t at = 0;
  while (at < arguments.size()) {
    const std::string& argument = arguments[at];
    if (argument.size() < 2 || argument[0] != '-') break;
    if (argument == "--") {
      ++at;
      break;
    }
    if (auto exit = parse_one(arguments, at)) return exit;
  }
  rest_.assign(arguments.begin() + static_cast<std::ptrdiff_t>(at), arguments.end());
  return std::nullopt;
}

std::optional<Exit> FlagSet::parse_one(const std::vector<std::string>& arguments, std::size_t& at) {
  const std::string& argument = arguments[at++];
  std::string name = argument.substr(argument[1] == '-' ? 2 : 1);
  if (name[0] == '-' || name[0] == '=') return wrong("bad flag syntax: " + argument);
  std::optional<std::string> value;
  if (const std::size_t equals = name.find('='); equals != std::string::npos) {
    value = name.substr(equals + 1);
    name.resize(equals);
  }
  if (name == "D" && flags_.contains("database")) name = "database";  // as the shell spells it
  const auto found = flags_.find(name);
  if (found == flags_.end()) {
    if (name == "h" || name == "help") return Exit{0, usage()};
    const std::string meant = nearest(name);
    return wrong("flag provided but not defined: -" + name + (meant.empty() ? "" : "\ndid you mean -" + meant + "?"));
  }
  const Flag& flag = found->second;
  const bool is_boolean = flag.type == Type::Boolean;
  if (!value && !is_boolean) {
    if (at >= arguments.size()) return wrong("flag needs an argument: -" + name);
    value = arguments[at++];
  }
  const std::string text = value.value_or("true"), error = set(name, text);
  if (error.empty()) return std::nullopt;
  const std::string what = is_boolean ? "invalid boolean value " + go_quoted(text) + " for -"
                                      : "invalid value " + go_quoted(text) + " for flag -";
  return wrong(what + name + ": " + error + "\nexpected " + std::string(flag.expected()));
}

std::string FlagSet::set(const std::string& name, const std::string& value) {
  if (given(name))
    repeated_ = name;
  else
    given_.push_back(name);
  flags_.at(name).value = value;
  return flags_.at(name).set(value);
}

std::string FlagSet::nearest(std::string_view name) const {
  std::vector<std::string_view> names;
  for (const auto& [known, flag] : flags_) names.emplace_back(known);
  return nearest_name(name, names);
}

std::string nearest_name(std::string_view name, const std::vector<std::string_view>& names) {
  std::string typed = lower_case(name);
  std::ranges::replace(typed, '_', '-');
  std::string similar, longer;
  std::size_t least = (typed.size() + 1) / 4 + 1;  // about one mistake in four characters
  for (const std::string_view known : names) {
    if (const std::size_t distance = edit_distance(typed, known); distance < least) {
      least = distance;
      similar = known;
    }
    const bool contains = typed.size() >= 3 && known.find(typed) != std::string::npos;
    if (contains && (longer.empty() || known.size() < longer.size())) longer = known;
  }
  return similar.empty() ? longer : similar;
}

Exit FlagSet::wrong(const std::string& text) const { return {2, text + "\nrun \"" + command_ + " -h\" for help\n"}; }

bool FlagSet::given(std::string_view name) const { return std::ranges::find(given_, name) != given_.end(); }

std::vector<std::string> FlagSet::changed() const {
  std::vector<std::string> names;
  for (const std::string& name : given_)
    if (!flags_.find(name)->second.is_default()) names.push_back(name);
  return names;
}

std::string FlagSet::usage() const {
  std::string out = head_;
  for (const std::string& heading : topics_) {
    if (!heading.empty()) out += "\n" + heading + ":\n";
    for (const auto& [name, flag] : flags_) {
      if (flag.topic != heading) continue;
      out += "  -" + name + std::string(placeholder(flag)) + "\n    \t" + flag.help;
      if (!flag.shown_default.empty()) out += " (default " + flag.shown_default + ")";
      out += "\n";
    }
  }
  return out;
}

}  // namespace rq::config
