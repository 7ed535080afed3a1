#include "transport/name_dials.h"

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/asio/post.hpp>
#pragma GCC diagnostic pop

#include <sys/socket.h>
#include <unistd.h>

#include <exception>
#include <system_error>

namespace rq::transport {
namespace {

Socket socket_of(net::io_context& context, int fd) {
  Socket out(context.get_executor());
  if (fd < 0) return out;
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  (void)::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size);
  error_code error;
  out.assign(address.ss_family == AF_INET6 ? Tcp::v6() : Tcp::v4(), fd, error);
  if (error) ::close(fd);
  return out;
}

}  // namespace

void NameDials::dial(const std::string& host, std::uint16_t port, SteadyTime deadline, Done done) {
  const std::uint64_t id = ++last_;
  dials_[id] = std::move(done);
  workers_.post([this, id, host, port, deadline] {
    rq::net::Connected result;
    try {
      result = rq::net::connect_to(host, port, {.deadline = deadline, .canceled = [this] { return stopping_.load(); }});
    } catch (const std::exception& error) {  // no memory
      result.text = error.what();
    }
    net::post(context_, [this, id, result, socket = socket_of(context_, result.socket)]() mutable {
      finished(id, result, std::move(socket));
    });
  });
}

void NameDials::finished(std::uint64_t id, const rq::net::Connected& result, Socket&& socket) {
  auto dial = dials_.extract(id);
  if (dial.empty()) return;
  if (socket.is_open()) return dial.mapped()({}, {}, std::move(socket));
  const error_code error = result.error != 0 ? error_code(result.error, boost::system::system_category())
                                             : error_code(net::error::timed_out);
  dial.mapped()(error, (result.error != 0 ? "connect: " : "") + result.text, std::move(socket));
}

void NameDials::stop() {
  stopping_ = true;
  workers_.stop();
  dials_.clear();
}

}  // namespace rq::transport
