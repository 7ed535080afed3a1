#include "shell/options.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <functional>

#include "base/address.h"
#include "base/database_name.h"
#include "base/go_text.h"
#include "base/strings.h"
#include "connect/profile.h"

namespace rq::shell {
namespace {

using Setter = std::function<std::string(const std::string&)>;  // what is wrong, or empty

constexpr std::string_view kExamples = R"(
Examples:
  rqlite                                          Connect to 127.0.0.1:4001
  rqlite --profile cluster/admin.toml -D shop     Open the database shop in a cluster from rqlited init
  rqlite rqlite://app:SECRET@db1,db2,db3/shop     Connect as an application does
  rqlite -m csv -e 'SELECT * FROM orders'         Run one statement
  rqlite --dry-run -f migration.sql               Try a script, and roll it back
  rqlite -e '.slow 2h'                            Explain what was slow
  rqlite -e .help                                 List the commands by task
)";

struct Flag {
  char letter;  // 0: only the long form
  std::string_view name;
  std::string_view shown_default;
  std::string_view help;
  bool takes_value;
  Setter set;
};

Setter text(std::string& out) {
  return [&out](const std::string& value) {
    out = value;
    return std::string();
  };
}

Setter boolean(bool& out) {
  return [&out](const std::string& value) -> std::string {
    constexpr std::array kTrue{"1", "t", "T", "true", "TRUE", "True"}, kFalse{"0", "f", "F", "false", "FALSE", "False"};
    const bool is_true = std::ranges::count(kTrue, value) > 0;
    if (!is_true && std::ranges::count(kFalse, value) == 0) return "`" + value + "' couldn't converted to a bool";
    out = is_true;
    return {};
  };
}

Setter port_number(std::uint64_t& out) {
  return [&out](const std::string& value) -> std::string {
    std::uint64_t number = 0;
    const auto read = std::from_chars(value.data(), value.data() + value.size(), number);
    if (read.ec == std::errc::result_out_of_range) return "value overflow";
    if (value.empty() || read.ec != std::errc() || read.ptr != value.data() + value.size())
      return "`" + value + "' couldn't converted to an uint";
    if (number > 65535) return "value overflow";
    out = number;
    return {};
  };
}

Setter duration(std::chrono::nanoseconds& out) {
  return [&out](const std::string& value) -> std::string {
    const auto parsed = parse_go_duration(value);
    if (!parsed) return "time: invalid duration \"" + value + "\"";
    out = *parsed;
    return {};
  };
}

Setter script(std::vector<std::pair<bool, std::string>>& out, bool is_file) {
  return [&out, is_file](const std::string& value) {
    out.emplace_back(is_file, value);
    return std::string();
  };
}

Setter database(std::optional<std::string>& out) {
  return [&out](const std::string& value) {
    out = value;
    const Result<> valid = check_database_name(value);
    return valid ? std::string() : valid.error().text();
  };
}

std::vector<Flag> flags_of(Options& o) {
  return {
      {'h', "help", "", "Show help.", false, boolean(o.help)},
      {'a', "alternatives", "", "Comma separated list of 'host:port' pairs to use as fallback.", true,
       text(o.alternatives)},
      {'s', "scheme", "http", "Protocol scheme (http or https).", true, text(o.scheme)},
      {'H', "host", "127.0.0.1", "rqlited host address.", true, text(o.host)},
      {'p', "port", "4001", "rqlited host port.", true, port_number(o.port)},
      {'P', "prefix", "/", "rqlited HTTP URL prefix.", true, text(o.prefix)},
      {'i', "insecure", "false", "Do not verify rqlited HTTPS certificate.", false, boolean(o.insecure)},
      {'c', "ca-cert", "", "Path to trusted X.509 root CA certificate.", true, text(o.ca_cert)},
      {'d', "client-cert", "", "Path to client X.509 certificate for mTLS.", true, text(o.client_cert)},
      {'k', "client-key", "", "Path to client X.509 key for mTLS.", true, text(o.client_key)},
      {'u', "user", "",
       "Set basic auth credentials in form username:password. Prompts for the password if it is omitted.", true,
       text(o.user)},
      {'v', "version", "", "Display CLI version.", false, boolean(o.version)},
      {'t', "http-timeout", "30s", "Timeout for HTTP requests (a Go duration).", true, duration(o.http_timeout)},
      {'D', "database", "", "Use this database instead of main, or of the user's default database.", true,
       database(o.database)},
      {'e', "execute", "", "Run this SQL or command and exit, without banner or prompt. Can be repeated.", true,
       script(o.scripts, false)},
      {'f', "file", "", "Run the statements and commands in this file ('-' for standard input) and exit.", true,
       script(o.scripts, true)},
      {'q', "quiet", "false",
       "Omit the banner and prompts; exit with 1 after an SQL error, 2 after a connection error.", false,
       boolean(o.quiet)},
      {'m', "mode", "column",
       "Output mode: column, csv, json, line, box, table, markdown, html, insert, tabs, list or csv-exact.", true,
       text(o.mode)},
      {'o', "output", "", "Write results to this file.", true, text(o.output)},
      {0, "bail", "false", "Stop at the first error (with -e, -f and -q).", false, boolean(o.bail)},
      {0, "dry-run", "false", "Run -e, -f or standard input in one transaction, and roll it back.", false,
       boolean(o.dry_run)},
      {0, "require-semicolons", "false",
       "End statements only at semicolons, and refuse the last one of a file or pipe if it has none.", false,
       boolean(o.require_semicolons)},
      {0, "consistency", "", "Read consistency level: auto, none, weak, linearizable or strong.", true,
       text(o.consistency)},
      {0, "encoding", "",
       "Encoding of files and standard input, such as windows-1252 or gbk. Not needed for UTF-8 and UTF-16.", true,
       text(o.encoding)},
      {0, "timer", "false", "Show the execution time of each statement.", false, boolean(o.timer)},
      {0, "profile", "",
       "TOML file with connection settings, such as the admin.toml of rqlited init, or a driver's URL.", true,
       [&o](const std::string& path) {
         o.profile = path;
         return std::string();
       }},
  };
}

const Flag* find_long(const std::vector<Flag>& flags, std::string_view name) {
  const auto found = std::find_if(flags.begin(), flags.end(), [&](const Flag& flag) { return flag.name == name; });
  return found == flags.end() ? nullptr : &*found;
}
const Flag* find_short(const std::vector<Flag>& flags, char letter) {
  const auto found = std::find_if(flags.begin(), flags.end(), [&](const Flag& flag) { return flag.letter == letter; });
  return found == flags.end() ? nullptr : &*found;
}

bool is_option(std::string_view word) { return word.size() > 1 && word[0] == '-'; }

bool is_scheme(std::string_view text) {
  if (text.empty() || !((text[0] >= 'a' && text[0] <= 'z') || (text[0] >= 'A' && text[0] <= 'Z'))) return false;
  return text.find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+-.") ==
         std::string_view::npos;
}

// Statements must not go to `main` because a database was named in a way that the shell does not read.
Result<> settle_database(Options& options) {
  for (const std::string& word : options.ignored)
    if (word.find("://") != std::string::npos && word.find("/d/") != std::string::npos)
      return fail(Errc::BadRequest,
                  "an argument must be a URL like rqlite://HOST:PORT/NAME; for this URL, set RQLITE_HOST to it");
  std::string prefix = options.prefix;
  const std::optional<std::string> name = take_database(prefix);
  if (!name || !is_database_name(*name)) return {};
  if (options.database && options.database != name)
    return fail(Errc::BadRequest, "--prefix and --database name different databases");
  options.prefix = prefix;
  options.database = name;
  return {};
}

// take_database() for the path of RQLITE_HOST.
Result<std::optional<std::string>> take_host_database(std::string& path) {
  std::optional<std::string> name = take_database(path);
  if (!name && path.find("/d/") != std::string::npos)
    return fail(Errc::BadRequest, "RQLITE_HOST must end with /d/NAME");
  if (name) RQ_CHECK(check_database_name(*name));
  return name;
}

Result<> apply_host_path(std::string path, Options& options) {
  RQ_TRY(const std::optional<std::string> name, take_host_database(path));
  if (!name) return {};
  if (!options.database) options.database = name;
  if (options.prefix == "/") options.prefix = path;
  return {};
}

}  // namespace

