#include "net/listen.h"

#include <boost/asio/ip/v6_only.hpp>

#include "base/address.h"
#include "net/names.h"

namespace rq::net {
namespace {

namespace ip = boost::asio::ip;
using boost::system::error_code;

struct LocalAddress {
  ip::address address;
  bool required = true;
};

Result<std::vector<LocalAddress>> local_addresses(const std::string& host, SteadyTime deadline) {
  RQ_TRY(const std::vector<std::string> texts, addresses_of(host.empty() ? "0.0.0.0" : host, {.deadline = deadline}));
  std::vector<LocalAddress> found;
  for (const std::string& text : texts) {
    error_code error;
    const ip::address address = ip::make_address(text, error);
    if (error) return fail(Errc::Io, error.message());
    found.push_back({address, address.is_v4() || texts.size() == 1});
  }
  if (found.size() == 1 && found[0].address.is_unspecified())
    found.push_back({found[0].address.is_v4() ? ip::address(ip::address_v6::any()) : ip::address_v4::any(), false});
  return found;
}

error_code bind_and_listen(Acceptor& acceptor, const ip::tcp::endpoint& endpoint, int backlog) {
  error_code error;
  acceptor.open(endpoint.protocol(), error);
  if (!error) acceptor.set_option(Acceptor::reuse_address(true), error);
  if (!error && endpoint.address().is_v6()) acceptor.set_option(ip::v6_only(true), error);
  if (!error) acceptor.bind(endpoint, error);
  if (!error) acceptor.listen(backlog, error);
  if (!error) acceptor.non_blocking(true, error);
  return error;
}

}  // namespace

Result<std::vector<Acceptor>> listen_on(boost::asio::io_context& context, const std::string& address, int backlog,
                                        SteadyTime deadline) {
  RQ_TRY(const Address parsed, parse_address(address));
  RQ_TRY(const std::vector<LocalAddress> locals, local_addresses(parsed.host, deadline));
  std::vector<Acceptor> acceptors;
  Error failure{Errc::Io, "no address"};
  std::uint16_t port = parsed.port;
  for (const LocalAddress& local : locals) {
    Acceptor acceptor(context.get_executor());
    if (error_code error = bind_and_listen(acceptor, {local.address, port}, backlog)) {
      failure = {error == boost::asio::error::address_in_use ? Errc::AlreadyExists : Errc::Io, error.message()};
      if (local.required && error != boost::asio::error::address_family_not_supported) return fail(failure);
    } else {
      if (port == 0) port = acceptor.local_endpoint(error).port();
      acceptors.push_back(std::move(acceptor));
    }
  }
  if (acceptors.empty()) return fail(failure);
  return acceptors;
}

}  // namespace rq::net
