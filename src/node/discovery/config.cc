#include "discovery/config.h"

#include <limits>
#include <optional>

#include "base/duration.h"
#include "base/json_reader.h"
#include "base/letters.h"

namespace rq::discovery {
namespace {

constexpr std::uint16_t kHttpPort = 80, kHttpsPort = 443, kEtcdPort = 2379;
constexpr std::string_view kUnix = "unix://";

// The members of one JSON object. What can't be read is remembered, the first of it.
class Fields {
 public:
  using Take = std::function<Result<>(const JsonValue& value, const std::string& field)>;

  // `unknown` gets the names that nobody asked for.
  Fields(const JsonValue& object, std::vector<std::string>& unknown, std::string path = {})
      : object_(object), path_(std::move(path)), unknown_(unknown) {
    for (const JsonField& member : object.fields()) left_.emplace_back(member.name.data());
  }
  ~Fields() {
    for (const std::string& name : left_) unknown_.push_back(path_ + name);
  }
  Fields(const Fields&) = delete;
  Fields& operator=(const Fields&) = delete;

  void take(std::string_view name, const Take& take) {
    pass(name);
    for (const JsonField& member : object_.fields()) {  // of several with one name the last counts
      if (!result_ || !equal_but_case(member.name, name) || member.value.is_null()) continue;
      result_ = take(member.value, "struct field Config." + path_ + std::string(name));
    }
  }
  void pass(std::string_view name) {  // known, and of no use here
    std::erase_if(left_, [&](const std::string& there) { return equal_but_case(there, name); });
  }
  void text(std::string_view name, std::string& out) {
    take(name, [&](const JsonValue& value, const std::string& field) -> Result<> {
      if (!value.is_string()) return mismatch(value, field + " of type string");
      out = value.text();
      return {};
    });
  }
  void flag(std::string_view name, bool& out) {
    take(name, [&](const JsonValue& value, const std::string& field) -> Result<> {
      if (!value.as<bool>().has_value()) return mismatch(value, field + " of type bool");
      out = *value.as<bool>();
      return {};
    });
  }
  // Nanoseconds, as Go writes a duration, or a text: "5s".
  void duration(std::string_view name, std::chrono::nanoseconds& out) {
    take(name, [&](const JsonValue& value, const std::string& field) -> Result<> {
      std::optional<std::chrono::nanoseconds> time;
      if (const auto count = value.as<std::int64_t>()) time = std::chrono::nanoseconds(*count);
      if (value.is_string()) time = parse_duration_with_days(value.text());
      if (!time) return mismatch(value, field + " of type time.Duration");
      if (time->count() < 0) return fail(Errc::BadRequest, std::string(name) + " must not be negative");
      out = *time;
      return {};
    });
  }
  void object(std::string_view name, const std::function<void(Fields&)>& read) {
    take(name, [&](const JsonValue& value, const std::string& field) -> Result<> {
      if (!value.is_object()) return mismatch(value, field + " of type object");
      Fields fields(value, unknown_, path_ + std::string(name) + ".");
      read(fields);
      return fields.result();
    });
  }
  const Result<>& result() const { return result_; }

  static std::unexpected<Error> mismatch(const JsonValue& value, const std::string& into) {
    return fail(Errc::BadRequest, value.go_mismatch(into));
  }

