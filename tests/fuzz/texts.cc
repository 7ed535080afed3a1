// Files and pipes that people hand over: any bytes, in any encoding, packed or not.
#include <string>

#include "base/assert.h"
#include "base/go_text.h"
#include "fuzz/targets.h"
#include "shell/backfill_rules.h"
#include "shell/period.h"
#include "text/decoder.h"
#include "text/line_ends.h"
#include "text/unpack.h"

namespace rq::fuzz {
namespace {

constexpr std::string_view kEncodings[] = {"",        "utf-8", "utf-16le", "utf-16be",    "windows-1252", "shift_jis",
                                           "gb18030", "big5",  "euc-kr",   "iso-2022-jp", "ibm866"};

// What comes out, and the error behind it. Cut into pieces of `piece` bytes.
std::string read(std::string_view bytes, const std::string& encoding, std::size_t piece) {
  std::string text;
  const auto decoder = text::Decoder::create({.encoding = encoding, .sql = true});
  RQ_ASSERT(decoder.has_value());
  text::Unpacker unpacker;
  constexpr std::size_t kTextMax = 1u << 22;
  const text::Sink out = [&](std::string_view utf8) -> Result<> {
    text += utf8;
    return text.size() < kTextMax ? Result<>() : fail(Errc::TooLarge);
  };
  const text::Sink decode = [&](std::string_view unpacked) { return (*decoder)->add(unpacked, out); };
  Result<> result;
  for (; result && !bytes.empty(); bytes.remove_prefix(std::min(piece, bytes.size())))
    result = unpacker.add(bytes.substr(0, piece), decode);
  if (result) result = unpacker.end(decode);
  if (result) result = (*decoder)->end(out);
  if (!result && result.error().code == Errc::TooLarge) return {};
  return result ? text : text + "|" + result.error().text();
}

}  // namespace

void texts(std::string_view input) {
  if (input.size() < 2) return;
  const std::string encoding(kEncodings[static_cast<unsigned char>(input[0]) % std::size(kEncodings)]);
  const std::size_t piece = 1 + static_cast<unsigned char>(input[1]);
  input.remove_prefix(2);
  std::string text = read(input, encoding, input.size() + 1);
  RQ_ASSERT(text == read(input, encoding, piece));
  RQ_ASSERT(is_utf8(text));
  const std::size_t size = text.size();
  text::end_comments(text);
  RQ_ASSERT(text.size() == size);
  // The same text as the statement of .backfill, as a view and as a trigger.
  RQ_ASSERT(!shell::plan_backfill("t", text, {{"view", "v", text}, {"trigger", "t", text}}).key.empty());
}

void period(std::string_view input) {
  constexpr std::int64_t kNow = 1'772'452'800;
  const Result<shell::Period> parsed = shell::parse_period(input, kNow);
  if (!parsed || parsed->to > 2 * kNow) return;  // a later year may have five digits
  const auto text = [](std::int64_t time) { return shell::local_time_text(time, "%FT%T%z"); };
  const Result<shell::Period> again = shell::parse_period(text(parsed->from) + " to " + text(parsed->to), kNow);
  RQ_ASSERT(again && again->from == parsed->from && again->to == parsed->to);
}

}  // namespace rq::fuzz
