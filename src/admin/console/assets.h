// Assets: the files of the console's page (web/), which are embedded in the program, packed with gzip (embed.py).
//
// They are the same on every server and hold nothing of this one, so everybody gets them: a page that needs a login
// couldn't ask for it. What the page shows it asks of routes that need permissions. Pure; all threads.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace rq::console {

struct Asset {
  std::string_view path;  // below /console/: "lib/table.js"
  std::string_view type;  // a value of Content-Type
  std::string_view tag;   // changes with the content
  std::string_view packed;
};

std::span<const Asset> assets();  // sorted by path
std::string_view assets_version();  // of all together
std::string_view page_policy();     // which scripts and styles that stand in the page itself are its own

struct AssetRequest {
  std::string_view path;  // empty: index.html; v/VERSION/PATH: as the page names its files
  std::string_view accept_encoding, if_none_match;
};

struct AssetAnswer {
  int status = 404;     // or 200, 304
  std::string headers;  // whole lines
  std::string body;
};

// A browser keeps the files of a version for good, and asks at each use whether the page itself is still the same: so
// after an upgrade of the server no page is half old, and one that was seen before needs one request.
AssetAnswer answer(const AssetRequest& request);

}  // namespace rq::console
