// One plain page that says how this node is, and where to go on. It has no script and loads nothing; its links are
// relative, so that it works behind a proxy that serves the node below a path. Who may not ask for /status or /readyz
// doesn't learn here what they say.
#include "console/plain_page.h"

#include <openssl/evp.h>

#include <array>
#include <optional>
#include <string>
#include <string_view>

#include "base/address.h"
#include "base/go_text.h"

namespace rq::console {
namespace {

constexpr auto kReadyTime = std::chrono::seconds(2);  // for the leader's word about it

constexpr std::string_view kStyle =
    ":root{color-scheme:light dark}"
    "body{font:1rem/1.5 system-ui,sans-serif;max-width:44rem;margin:2rem auto;padding:0 1rem}"
    "h1{margin-bottom:0}h2{margin-top:2rem;font-size:1.2rem}"
    "th{text-align:left;font-weight:normal;padding-right:2rem;vertical-align:top}td{font-weight:600}"
    "pre{overflow-x:auto;padding:.75rem;border:1px solid;border-radius:.3rem}";

constexpr std::string_view kAbout =
    "<h1>rqlite++</h1>\n"
    "<p>SQLite replicated with Raft. Every node stores the whole database. "
    "Connect to this node with the HTTP API or the shell.</p>\n";

constexpr std::string_view kLinks =
    "<h2>Links</h2>\n<ul>\n"
    "<li><a href=\"../nodes?nonvoters&amp;pretty\">Cluster members</a></li>\n"
    "<li><a href=\"../status?pretty\">Node status</a></li>\n"
    "<li><a href=\"../readyz\">Readiness</a></li>\n";
constexpr std::string_view kLinksOfMain =
    "<li><a href=\"../metrics\">Metrics</a> for Prometheus</li>\n"
    "<li><a href=\"../licenses\">Licenses</a></li>\n";

std::string html(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c == '&')
      out += "&amp;";
    else if (c == '<')
      out += "&lt;";
    else if (c == '>')
      out += "&gt;";
    else if (c == '"')
      out += "&quot;";
    else if (c == '\'')
      out += "&#39;";
    else
      out += c;
  }
  return out;
}

// The browser takes this style only, by its hash.
std::string headers() {
  std::array<unsigned char, EVP_MAX_MD_SIZE> hash{};
  unsigned size = 0;
  EVP_Digest(kStyle.data(), kStyle.size(), hash.data(), &size, EVP_sha256(), nullptr);
  std::string out = "Content-Security-Policy: default-src 'none'; style-src 'sha256-";
  append_base64(out, {reinterpret_cast<const char*>(hash.data()), size});
  return out +
         "'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'\r\n"
         "X-Content-Type-Options: nosniff\r\nX-Frame-Options: DENY\r\nReferrer-Policy: no-referrer\r\n"
         "Cache-Control: no-store\r\n";
}

// What /readyz says, in a line: "[+]node ok\n[+]leader does not exist" is "no: leader does not exist".
std::string readiness(const http::TextReply& reply) {
  if (reply.status == 200) return "yes";
  constexpr std::string_view kMark = "[+]";
  const std::size_t last = reply.body.rfind(kMark);
  return "no: " + (last == std::string::npos ? reply.body : reply.body.substr(last + kMark.size()));
}

struct Facts {
  bool shows_state = false;
  std::optional<std::string> ready;  // nullopt: not for this caller
};

std::string page(const cluster::View& cluster, const std::string& database, const std::string& version,
                 const Facts& facts) {
  const bool is_main = database == kMainDatabase;
  std::string out =
      "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n"
      "<meta name=\"viewport\" content=\"width=device-width\">\n<title>rqlite++</title>\n<style>";
  out.append(kStyle).append("</style>\n</head>\n<body>\n").append(kAbout);
  const replica::Member& self = cluster.self();
  const auto row = [&out](std::string_view name, std::string_view value) {
    out.append("<tr><th scope=\"row\">").append(name).append("</th><td>").append(html(value)).append("</td></tr>\n");
  };
  out += "<h2>This node</h2>\n<table>\n";
  if (!is_main) row("Database", database);
  if (facts.shows_state) {
    const std::optional<cluster::View::Leader> leader = cluster.leader();
    row("Node", self.node_id);
    row("Leader", !leader ? "unknown" : leader->self ? "this node" : leader->member.node_id);
  }
  if (facts.ready) row("Ready", *facts.ready);
  row("Version", version);
  out += "</table>\n";
  if (!facts.shows_state || !facts.ready)
    out += "<p>Some details are hidden. They require the status and ready permissions.</p>\n";
  out.append(kLinks).append(is_main ? kLinksOfMain : "").append("</ul>\n");
  if (facts.shows_state) {
    const AddressParts parts = split_address(self.api_addr).value_or(AddressParts());
    const std::string shell = std::string(self.https ? "rqlite -s https" : "rqlite") + " -H " +
                              std::string(parts.host) + " -p " + std::string(parts.port.value_or("")) +
                              (is_main ? "" : " -d " + database);
    out += "<h2>Connect</h2>\n<pre>curl -G " + html(self.api_url()) + (is_main ? "" : "/d/" + database) +
           "/db/query --data-urlencode 'q=SELECT 1'\n" + html(shell) + "</pre>\n";
  }
  return out + "</body>\n</html>\n";
}

}  // namespace

void add_plain_page(const hosting::Surroundings& around) {
  const auto answer = [&api = around.api, &node = around.node, extra = headers()](http::Call& call) {
    const auto show = [&api, &node, &extra, exchange = call.exchange](const Facts& facts) {
      api.respond(*exchange, 200, "Content-Type: text/html; charset=utf-8\r\n",
                  page(node.view(), api.database(), node.identity().version, facts), extra);
    };
    api.identify(call, [&node, show](http::Call& /*call*/, const http::May& may) {
      const bool shows_state = may("status");
      if (!may("ready")) return show({.shows_state = shows_state});
      node.ready({.timeout = kReadyTime}, [show, shows_state](const http::TextReply& reply) {
        show({.shows_state = shows_state, .ready = readiness(reply)});
      });
    });
  };
  around.api.add({"/console/plain", http::Match::Exact, {"GET", "HEAD"}, {"ui"}, answer});
}

}  // namespace rq::console
