#include "discovery/config.h"

#include <gtest/gtest.h>

#include <map>

#include "base/go_text.h"

namespace rq::discovery {
namespace {

using namespace std::chrono_literals;

std::map<std::string, std::string> variables;
const char* variable(const char* name) {
  const auto found = variables.find(name);
  return found == variables.end() ? nullptr : found->second.c_str();
}
std::string url_of(std::string_view json) {
  const Result<ConsulConfig> config = consul_config(json, variable);
  return config ? config->server.url() : config.error().detail;
}

TEST(DiscoveryConfig, ConsulHasDefaults) {
  variables.clear();
  for (const char* json : {"", " \n", "{}", "null", R"({"unknown":{"a":[1]},"token":null})"}) {
    const Result<ConsulConfig> config = consul_config(json, variable);
    ASSERT_TRUE(config) << json;
    EXPECT_EQ(config->server.url(), "http://localhost:8500");
    EXPECT_EQ(config->token + config->token_file + config->user + config->datacenter, "");
    EXPECT_EQ(config->tls, TlsConfig());
  }
}

TEST(DiscoveryConfig, ConsulTakesEachKey) {
  variables.clear();
  const Result<ConsulConfig> config = consul_config(R"({
      "address": "consul:8501", "scheme": "https", "datacenter": "dc1", "namespace": "ns", "partition": "part",
      "Basic_Auth": {"username": "u", "password": "p:q"}, "token": "t", "token_file": "/t",
      "tls_config": {"address": "name", "ca_file": "ca", "ca_path": "/cas", "ca_pem": "LS0=", "cert_file": "cert",
                     "cert_pem": "-----BEGIN X", "key_file": "key", "key_pem": "", "insecure_skip_verify": true}})",
                                                    variable);
  ASSERT_TRUE(config) << config.error().detail;
  EXPECT_EQ(config->server.url(), "https://consul:8501");
  EXPECT_EQ(config->user, "u:p:q");
  EXPECT_EQ(config->token, "t");
  EXPECT_EQ(config->token_file, "/t");
  EXPECT_EQ(config->datacenter + config->space + config->partition, "dc1nspart");
  EXPECT_EQ(config->tls, (TlsConfig{.server_name = "name",
                                    .ca_file = "ca",
                                    .ca_path = "/cas",
                                    .cert_file = "cert",
                                    .key_file = "key",
                                    .ca_pem = "--",
                                    .cert_pem = "-----BEGIN X",
                                    .key_pem = "",
                                    .verify = false}));
}

