#include "web/url_text.h"

#include "base/strings.h"

namespace rq::web {

std::string url_escaped(std::string_view text, std::string_view kept) {
  constexpr std::string_view kDigits = "0123456789ABCDEF";
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    const bool unreserved = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
                            c == '_' || c == '.' || c == '~';
    if (unreserved || kept.find(c) != std::string_view::npos)
      out += c;
    else
      out.append(1, '%').append(1, kDigits[byte >> 4U]).append(1, kDigits[byte & 15U]);
  }
  return out;
}

std::string DriverUrl::text() const {
  std::string url = tls ? "rqlites://" : "rqlite://";
  // Node.js prints a URL that has several ports in a warning, with its secret. So the default port is omitted.
  std::vector<std::string> names;
  names.reserve(hosts.size());
  for (const std::string& host : hosts)
    names.push_back(host.ends_with(":4001") ? host.substr(0, host.rfind(':')) : host);
  url += url_escaped(user) + ":" + url_escaped(secret) + "@" + joined(names, ",") + "/" + database;
  if (tls && !ca_file.empty()) url += "?ca=" + url_escaped(ca_file, "/");
  return url;
}

}  // namespace rq::web
