// Texts as programs of Windows, old Macs and spreadsheets write them, and what must be refused.
#include <gtest/gtest.h>
#include <zlib.h>

#include <random>

#include "base/go_text.h"
#include "text/decoder.h"
#include "text/line_ends.h"
#include "text/unpack.h"

namespace rq::text {
namespace {

using namespace std::string_literals;

// The pieces are as long as `cut` says, again and again.
template <class Reader>
std::string through(
    Reader& reader, std::string_view bytes,
    const std::function<std::size_t()>& cut = [] { return std::string::npos; }) {
  std::string result;
  const Sink out = [&](std::string_view piece) -> Result<> {
    result += piece;
    return {};
  };
  while (!bytes.empty()) {
    const std::string piece(bytes.substr(0, cut()));  // a copy: a byte read too much is seen by the sanitizer
    if (const auto added = reader.add(piece, out); !added) return result + "|" + added.error().text();
    bytes.remove_prefix(piece.size());
  }
  const auto ended = reader.end(out);
  return ended ? result : result + "|" + ended.error().text();
}

std::string decoded(std::string_view bytes, DecoderOptions options = {}) {
  auto decoder = Decoder::create(std::move(options));
  return decoder ? through(**decoder, bytes) : "|" + decoder.error().text();
}

std::string utf16(std::u16string_view text, bool big) {
  std::string bytes;
  for (const char16_t unit : text) {
    const char low = static_cast<char>(unit & 0xFF), high = static_cast<char>(unit >> 8);
    bytes += big ? high : low;
    bytes += big ? low : high;
  }
  return bytes;
}

std::string packed(std::string_view text) {
  z_stream stream{};
  EXPECT_EQ(deflateInit2(&stream, 6, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY), Z_OK);
  std::string out(deflateBound(&stream, text.size()) + 64, '\0');
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(text.data()));
  stream.avail_in = static_cast<uInt>(text.size());
  stream.next_out = reinterpret_cast<Bytef*>(out.data());
  stream.avail_out = static_cast<uInt>(out.size());
  EXPECT_EQ(deflate(&stream, Z_FINISH), Z_STREAM_END);
  out.resize(stream.total_out);
  deflateEnd(&stream);
  return out;
}

constexpr std::u16string_view kGerman16 = u"INSERT INTO t VALUES('Größe 🙂');\r\n";
constexpr std::string_view kGerman = "INSERT INTO t VALUES('Größe 🙂');\r\n";

TEST(Decoder, TakesMarksAndUtf16) {
  EXPECT_EQ(decoded(kGerman), kGerman);
  EXPECT_EQ(decoded("\xEF\xBB\xBF" + std::string(kGerman)), kGerman);
  for (const bool big : {false, true}) {
    EXPECT_EQ(decoded((big ? "\xFE\xFF" : "\xFF\xFE") + utf16(kGerman16, big)), kGerman);
    EXPECT_EQ(decoded(utf16(kGerman16, big)), kGerman) << "without a mark";
    EXPECT_EQ(decoded(utf16(u"имя;год\r\nОльга;1999\r\n", big)), "имя;год\r\nОльга;1999\r\n");
    EXPECT_EQ(decoded(utf16(u"\r\na,b\r\n", big)), "\r\na,b\r\n");
    EXPECT_EQ(decoded(utf16(u"名前,年齢\r\n", big), {.encoding = big ? "UTF-16BE" : "utf-16le"}), "名前,年齢\r\n");
  }
  EXPECT_EQ(decoded(""), "");
  EXPECT_EQ(decoded("\xEF\xBB\xBF"), "");
  EXPECT_EQ(decoded("\n"), "\n");
  EXPECT_EQ(decoded("1"), "1");
}

TEST(Decoder, ConvertsWhatIsNamed) {
  EXPECT_EQ(decoded("Gr\xF6\xDF"
                    "e \x80",
                    {.encoding = "Windows-1252"}),
            "Größe €");
  EXPECT_EQ(decoded("\x95\x5C\x8E\xA6", {.encoding = "cp932"}), "表示");  // its second byte is a backslash
  EXPECT_EQ(decoded("\xD6\xD0\xCE\xC4", {.encoding = "gbk"}), "中文");
  EXPECT_EQ(decoded("Gr\x9A\xA7"
                    "e",
                    {.encoding = "macintosh"}),
            "Größe");
  EXPECT_EQ(decoded("\xEF\xBB\xBF"
                    "ö",
                    {.encoding = "windows-1252"}),
            "ö")
      << "the mark counts";
  EXPECT_TRUE(decoded("a", {.encoding = "klingon"}).starts_with("|unknown encoding 'klingon'. Use utf-8, "));
}

TEST(Decoder, RefusesWhatIsNoTextWithItsPlace) {
  EXPECT_EQ(decoded("a\r\nb\rö\xE4;"),
            "a\r\nb\rö|line 3, column 2: E4 (hexadecimal) is not valid UTF-8. Specify the encoding, for example "
            "--encoding windows-1252");
  EXPECT_EQ(decoded("a\xC3", {.option = "?encoding="}),
            "a|line 1, column 2: C3 (hexadecimal) is not valid UTF-8. Specify the encoding, for example "
            "?encoding=windows-1252");
  EXPECT_EQ(decoded("\x81\x20", {.encoding = "shift_jis"}),
            "|line 1, column 1: 81 (hexadecimal) is not valid Shift_JIS");
  EXPECT_EQ(decoded("\xED\xA0\x80"),
            "|line 1, column 1: ED (hexadecimal) is not valid UTF-8. Specify the encoding, for example --encoding "
            "windows-1252");
  EXPECT_EQ(decoded("\xFF\xFE\x3D\xD8\x61"s), "|line 1, column 1: 3D D8 61 (hexadecimal) is not valid UTF-16LE");
  EXPECT_EQ(decoded("ab\0c"s),
            "ab|line 1, column 3: unexpected NUL character. If the text is UTF-16, use --encoding utf-16le; "
            "if the NUL is intended, use --encoding utf-8");
  EXPECT_EQ(decoded("ab\0c"s, {.encoding = "utf-8"}), "ab\0c"s);
  EXPECT_EQ(decoded("ab\0c"s, {.encoding = "utf-8", .sql = true}),
            "ab|line 1, column 3: unexpected NUL character");
  EXPECT_EQ(decoded("PK\3\4\x14"), "|this is a ZIP archive or a workbook (.xlsx, .ods). Save the sheet as CSV first");
}

TEST(Decoder, TakesAWholeFileAtOnce) {
  EXPECT_EQ(decode("\xFF\xFE" + utf16(kGerman16, false)).value(), kGerman);
  EXPECT_EQ(decode("").value(), "");
  EXPECT_EQ(decode("{\n\xF6").error().text(),
            "line 2, column 1: F6 (hexadecimal) is not valid UTF-8. Save the file as UTF-8");
  EXPECT_EQ(decode("ab\0c"s).error().text(),
            "line 1, column 3: unexpected NUL character. Save the file as UTF-8");
}

TEST(Decoder, GivesTheErrorOfItsSink) {
  auto decoder = Decoder::create({});
  const auto added = (*decoder)->add("a line\n",
                                     [](std::string_view) -> Result<> { return fail(Errc::TooLarge, "full"); });
  EXPECT_EQ(added.error().code, Errc::TooLarge);
}

// However the input is cut the result is the same, its error too; and it is UTF-8. Half of the texts are damaged.
TEST(Decoder, DoesNotDependOnCuts) {
  const std::string texts[] = {std::string(kGerman),
                               "\xEF\xBB\xBF" + std::string(kGerman),
                               "\xFF\xFE" + utf16(kGerman16, false),
                               utf16(kGerman16, true),
                               "Gr\xF6\xDF"
                               "e\r\x80",
                               "\x95\x5C\x8E\xA6\n\x82\xA0",
                               std::string(400, '\n') + "ö",
                               "\xD6\xD0\x81\x30\x81\x30"};
  const std::string encodings[] = {"", "windows-1252", "shift_jis", "gb18030", "euc-kr", "iso-2022-jp", "utf-16be"};
  std::mt19937_64 random(14);
  for (int round = 0; round < 20000; ++round) {
    std::string bytes = texts[random() % std::size(texts)];
    if (random() % 2 == 0) bytes[random() % bytes.size()] = static_cast<char>(random());
    const DecoderOptions options{.encoding = encodings[random() % std::size(encodings)], .sql = random() % 2 == 0};
    const std::string whole = decoded(bytes, options);
    const auto decoder = Decoder::create(options);
    ASSERT_EQ(through(**decoder, bytes, [&] { return random() % 7; }), whole) << "round " << round;
    ASSERT_TRUE(is_utf8(whole));
  }
}

TEST(Unpacker, UnpacksGzipAndPassesTheRestOn) {
  std::string big;
  std::mt19937_64 random(5);
  while (big.size() < 300'000) big += std::to_string(random() % 1000) + std::string(random() % 900, ' ');
  const std::string gzip = packed(big);
  const std::pair<std::string, std::string> cases[] = {{gzip, big},
                                                       {gzip + packed("second"), big + "second"},
                                                       {gzip + std::string(700, '\0'), big},
                                                       {"", ""},
                                                       {"\x1f", "\x1f"},
                                                       {"\x1f\x8b", "\x1f\x8b"},
                                                       {"plain", "plain"},
                                                       {packed(""), ""}};
  for (const auto& [bytes, wanted] : cases) {
    Unpacker at_once, in_pieces;
    EXPECT_EQ(through(at_once, bytes), wanted);
    EXPECT_EQ(through(in_pieces, bytes, [&] { return random() % 5; }), wanted);
  }
  Unpacker cut, damaged, followed;
  EXPECT_TRUE(
      through(cut, gzip.substr(0, gzip.size() - 1)).ends_with("|the gzip data is truncated"));
  std::string wrong = gzip;
  wrong[wrong.size() / 2] = static_cast<char>(wrong[wrong.size() / 2] ^ 1);
  EXPECT_TRUE(through(damaged, wrong).ends_with("|the gzip data is corrupt"));
  EXPECT_TRUE(through(followed, gzip + "\0x"s).ends_with("|the gzip data is corrupt: it has trailing bytes"));
}

std::string ended(std::string sql) {
  end_comments(sql);
  return sql;
}

TEST(LineEnds, CommentsOfOldMacTextsEnd) {
  EXPECT_EQ(ended("-- it's\rSELECT '--\r\n', \"/*\r\" /*\r'*/ -- b\r;"),
            "-- it's\nSELECT '--\r\n', \"/*\r\" /*\r'*/ -- b\n;");
  EXPECT_EQ(ended("-- a\rb\nSELECT 1"), "-- a\rb\nSELECT 1") << "lines end with LF";
  EXPECT_EQ(ended("SELECT 1 -- a\r\n;"), "SELECT 1 -- a\r\n;");
  EXPECT_EQ(ended("SELECT 'a\rb' -- c"), "SELECT 'a\rb' -- c");
}

}  // namespace
}  // namespace rq::text
