#include "text/decoder.h"

struct Encoding;  // the header of encoding_rs leaves these to whoever includes it from C++
struct Decoder;
struct Encoder;
#include <encoding_rs.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/letters.h"

namespace rq::text {
namespace {

constexpr std::size_t kHeadBytes = 256;
constexpr std::size_t kSequenceBytes = 8;  // no encoding has longer characters, with what must follow them
constexpr std::string_view kSaveAgain = ". Save the file as UTF-8";

struct Known {
  std::string_view name, is;
};

// Names of code pages and of old programs that the standard doesn't list, though it has their encodings.
constexpr Known kOtherNames[] = {
    {"cp932", "shift_jis"},    {"cp936", "gbk"},          {"cp949", "euc-kr"},        {"cp950", "big5"},
    {"cp65001", "utf-8"},      {"macroman", "macintosh"}, {"mac-roman", "macintosh"}, {"latin-1", "windows-1252"},
    {"latin9", "iso-8859-15"}, {"latin-9", "iso-8859-15"}};

// Files that are given in place of a text. With what would be refused anyway, only less helpfully.
constexpr Known kNoTexts[] = {
    {"PK\3\4", "a ZIP archive or a workbook (.xlsx, .ods). Save the sheet as CSV first"},
    {"\xD0\xCF\x11\xE0\xA1\xB1\x1A\xE1", "a legacy Microsoft Office workbook or document. Save the sheet as CSV first"},
    {"SQLite format 3", "an SQLite database, not a text file"},
    {"PGDMP\1", "a binary PostgreSQL dump. Create a text dump with pg_dump --format=plain"},
    {"\x28\xB5\x2F\xFD", "compressed with zstd. Decompress it first"},
    {"\xFD"
     "7zXZ",
     "compressed with xz. Decompress it first"},
    {"7z\xBC\xAF\x27\x1C", "compressed with 7-Zip. Decompress it first"}};

const ::Encoding* find_encoding(std::string_view name) {
  const std::string lower = lower_case(name);
  const auto* other = std::find_if(std::begin(kOtherNames), std::end(kOtherNames),
                                   [&](const Known& known) { return known.name == lower; });
  const std::string_view label = other != std::end(kOtherNames) ? other->is : lower;
  return ::encoding_for_label_no_replacement(reinterpret_cast<const std::uint8_t*>(label.data()), label.size());
}

// The bytes of the mark that the text begins with, and what they stand for.
struct Mark {
  const ::Encoding* encoding = nullptr;
  std::size_t size = 0;
};
Mark mark_of(std::string_view head) {
  Mark mark{.size = head.size()};
  mark.encoding = head.empty() ? nullptr
                               : ::encoding_for_bom(reinterpret_cast<const std::uint8_t*>(head.data()), &mark.size);
  return mark;
}

// UTF-16 without a mark. Units up to U+08FF (Latin to Arabic, with blanks, digits and separators) have a byte from 0 to
// 8, and no text of single bytes has those: most units must be such, one at least with a zero.
const ::Encoding* unmarked_utf16(std::string_view head) {
  std::size_t little = 0, big = 0;
  bool zero = false;
  for (std::size_t i = 0; i + 1 < head.size(); i += 2) {
    const auto first = static_cast<unsigned char>(head[i]), second = static_cast<unsigned char>(head[i + 1]);
    if (second <= 8 && first > 8) ++little;
    if (first <= 8 && second > 8) ++big;
    zero = zero || first == 0 || second == 0;
  }
  const std::size_t units = head.size() / 2;
  if (!zero || units == 0) return nullptr;
  if (little * 2 > units && big == 0) return find_encoding("utf-16le");
  if (big * 2 > units && little == 0) return find_encoding("utf-16be");
  return nullptr;
}

std::string name_of(const ::Encoding* encoding) {
  std::string name(ENCODING_NAME_MAX_LENGTH, '\0');
  name.resize(::encoding_name(encoding, reinterpret_cast<std::uint8_t*>(name.data())));
  return name;
}

}  // namespace

struct Decoder::Converter {
  ~Converter() {
    if (state != nullptr) ::decoder_free(state);
  }
  void use(const ::Encoding* chosen) {
    name = name_of(chosen);
    state = ::encoding_new_decoder_without_bom_handling(chosen);
  }
  const ::Encoding* encoding = nullptr;  // that was named
  bool given = false;                    // it was named, or the text has a mark
  ::Decoder* state = nullptr;
  std::string name;    // of the one that is used
  std::string recent;  // the last bytes that it took: a bad character may have begun in an earlier piece
  std::array<char, 64 * 1024> out{};
};

Result<std::unique_ptr<Decoder>> Decoder::create(DecoderOptions options) {
  auto converter = std::make_unique<Converter>();
  if (!options.encoding.empty()) {
    converter->encoding = find_encoding(options.encoding);
    if (converter->encoding == nullptr)
      return fail(Errc::BadRequest, "unknown encoding '" + options.encoding +
                                        "'. Use utf-8, utf-16le, utf-16be, windows-1250 to windows-1258, iso-8859-1 to "
                                        "-16, macintosh, ibm866, koi8-r, gbk, "
                                        "gb18030, big5, shift_jis, euc-jp or euc-kr");
  }
  return std::unique_ptr<Decoder>(new Decoder(std::move(options), std::move(converter)));
}

Decoder::Decoder(DecoderOptions options, std::unique_ptr<Converter> converter)
    : options_(std::move(options)), converter_(std::move(converter)) {}
Decoder::~Decoder() = default;

Result<std::string> decode(std::string_view bytes) {
  RQ_TRY(const auto decoder, Decoder::create({.encoding = {}, .option = {}}));
  std::string text;
  const Sink add = [&text](std::string_view piece) -> Result<> {
    text += piece;
    return {};
  };
  RQ_CHECK(decoder->add(bytes, add));
  RQ_CHECK(decoder->end(add));
  return text;
}

std::string_view Decoder::encoding() const { return converter_->name; }

Result<> Decoder::add(std::string_view bytes, const Sink& out) {
  if (begun_) return convert(bytes, false, out);
  head_ += bytes;
  // What is looked at ends with the first line feed behind another byte, or is 256 bytes long: the same however the
  // input is cut, and a program that writes a line and waits for its answer gets one.
  const std::size_t feed = head_.find('\n', 1);
  const std::size_t looked_at = std::min(feed, kHeadBytes - 1) + 1;
  return head_.size() < looked_at ? Result<>() : begin(looked_at, false, out);
}

Result<> Decoder::end(const Sink& out) {
  if (begun_) return convert({}, true, out);
  return begin(std::min(head_.size(), kHeadBytes), true, out);
}

Result<> Decoder::begin(std::size_t looked_at, bool last, const Sink& out) {
  const std::string all = std::exchange(head_, {});
  const std::string_view head = std::string_view(all).substr(0, looked_at);
  begun_ = true;
  for (const Known& known : kNoTexts)
    if (head.starts_with(known.name)) return fail(Errc::BadRequest, "this is " + std::string(known.is));
  const Mark mark = mark_of(head);
  const ::Encoding* chosen = mark.encoding != nullptr ? mark.encoding : converter_->encoding;
  converter_->given = chosen != nullptr;
  if (chosen == nullptr) chosen = unmarked_utf16(head);
  converter_->use(chosen != nullptr ? chosen : find_encoding("utf-8"));
  return convert(std::string_view(all).substr(mark.encoding != nullptr ? mark.size : 0), last, out);
}

Result<> Decoder::convert(std::string_view bytes, bool last, const Sink& out) {
  Converter& to = *converter_;
  while (true) {
    std::size_t taken = bytes.size(), given = to.out.size();
    const std::uint32_t code = ::decoder_decode_to_utf8_without_replacement(
        to.state, reinterpret_cast<const std::uint8_t*>(bytes.data()), &taken,
        reinterpret_cast<std::uint8_t*>(to.out.data()), &given, last);
    if (given > 0) RQ_CHECK(give({to.out.data(), given}, out));
    to.recent.append(bytes.substr(taken - std::min(taken, kSequenceBytes), std::min(taken, kSequenceBytes)));
    to.recent.erase(0, to.recent.size() - std::min(to.recent.size(), kSequenceBytes));
    bytes.remove_prefix(taken);
    if (code == INPUT_EMPTY) return {};
    // The lowest byte: how long the bad sequence is; the next one: how many bytes behind it were taken.
    if (code != OUTPUT_FULL) return fail(refused(code & 0xFFU, (code >> 8U) & 0xFFU));
  }
}

Result<> Decoder::give(std::string_view text, const Sink& out) {
  const std::size_t nul = options_.sql || !converter_->given ? text.find('\0') : std::string_view::npos;
  position_.add(text.substr(0, nul));
  if (nul == std::string_view::npos) return out(text);
  if (nul > 0) RQ_CHECK(out(text.substr(0, nul)));
  std::string message = position_.text() + ": unexpected NUL character";
  if (!converter_->given && options_.option.empty())
    message += kSaveAgain;
  else if (!converter_->given)
    message += ". If the text is UTF-16, use " + options_.option + "utf-16le" +
               (options_.sql ? "" : "; if the NUL is intended, use " + options_.option + "utf-8");
  return fail(Errc::BadRequest, std::move(message));
}

Error Decoder::refused(std::size_t size, std::size_t behind) const {
  constexpr std::string_view kDigits = "0123456789ABCDEF";
  const std::string& recent = converter_->recent;
  const std::size_t end = recent.size() - std::min(behind, recent.size()), begin = end - std::min(size, end);
  std::string bytes;
  for (const char c : std::string_view(recent).substr(begin, end - begin)) {
    const auto byte = static_cast<unsigned char>(c);
    bytes.append(bytes.empty() ? "" : " ").append(1, kDigits[byte >> 4U]).append(1, kDigits[byte & 15U]);
  }
  std::string message = position_.text() + ": " + bytes + " (hexadecimal) is not valid " + converter_->name;
  if (!converter_->given)
    message += options_.option.empty() ? std::string(kSaveAgain)
                                       : ". Specify the encoding, for example " + options_.option + "windows-1252";
  return {Errc::BadRequest, std::move(message)};
}

}  // namespace rq::text
