// The syntax that /etc/hosts, nsswitch.conf and resolv.conf share. Pure.
#pragma once

#include <sstream>
#include <string>
#include <string_view>
#include <vector>

namespace rq::net {

// The words of a line, up to the first of the characters that begin a comment.
inline std::vector<std::string> words_of(std::string_view line, std::string_view comment_characters) {
  std::istringstream in{std::string(line.substr(0, line.find_first_of(comment_characters)))};
  std::vector<std::string> words;
  for (std::string word; in >> word;) words.push_back(word);
  return words;
}

}  // namespace rq::net
