// Decoder: every text that comes in, as UTF-8. Pure, in pieces, in bounded memory; the result doesn't depend on how the
// input is cut.
//
// What a text is in:
//   1. what its byte-order mark says (UTF-8, UTF-16 LE, UTF-16 BE), also against a name that was given: no text begins
//   with those
//      bytes by chance, and one name then fits a folder of files of which some have marks. The mark is no part of the
//      result;
//   2. else the encoding that was named;
//   3. else UTF-16 without a mark, when most of the first line can be nothing else;
//   4. else UTF-8.
// What is no text in that encoding is refused with line and column. Nothing is replaced, dropped or guessed, line ends
// and white space stay as they are (line_ends.h is for those who read lines).
//
// Legacy encodings are the crate encoding_rs's: all that the WHATWG's Encoding Standard lists, by its names (latin1 is
// windows-1252, which has all that latin1 has; the code pages of MS-DOS are not among them). iconv(3) of glibc was no
// choice: it loads each encoding as a module at run time, which containers and static programs lack.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"
#include "text/position.h"
#include "text/unpack.h"

namespace rq::text {

struct DecoderOptions {
  std::string encoding;                // its name, in any case: "windows-1252", "gbk", "utf-16le"; empty: see above
  std::string option = "--encoding ";  // what people write before a name to set it, for messages; empty: they can't
  // SQL text: SQLite stops at a NUL character, so that the rest would be lost. Other texts may have some when their
  // encoding was named.
  bool sql = false;
};

class Decoder {
 public:
  // Errc::BadRequest: an unknown encoding.
  static Result<std::unique_ptr<Decoder>> create(DecoderOptions options);
  ~Decoder();

  // Calls `out` with UTF-8 that ends between two characters. The first line may be kept until it is complete, or 256
  // bytes long. Errc::BadRequest "line 3, column 17: ..."; or the error of `out`. After an error it is over.
  Result<> add(std::string_view bytes, const Sink& out);
  Result<> end(const Sink& out);

  // The standard's name of the encoding that was found, such as "UTF-8"; empty: not known yet.
  std::string_view encoding() const;

 private:
  struct Converter;
  Decoder(DecoderOptions options, std::unique_ptr<Converter> converter);
  Result<> begin(std::size_t looked_at, bool last, const Sink& out);
  Result<> convert(std::string_view bytes, bool last, const Sink& out);
  Result<> give(std::string_view text, const Sink& out);
  Error refused(std::size_t size, std::size_t behind) const;

  const DecoderOptions options_;
  const std::unique_ptr<Converter> converter_;
  bool begun_ = false;
  std::string head_;   // until it begins
  Position position_;  // behind what was given
};

// A whole configuration file at once, which an editor may have saved with a mark or in UTF-16. Errors as above.
Result<std::string> decode(std::string_view bytes);

}  // namespace rq::text
