#include "text/position.h"

namespace rq::text {

void Position::add(std::string_view utf8) {
  for (const char c : utf8) {
    if (c == '\r' || (c == '\n' && !after_cr_)) {  // behind a CR the line was counted already
      ++line_;
      column_ = 1;
    } else if (c != '\n') {
      column_ += (static_cast<unsigned char>(c) & 0xC0U) != 0x80U ? 1 : 0;
    }
    after_cr_ = c == '\r';
  }
}

}  // namespace rq::text