std::optional<std::string> take_database(std::string& path) {
  const std::size_t end = path.find_last_not_of('/') + 1;
  const std::size_t slash = path.substr(0, end).rfind('/');
  if (slash == std::string::npos || !path.substr(0, slash).ends_with("/d")) return std::nullopt;
  std::string name = path.substr(slash + 1, end - slash - 1);
  path.resize(slash - 1);
  return name;
}

Result<> check_database_name(std::string_view name) {
  if (is_database_name(name)) return {};
  return fail(Errc::BadRequest, "invalid database name '" + std::string(name) +
                                    "': use up to 63 lowercase letters, digits and hyphens, beginning with a letter");
}

Result<Options> parse_options(const std::vector<std::string>& arguments) {
  Options options;
  const std::vector<Flag> flags = flags_of(options);
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    std::string word = arguments[i];
    if (word == "--") {
      options.ignored.insert(options.ignored.end(), arguments.begin() + static_cast<std::ptrdiff_t>(i) + 1,
                             arguments.end());
      break;
    }
    if (!is_option(word)) {
      options.ignored.push_back(word);
      continue;
    }
    // This would be -d with the certificate "ry-run".
    if (word == "-dry-run" || word == "-dry_run" || word == "-dryrun")
      return fail(Errc::BadRequest, "undefined option " + word + "; use --dry-run");
    // As rqlited spells it. Without a value, `-user` remains -u with the value "ser".
    const bool value_follows = i + 1 < arguments.size() && !is_option(arguments[i + 1]);
    if (const Flag* const named = find_long(flags, word.substr(1, word.find('=') - 1)))
      if (!named->takes_value || value_follows || word.find('=') != std::string::npos) word.insert(0, "-");
    const bool is_long = word.starts_with("--");
    const std::size_t equals = word.find('=');
    std::optional<std::string> value;
    if (equals != std::string::npos && (is_long || equals == 2))
      value = word.substr(equals + 1);
    else if (!is_long && word.size() > 2)
      value = word.substr(2);
    const Flag* flag = is_long ? find_long(flags, std::string_view(word).substr(
                                                      2, equals == std::string::npos ? equals : equals - 2))
                               : find_short(flags, word[1]);
    if (flag == nullptr)
      return fail(Errc::BadRequest, "undefined option " + (is_long ? word.substr(0, equals) : word.substr(0, 2)));
    if (!value && !flag->takes_value) value = "true";
    if (!value) {
      if (i + 1 >= arguments.size()) return fail(Errc::BadRequest, "option " + word + " needs a value");
      value = arguments[++i];
    }
    if (flag->name == "host" && connect::is_driver_url(*value)) flag = find_long(flags, "profile");
    if (std::string wrong = flag->set(*value); !wrong.empty()) return fail(Errc::BadRequest, std::move(wrong));
    if (flag->name == "host" || flag->name == "port" || flag->name == "scheme") options.host_given = true;
  }
  if (const auto url = std::ranges::find_if(options.ignored, connect::is_driver_url);
      url != options.ignored.end() && !options.profile) {
    options.profile = *url;
    options.ignored.erase(url);
  }
  // As with a dash that was lost or replaced in a paste. Ignoring it would commit the changes.
  for (const std::string& word : options.ignored)
    if (word.ends_with("dry-run") && word.find_first_of("abcdefghijklmnopqrstuvwxyz") == word.rfind("dry-run"))
      return fail(Errc::BadRequest, "'" + word + "' is not an option; use --dry-run, with two hyphens");
  if (!options.prefix.starts_with('/')) options.prefix.insert(0, "/");
  if (!options.prefix.ends_with('/')) options.prefix += '/';
  RQ_CHECK(settle_database(options));
  return options;
}