TEST(DiscoveryConfig, ConsulTakesTheRestFromTheEnvironment) {
  variables = {{"CONSUL_HTTP_ADDR", "https://c:1"},
               {"CONSUL_HTTP_TOKEN", "env"},
               {"CONSUL_CACERT", "ca"},
               {"CONSUL_HTTP_SSL_VERIFY", "false"},
               {"CONSUL_HTTP_AUTH", "a:b"}};
  const Result<ConsulConfig> config = consul_config(R"({"token_file":"/t"})", variable);
  ASSERT_TRUE(config);
  EXPECT_EQ(config->server.url(), "https://c:1");
  EXPECT_EQ(config->token, "");
  EXPECT_EQ(config->token_file, "/t");
  EXPECT_EQ(config->user, "a:b");
  EXPECT_EQ(config->tls.ca_file, "ca");
  EXPECT_FALSE(config->tls.verify);
  EXPECT_EQ(url_of(R"({"address":"d:2"})"), "http://d:2");
  variables = {{"CONSUL_HTTP_SSL", "true"}};
  EXPECT_EQ(url_of(R"({"address":"d:2"})"), "https://d:2");
  EXPECT_EQ(url_of(R"({"address":"d"})"), "https://d:443");
  variables = {{"CONSUL_HTTP_ADDR", "unix:///run/consul"}};
  EXPECT_EQ(consul_config("", variable)->server.unix_socket, "/run/consul");
  EXPECT_EQ(url_of(R"({"address":"unix://"})"), "address unix:// has no path; use unix:///path/to/socket");
}

TEST(DiscoveryConfig, NamesWhatItDoesNotKnow) {
  variables.clear();
  EXPECT_EQ(consul_config(R"({"Adress":"a:1","tls_config":{"ca":"x"},"token":"t"})", variable)->unknown,
            (std::vector<std::string>{"tls_config.ca", "Adress"}));
  EXPECT_EQ(etcd_config(R"({"endpoint":["a:1"],"reject-old-cluster":true})")->unknown,
            std::vector<std::string>{"endpoint"});
  EXPECT_EQ(dns_config(R"({"name":"a","port":1,"service":"b"})")->unknown, std::vector<std::string>());
}

TEST(DiscoveryConfig, SaysWhatIsWrong) {
  variables.clear();
  const std::pair<const char*, const char*> cases[] = {
      {"/etc/x.json", "invalid character '/' looking for beginning of value"},
      {"{", "unexpected end of JSON input"},
      {"{} x", "invalid character 'x' after top-level value"},
      {R"({"address":"x")", "unexpected end of JSON input"},
      {"[]", "json: cannot unmarshal array into Go value of type Config"},
      {R"({"address":5})", "json: cannot unmarshal number into Go struct field Config.address of type string"},
      {R"({"basic_auth":{"username":true}})",
       "json: cannot unmarshal bool into Go struct field Config.basic_auth.username of type string"},
      {R"({"address":"http://a:1"})", "address should not contain HTTP or HTTPS"},
      {R"({"address":"HTTPS://a:1"})", "address should not contain HTTP or HTTPS"},
      {R"({"address":"a:1/b"})", "address a:1/b must have the form host:port"},
      {R"({"scheme":"ftp"})", "scheme must be http or https, not ftp"},
      {R"({"tls_config":{"ca_pem":"?"}})", "ca_pem is neither PEM nor base64-encoded PEM"},
  };
  for (const auto& [json, wanted] : cases) EXPECT_EQ(url_of(json), wanted) << json;
  EXPECT_EQ(url_of(R"({"address":"httpd:1"})"), "http://httpd:1");
}

TEST(DiscoveryConfig, EtcdTakesEndpointsAsPeopleWriteThem) {
  const auto urls = [](std::string_view json) {
    const Result<EtcdConfig> config = etcd_config(json);
    if (!config) return config.error().detail;
    std::string out;
    for (const web::Endpoint& server : config->servers) out += server.url() + " ";
    return out;
  };
  EXPECT_EQ(urls(""), "http://localhost:2379 ");
  EXPECT_EQ(urls(R"({"endpoints":["a:1","http://b","https://c:3/","[::1]:4"]})"),
            "http://a:1 http://b:2379 https://c:3 http://[::1]:4 ");
  EXPECT_EQ(urls(R"({"endpoints":["a:1","http://b"],"tls_config":{"ca_file":"x"}})"), "https://a:1 http://b:2379 ");
  EXPECT_EQ(urls(R"({"endpoints":"a"})"),
            "json: cannot unmarshal string into Go struct field Config.endpoints of type []string");
  EXPECT_EQ(urls(R"({"endpoints":["a:b"]})").substr(0, 13), "address a:b: ");
}

TEST(DiscoveryConfig, EtcdTakesDurationsAsNumbersAndTexts) {
  const auto timeout = [](std::string_view json) {
    const Result<EtcdConfig> config = etcd_config(json);
    return config ? go_duration_text(config->dial_timeout) : config.error().detail;
  };
  EXPECT_EQ(timeout(R"({"dial-timeout":5000000000})"), "5s");
  EXPECT_EQ(timeout(R"({"dial-timeout":"0.5d"})"), "12h0m0s");
  EXPECT_EQ(timeout(R"({"Dial-Timeout":"1m"})"), "1m0s");
  EXPECT_EQ(timeout(R"({"dial-timeout":-1})"), "dial-timeout must not be negative");
  EXPECT_EQ(timeout(R"({"dial-timeout":"soon"})"),
            "json: cannot unmarshal string into Go struct field Config.dial-timeout of type time.Duration");
}

TEST(DiscoveryConfig, DnsHasDefaults) {
  const auto text = [](std::string_view json) {
    const Result<DnsConfig> config = dns_config(json);
    return config ? config->service + "/" + config->name + ":" + std::to_string(config->port) : config.error().detail;
  };
  EXPECT_EQ(text(""), "rqlite/rqlite:0");
  EXPECT_EQ(text(R"({"name":"","port":4002})"), "rqlite/rqlite:4002");
  EXPECT_EQ(text(R"({"name":"a.b","service":"c","port":"7"})"), "c/a.b:7");
  EXPECT_EQ(text(R"({"port":70000})"), "port must be between 1 and 65535");
  EXPECT_EQ(text(R"({"port":"x"})"), "json: cannot unmarshal string into Go struct field Config.port of type int");
}

}  // namespace
}  // namespace rq::discovery
