#include "console/assets.h"

#include <algorithm>

#include "base/assert.h"
#include "base/strings.h"
#include "text/unpack.h"

namespace rq::console {
namespace {

constexpr std::string_view kVersioned = "v/";

const Asset* find_asset(std::string_view path) {
  const std::span<const Asset> all = assets();
  const auto found = std::ranges::lower_bound(all, path, {}, &Asset::path);
  return found != all.end() && found->path == path ? &*found : nullptr;
}

// PATH of v/VERSION/PATH. A page that is older or newer than this server, as in an upgrade, gets what there is.
std::string_view without_version(std::string_view path) {
  const std::size_t end = path.find('/', kVersioned.size());
  return path.starts_with(kVersioned) && end != std::string_view::npos ? path.substr(end + 1) : path;
}

bool is_of_this_version(std::string_view path) {
  return path.starts_with(kVersioned) && path.substr(kVersioned.size()).starts_with(assets_version());
}

bool takes_gzip(std::string_view accept_encoding) {
  return std::ranges::any_of(list_items(accept_encoding, " \t"), [](std::string_view element) {
    const std::size_t end = std::min(element.find(';'), element.size());
    const std::string_view name = trimmed(element.substr(0, end), " \t");
    const std::string_view weight = trimmed(element.substr(std::min(end + 1, element.size())), " \t");
    const bool refused = weight.starts_with("q=0") && weight.find_first_of("123456789") == std::string_view::npos;
    return (name == "gzip" || name == "*") && !refused;
  });
}

std::string unpacked(const Asset& asset) {
  std::string out;
  const text::Sink add = [&out](std::string_view piece) -> Result<> {
    out += piece;
    return {};
  };
  text::Unpacker unpacker;
  RQ_ASSERT(unpacker.add(asset.packed, add));
  RQ_ASSERT(unpacker.end(add));
  return out;
}

// The page loads nothing from elsewhere, runs no script that somebody else put into it, and is shown in no frame.
std::string security_headers() {
  return "Content-Security-Policy: default-src 'self'; " + std::string(page_policy()) +
         "; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; object-src 'none'\r\n"
         "X-Content-Type-Options: nosniff\r\nX-Frame-Options: DENY\r\nReferrer-Policy: no-referrer\r\n";
}

}  // namespace

AssetAnswer answer(const AssetRequest& request) {
  const Asset* const asset = find_asset(request.path.empty() ? "index.html" : without_version(request.path));
  if (asset == nullptr) return {};
  // Weak: the same for both encodings.
  const std::string tag = "W/\"" + std::string(asset->tag) + "\"";
  const char* const keep = is_of_this_version(request.path) ? "max-age=31536000, immutable" : "no-cache";
  AssetAnswer out{.status = 200, .headers = "ETag: " + tag + "\r\nVary: Accept-Encoding\r\n"};
  out.headers.append("Cache-Control: ").append(keep).append("\r\n");
  out.headers += security_headers();
  const auto is_it = [&](std::string_view known) { return known == "*" || known == tag || known == tag.substr(2); };
  if (std::ranges::any_of(list_items(request.if_none_match, " \t"), is_it)) {
    out.status = 304;
    return out;
  }
  out.headers.append("Content-Type: ").append(asset->type).append("\r\n");
  if (takes_gzip(request.accept_encoding)) {
    out.headers += "Content-Encoding: gzip\r\n";
    out.body = asset->packed;
  } else {
    out.body = unpacked(*asset);
  }
  return out;
}

}  // namespace rq::console