std::string usage_text(bool bold) {
  Options defaults;
  std::string out = "Options:\n";
  for (const Flag& flag : flags_of(defaults)) {
    out += bold ? "\n  \x1b[1m" : "\n  ";
    if (flag.letter != 0) out.append("-").append(1, flag.letter).append(", ");
    out.append("--").append(flag.name);
    if (!flag.shown_default.empty()) out.append("[=").append(flag.shown_default).append("]");
    if (bold) out += "\x1b[0m";
    out.append("\n      ").append(flag.help) += '\n';
  }
  return out.append(kExamples) + "\n\"rqlite help\" shows only the most common options.\n";
}

std::string short_usage_text() {
  Options defaults;
  const std::vector<Flag> flags = flags_of(defaults);
  std::string out =
      "Usage: rqlite [options] [URL]            Run SQL and commands; .help lists the commands\n"
      "       rqlite token create --user NAME   Print a token for a libSQL client\n\n"
      "Common options (\"rqlite -h\" lists all):\n";
  for (const char* const name : {"profile", "database", "host", "port", "scheme", "ca-cert", "user", "execute", "file",
                                 "mode", "dry-run", "bail"}) {
    const Flag& flag = *find_long(flags, name);
    std::string line = (flag.letter != 0 ? std::string("  -") + flag.letter + ", --" : "      --") + name;
    line.resize(18, ' ');
    out += line.append(flag.help) + "\n";
  }
  return out.append(kExamples);
}

