#include "console/check.h"

#include <optional>
#include <string>
#include <utility>

#include "base/json_writer.h"
#include "console/sign_in.h"
#include "sql/connection.h"
#include "sql/parser.h"

namespace rq::console {
namespace {

void respond(const http::Api& api, http::Exchange& exchange, std::string_view kind, std::uint64_t bytes,
             std::optional<std::int64_t> tables, const std::optional<std::string>& error) {
  JsonObject body;
  body.text("kind", kind).number("bytes", bytes);
  if (tables) body.number("tables", *tables);
  if (error) body.text("error", *error);
  api.respond(exchange, 200, http::kJson, body.json() + "\n", "Cache-Control: no-store\r\n");
}

}  // namespace

// Takes the body to the staging folder, as a load does.
class Check::Sink final : public http::BodySink, public std::enable_shared_from_this<Sink> {
 public:
  Sink(const Check& check, std::shared_ptr<http::Exchange> exchange, std::shared_ptr<http::UploadWriter> upload)
      : check_(check), exchange_(std::move(exchange)), upload_(std::move(upload)) {}

  void write(std::string&& piece, std::function<void()> taken) override {
    if (bytes_ == 0) image_ = piece.starts_with("SQLite format 3");
    bytes_ += piece.size();
    upload_->write(std::move(piece), [self = shared_from_this(), taken](const Result<>& result) {
      if (!result) self->refuse(result.error());
      taken();
    });
  }
  void end() override {
    upload_->finish([self = shared_from_this()](Result<http::Upload> upload) {
      if (!upload) return self->refuse(upload.error());
      const auto holder = std::make_shared<http::Upload>(*std::move(upload));
      const bool posted = self->check_.workers_.post(
          [self, holder] { self->check_.answer(*self->exchange_, *holder, self->bytes_); });
      if (!posted) respond_error(self->check_.api_, *self->exchange_, 503, "this node is overloaded; retry");
    });
  }

 private:
  // What is wrong with the file is the answer; what is wrong here is an error.
  void refuse(const Error& error) {
    switch (error.code) {
      case Errc::Corrupt:
      case Errc::Truncated:
      case Errc::BadRequest:
      case Errc::Sql:
      case Errc::TooLarge:
        return respond(check_.api_, *exchange_, image_ || error.code == Errc::Corrupt ? "sqlite" : "unknown", bytes_,
                       {}, error.text());
      default:
        return respond_error(check_.api_, *exchange_, error.code == Errc::Busy ? 503 : 500, error.text());
    }
  }

  const Check& check_;
  const std::shared_ptr<http::Exchange> exchange_;
  const std::shared_ptr<http::UploadWriter> upload_;
  std::uint64_t bytes_ = 0;
  bool image_ = false;
};

Check::Check(database::Node& node, http::Api& api, Workers& workers) : node_(node), api_(api), workers_(workers) {
  api.add({"/console/api/check", http::Match::Exact, {"POST"}, {"ui", "load"}, nullptr, {.opener = [this](auto& call) {
             return open(call);
           }}});
}

std::shared_ptr<http::BodySink> Check::open(http::Call& call) {
  auto upload = node_.begin_upload({.encoding = call.target.parameters.encoding});
  if (upload) return std::make_shared<Sink>(*this, call.exchange, *std::move(upload));
  return respond_error(api_, *call.exchange, 503, upload.error().text()), nullptr;
}

void Check::answer(http::Exchange& exchange, const http::Upload& upload, std::uint64_t bytes) const {
  if (!upload.is_image) {
    const std::optional<std::string> wrong = sql::syntax_error(upload.sql);
    return respond(api_, exchange, "sql", bytes, {}, wrong);
  }
  store::Store* const store = node_.store_if_open();
  if (store == nullptr) return respond_error(api_, exchange, 503, "this node is stopping");
  const std::string path = store->staging_dir() + "/" + upload.image.name();
  std::optional<std::int64_t> tables;
  if (const auto opened = sql::Connection::open(sql::Purpose::Image, {.path = path}))
    if (const auto count = (*opened)->number(
            "SELECT count(*) FROM sqlite_schema WHERE type='table' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'"))
      tables = *count;
  for (const char* end : {"", "-wal", "-shm"}) (void)store->disk().remove(path + end);  // nobody loads it
  respond(api_, exchange, "sqlite", bytes, tables, {});
}

}  // namespace rq::console
