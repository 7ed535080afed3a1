// JsonIndenter: pretty_json() (base/go_text.h) for a text that arrives in chunks, which may end anywhere.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace rq {

class JsonIndenter {
 public:
  // Appends the indented form of the next chunk to `out`.
  void operator()(std::string_view compact, std::string& out);

 private:
  std::size_t depth_ = 0;
  bool in_string_ = false;
  bool escaped_ = false;  // the previous character was a backslash in a string
  bool opened_ = false;   // the previous character opened an object or array, which may be empty
};

}  // namespace rq
