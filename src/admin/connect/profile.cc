#include "connect/profile.h"

#include <re2/re2.h>

#include <algorithm>
#include <filesystem>

#include "base/address.h"
#include "base/strings.h"
#include "config/sources.h"

namespace rq::connect {
namespace {

constexpr std::string_view kSqlAlchemy = "sqlite+rqlitepp://";

// SQLAlchemy's URLs have TLS, and usually the hosts, among their options.
std::string in_driver_form(std::string url) {
  if (!url.starts_with(kSqlAlchemy)) return url;
  std::string hosts;
  RE2::PartialMatch(url, "[?&]host=([^&]*)", &hosts);
  const bool has_tls = RE2::PartialMatch(url, "(?i)[?&]tls=(on|true|yes|1)(&|$)");
  url.erase(0, kSqlAlchemy.size());
  const std::size_t end = std::min(url.find_first_of("/?"), url.size());
  if (!hosts.empty()) url.insert(end, (end == 0 || url[end - 1] == '@' ? "" : ",") + hosts);
  return (has_tls ? "rqlites://" : "rqlite://") + url;
}

// No error quotes the URL, which has a secret. Options other than those of TLS are for drivers.
Result<Profile> read_url(std::string_view url) {
  static const RE2 kForm(R"((?:jdbc:)?rqlite(s?)://(?:([^/?#]*)@)?)"
                         R"(([^/?#@,]+),?([^/?#@]*)(?:/([^/?#@]*)/?)?(?:\?([^#@]*))?)");
  Profile values;
  std::string tls, first, query, name, value;
  const bool matches = RE2::FullMatch(std::string(url), kForm, &tls, &values["user"], &first, &values["alternatives"],
                                      &values["database"], &query);
  const Result<Address> address = parse_address(first, 4001);
  if (!matches || !address || address->host.empty())
    return fail(Errc::BadRequest,
                "invalid URL; write rqlite://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE, and "
                "percent-encode the password");
  for (re2::StringPiece rest(query); RE2::FindAndConsume(&rest, "(?:^|&)(ca|cert|key)=([^&]*)", &name, &value);)
    values[name == "ca" ? "ca-cert" : "client-" + name] = value;
  for (auto& [key, text] : values) text = percent_decode(text, {.keep_invalid = true}).value_or(text);
  values.insert({{"scheme", "http" + tls}, {"host", address->host}, {"port", std::to_string(address->port)}});
  return values;
}

}  // namespace

bool is_driver_url(std::string_view text) {
  if (text.starts_with("jdbc:")) text.remove_prefix(5);
  return text.starts_with("rqlite://") || text.starts_with("rqlites://") || text.starts_with(kSqlAlchemy);
}

Result<Profile> read_profile(const std::string& path) {
  if (is_driver_url(path)) return read_url(in_driver_form(path));
  Profile values;
  std::string password;
  config::FlagSet keys("rqlite", {});
  for (const char* const key : {"scheme", "host", "port", "prefix", "user", "database"})
    keys.text(key, values[key], {});
  for (const char* const key : {"ca-cert", "client-cert", "client-key"}) keys.path(key, values[key], {});
  keys.list("alternatives", values["alternatives"], {});
  keys.text("password", password, {});
  RQ_TRY(const std::string text, config::read_config_file(path));
  std::error_code not_a_file;  // relative paths begin at the target of a symbolic link
  const bool is_link = std::filesystem::is_symlink(path, not_a_file) &&
                       std::filesystem::is_regular_file(path, not_a_file);
  RQ_CHECK(config::apply_file(keys, is_link ? std::filesystem::canonical(path, not_a_file).string() : path, text));
  if (values["host"].empty()) return fail(Errc::BadRequest, path + " must set host");
  if (keys.given("password")) {
    if (values["user"].empty() || values["user"].find(':') != std::string::npos)
      return fail(Errc::BadRequest, path + ": with password, set user to a name without a colon");
    values["user"] += ":" + password;
  }
  return values;
}

}  // namespace rq::connect