 private:
  const JsonValue object_;
  const std::string path_;
  std::vector<std::string>& unknown_;
  std::vector<std::string> left_;
  Result<> result_;
};

Result<> read(std::string_view json, std::vector<std::string>& unknown, const std::function<void(Fields&)>& fields_of) {
  if (json.find_first_not_of(" \t\r\n") == std::string_view::npos) return {};
  const JsonDocument document(json);
  if (document.error()) return fail(Errc::BadRequest, document.error()->go_reason);
  if (document.is_null()) return {};
  if (!document.is_object()) return Fields::mismatch(document, "value of type Config");
  Fields fields(document, unknown);
  fields_of(fields);
  return fields.result();
}

void read_pem(Fields& in, std::string_view name, std::string& out) {
  in.take(name, [&](const JsonValue& value, const std::string& field) -> Result<> {
    if (!value.is_string()) return Fields::mismatch(value, field + " of type []uint8");
    const std::string text = value.text();
    if (text.find("-----BEGIN") != std::string_view::npos) {
      out = text;
      return {};
    }
    std::optional<std::string> decoded = decode_base64(text);
    if (!decoded) return fail(Errc::BadRequest, std::string(name) + " is neither PEM nor base64-encoded PEM");
    out = *std::move(decoded);
    return {};
  });
}

void read_tls(Fields& in, TlsConfig& out, bool* given = nullptr) {
  in.object("tls_config", [&](Fields& tls) {
    if (given != nullptr) *given = true;
    tls.text("address", out.server_name);
    tls.text("ca_file", out.ca_file);
    tls.text("ca_path", out.ca_path);
    tls.text("cert_file", out.cert_file);
    tls.text("key_file", out.key_file);
    read_pem(tls, "ca_pem", out.ca_pem);
    read_pem(tls, "cert_pem", out.cert_pem);
    read_pem(tls, "key_pem", out.key_pem);
    bool skip = !out.verify;
    tls.flag("insecure_skip_verify", skip);
    out.verify = !skip;
  });
}

bool begins(std::string_view text, std::string_view lower) {
  return equal_but_case(text.substr(0, lower.size()), lower);
}

// host:port, or a URL.
Result<web::Endpoint> endpoint_of(std::string_view text, bool tls, std::optional<std::uint16_t> port) {
  if (begins(text, "http://") || begins(text, "https://")) {
    tls = begins(text, "https://");
    text.remove_prefix(text.find("://") + 3);
    if (text.ends_with('/')) text.remove_suffix(1);
  }
  if (text.find('/') != std::string_view::npos)
    return fail(Errc::BadRequest, "address " + std::string(text) + " must have the form host:port");
  Result<Address> address = parse_address(text, port ? *port : tls ? kHttpsPort : kHttpPort);
  if (!address) return fail(Errc::BadRequest, "address " + std::string(text) + ": " + address.error().detail);
  if (address->host.empty()) address->host = "localhost";
  return web::Endpoint{tls, *std::move(address)};
}

// ---- Consul

struct ConsulTexts : ConsulConfig {
  std::string address, scheme;
};

// What the command `consul` takes from its environment.
ConsulTexts consul_defaults(const std::function<const char*(const char*)>& variable) {
  const auto value = [&](const char* name) {
    const char* const text = variable(name);
    return std::string(text == nullptr ? "" : text);
  };
  const auto is = [&](const char* name, std::string_view what) { return equal_but_case(value(name), what); };
  ConsulTexts out;
  out.address = value("CONSUL_HTTP_ADDR");
  if (out.address.empty()) out.address = "localhost:8500";
  out.scheme = is("CONSUL_HTTP_SSL", "true") || is("CONSUL_HTTP_SSL", "1") ? "https" : "http";
  out.user = value("CONSUL_HTTP_AUTH");
  out.token = value("CONSUL_HTTP_TOKEN");
  out.token_file = value("CONSUL_HTTP_TOKEN_FILE");
  out.space = value("CONSUL_NAMESPACE");
  out.partition = value("CONSUL_PARTITION");
  out.tls = {.server_name = value("CONSUL_TLS_SERVER_NAME"),
             .ca_file = value("CONSUL_CACERT"),
             .ca_path = value("CONSUL_CAPATH"),
             .cert_file = value("CONSUL_CLIENT_CERT"),
             .key_file = value("CONSUL_CLIENT_KEY"),
             .ca_pem = {},
             .cert_pem = {},
             .key_pem = {},
             .verify = !(is("CONSUL_HTTP_SSL_VERIFY", "false") || is("CONSUL_HTTP_SSL_VERIFY", "0"))};
  return out;
}

}  // namespace

Result<ConsulConfig> consul_config(std::string_view json, const std::function<const char*(const char*)>& variable) {
  ConsulTexts out = consul_defaults(variable);
  std::string address, scheme, username, password;
  RQ_CHECK(read(json, out.unknown, [&](Fields& in) {
    in.text("address", address);
    in.text("scheme", scheme);
    in.text("datacenter", out.datacenter);
    in.object("basic_auth", [&](Fields& user) {
      user.text("username", username);
      user.text("password", password);
    });
    std::string token, token_file;
    in.text("token", token);
    in.text("token_file", token_file);
    if (!token.empty() || !token_file.empty()) {  // one here outranks the other kind in the environment
      out.token = token;
      out.token_file = token_file;
    }
    in.text("namespace", out.space);
    in.text("partition", out.partition);
    read_tls(in, out.tls);
  }));
  if (begins(address, "http://") || begins(address, "https://"))
    return fail(Errc::BadRequest, "address should not contain HTTP or HTTPS");
  if (!scheme.empty() && scheme != "http" && scheme != "https")
    return fail(Errc::BadRequest, "scheme must be http or https, not " + scheme);
  if (!username.empty() || !password.empty()) out.user = username + ":" + password;
  if (!scheme.empty()) out.scheme = scheme;
  if (!address.empty()) out.address = address;
  if (begins(out.address, kUnix)) {
    out.server = {.tls = out.scheme == "https",
                  .address = {"localhost", kHttpPort},
                  .unix_socket = out.address.substr(kUnix.size())};
    if (out.server.unix_socket.empty())
      return fail(Errc::BadRequest, "address " + out.address + " has no path; use unix:///path/to/socket");
  } else {
    RQ_TRY(out.server, endpoint_of(out.address, out.scheme == "https", std::nullopt));
  }
  return static_cast<ConsulConfig&&>(out);
}

// ---- etcd

Result<EtcdConfig> etcd_config(std::string_view json) {
  EtcdConfig out;
  std::vector<std::string> endpoints;
  bool tls = false;
  RQ_CHECK(read(json, out.unknown, [&](Fields& in) {
    in.take("endpoints", [&](const JsonValue& value, const std::string& field) -> Result<> {
      if (!value.is_array()) return Fields::mismatch(value, field + " of type []string");
      endpoints.clear();
      for (const JsonValue& one : value.elements()) {
        if (!one.is_string()) return Fields::mismatch(one, field + " of type string");
        endpoints.push_back(one.text());
      }
      return {};
    });
    in.duration("dial-timeout", out.dial_timeout);
    for (const char* name : {"auto-sync-interval", "dial-keep-alive-time", "dial-keep-alive-timeout",
                             "reject-old-cluster", "permit-without-stream"})  // of connections that are kept for long
      in.pass(name);
    in.text("username", out.username);
    in.text("password", out.password);
    read_tls(in, out.tls, &tls);
  }));
  if (endpoints.empty()) endpoints.emplace_back("localhost");
  for (const std::string& endpoint : endpoints) {
    RQ_TRY(web::Endpoint server, endpoint_of(endpoint, tls, kEtcdPort));
    out.servers.push_back(std::move(server));
  }
  return out;
}

// ---- DNS

Result<DnsConfig> dns_config(std::string_view json) {
  DnsConfig out;
  RQ_CHECK(read(json, out.unknown, [&](Fields& in) {
    in.text("name", out.name);
    in.text("service", out.service);
    in.take("port", [&](const JsonValue& value, const std::string& field) -> Result<> {
      std::optional<std::uint16_t> port;
      if (const auto number = value.as<std::uint32_t>(); number && *number <= std::numeric_limits<std::uint16_t>::max())
        port = static_cast<std::uint16_t>(*number);
      if (value.is_string()) port = parse_port(value.text());
      if (!port && value.is_number()) return fail(Errc::BadRequest, "port must be between 1 and 65535");
      if (!port) return Fields::mismatch(value, field + " of type int");
      out.port = *port;
      return {};
    });
  }));
  const DnsConfig standard;
  if (out.name.empty()) out.name = standard.name;
  if (out.service.empty()) out.service = standard.service;
  return out;
}

}  // namespace rq::discovery