Result<> apply_host_variable(std::string_view value, Options& options) {
  const std::string whole(value);
  const std::size_t colon = value.find(':');
  std::string_view scheme;
  if (colon != std::string_view::npos && is_scheme(value.substr(0, colon))) {
    scheme = value.substr(0, colon);
    value.remove_prefix(colon + 1);
  } else if (colon == 0) {
    return fail(Errc::BadRequest, "parse \"" + whole + "\": missing protocol scheme");
  } else if (colon != std::string_view::npos && !value.starts_with('/') && value.find('/') > colon) {
    return fail(Errc::BadRequest, "parse \"" + whole + "\": first path segment in URL cannot contain colon");
  }
  if (!scheme.empty() && scheme != "http" && scheme != "https")
    return fail(Errc::BadRequest, "unsupported protocol " + std::string(scheme));
  std::string_view authority = value.starts_with("//") ? value.substr(2) : "";
  authority = authority.substr(0, authority.find_first_of("/?#"));
  const std::optional<AddressParts> parts = split_address(authority);
  if (!parts) return fail(Errc::BadRequest, "parse \"" + whole + "\": mismatched brackets in host");
  if (parts->host.empty()) return fail(Errc::BadRequest, "RQLITE_HOST does not contain a hostname");
  if (const std::string port(parts->port.value_or("")); !port.empty()) {
    if (port.find_first_not_of("0123456789") != std::string::npos)
      return fail(Errc::BadRequest, "parse \"" + whole + "\": invalid port \":" + port + "\" after host");
    const std::optional<std::uint16_t> number = parse_port(port);
    if (!number) return fail(Errc::BadRequest, "port number " + port + " is outside of valid range [0, 65535]");
    options.port = *number;
  }
  options.host = parts->host;
  if (!scheme.empty()) options.scheme = scheme;
  const std::string_view path = value.substr(2 + authority.size());
  return apply_host_path(std::string(path.substr(0, path.find_first_of("?#"))), options);
}

Result<> apply_database_variables(std::string_view database, std::string_view host, Options& options) {
  if (options.database) return {};
  std::string path(host.substr(0, host.find_first_of("?#")));
  if (const std::size_t authority = path.find("//"); authority != std::string::npos)
    path.erase(0, path.find('/', authority + 2));
  RQ_TRY(options.database, take_host_database(path));
  if (database.empty()) return {};
  RQ_CHECK(check_database_name(database));
  if (options.database && options.database != database)
    return fail(Errc::BadRequest, "RQLITE_DATABASE and RQLITE_HOST name different databases; unset one, or use -D");
  options.database = database;
  return {};
}

std::string proxy_url(bool tls, std::string_view host, std::uint16_t port,
                      const std::function<std::string(const char*)>& environment) {
  const auto either = [&](const char* upper, const char* lower) {
    std::string value = environment(upper);
    return value.empty() ? environment(lower) : value;
  };
  if (host == "localhost" || host.starts_with("127.") || host == "::1") return {};
  std::string url = tls ? either("HTTPS_PROXY", "https_proxy") : either("HTTP_PROXY", "http_proxy");
  if (url.empty()) return {};
  const std::string list = either("NO_PROXY", "no_proxy");
  for (std::string_view entry : list_items(list, " ")) {
    if (entry == "*") return {};
    if (const std::string own_port = ":" + std::to_string(port); entry.ends_with(own_port))
      entry.remove_suffix(own_port.size());
    if (entry.starts_with("*.")) entry.remove_prefix(1);
    // ".example.com" means what is below it, "example.com" itself too.
    if (host == entry || (entry.starts_with('.') ? host.ends_with(entry) : host.ends_with("." + std::string(entry))))
      return {};
  }
  return url;
}

}  // namespace rq::shell
