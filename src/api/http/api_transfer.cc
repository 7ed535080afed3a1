// The database as a whole: GET /db/backup, POST /db/load, POST /boot (docs/reference/http.md#dbload-boot-dbbackup).
#include <mutex>

#include "base/go_text.h"
#include "base/letters.h"
#include "base/strings.h"
#include "command/render.h"
#include "http/api_answers.h"
#include "http/load_script.h"

namespace rq::http {
namespace {

constexpr std::size_t kBootHeader = 32;  // so much shows whether it is an image

BackupQuery query_of(const Parameters& parameters) {
  const std::string format = lower_case(parameters.fmt);
  const std::vector<std::string_view> tables = list_items(parameters.tables, " \t\r\n");
  BackupQuery query{.vacuum = parameters.vacuum,
                    .compress = parameters.compress,
                    .here = parameters.no_leader,
                    .tables = {tables.begin(), tables.end()}};
  if (format == "sql") query.format = BackupQuery::Format::Sql;
  if (format == "delete") query.format = BackupQuery::Format::Delete;
  return query;
}

constexpr auto kGoneEvery = std::chrono::milliseconds(500);

// A backup whose first piece isn't here yet. That may take long (a VACUUM): it is given up when nobody waits for it any
// more.
class FirstPiece : public std::enable_shared_from_this<FirstPiece> {
 public:
  explicit FirstPiece(std::shared_ptr<ByteSource> source) : source_(std::move(source)) {}
  // Null: given up.
  std::shared_ptr<ByteSource> take() {
    const std::lock_guard lock(mutex_);
    over_ = true;
    return std::move(source_);
  }
  void watch(const std::shared_ptr<Exchange>& exchange) {  // net thread
    {
      const std::lock_guard lock(mutex_);
      if (over_) return;
    }
    if (exchange->client_gone()) return void(take());
    exchange->after(kGoneEvery, [weak = weak_from_this(), exchange] {
      if (const auto self = weak.lock()) self->watch(exchange);
    });
  }

 private:
  std::mutex mutex_;  // guards what follows
  std::shared_ptr<ByteSource> source_;
  bool over_ = false;
};

// wget resumes a broken download with "Range: bytes=N-". Given 200 it skips N bytes and appends the rest, which splices
// two states of the database into one file; given 416 it reports that the file is complete.
constexpr std::string_view kNoResume =
    "a backup cannot be resumed, because each request copies the current state of the database; "
    "delete the partial file and download it again";

bool resumes(std::string_view range) {
  constexpr std::string_view kUnit = "bytes=";
  if (!range.starts_with(kUnit) || !range.ends_with('-')) return false;
  return range.substr(kUnit.size()).find_first_not_of("0-") != std::string_view::npos;
}

// The size of a database file according to its header (https://sqlite.org/fileformat2.html#the_database_header).
// 0 for SQL text and gzip, and if the header's page count is not valid.
std::uint64_t size_of_database(std::string_view start) {
  constexpr std::size_t kPageSize = 16, kChangeCounter = 24, kPageCount = 28, kValidFor = 92, kHeaderBytes = 100;
  if (start.size() < kHeaderBytes || !start.starts_with("SQLite format 3")) return 0;
  const auto number = [start](std::size_t at, std::size_t size) { return big_endian(start.substr(at, size)); };
  if (number(kChangeCounter, 4) != number(kValidFor, 4)) return 0;
  const std::uint64_t page = number(kPageSize, 2);
  return (page == 1 ? 65536 : page) * number(kPageCount, 4);
}

// Of the parameter if_data_version. 0: it is absent or invalid.
std::uint64_t required_version(const Parameters& parameters) {
  return to_number<std::uint64_t>(parameters.if_data_version.value_or(""), 16).value_or(0);
}

int status_of_backup(const Error& error, bool redirect) {
  switch (error.code) {
    case Errc::LeaderNotFound:
      return redirect ? 500 : 503;
    case Errc::Unauthorized:
      return 401;
    case Errc::Busy:
      return 503;
    default:
      return 500;
  }
}

}  // namespace

void Api::backup(Call& call) {
  metrics_.counter("http", "backups").add();
  if (resumes(call.exchange->request.rare().range)) return respond_error(*call.exchange, 400, kNoResume);
  const BackupQuery query = query_of(call.target.parameters);
  const std::string_view type = query.format == BackupQuery::Format::Sql ? "Content-Type: application/sql\r\n"
                                                                         : "Content-Type: application/octet-stream\r\n";
  const bool redirect = call.target.parameters.redirect;
  const auto failed = [this, exchange = call.exchange, redirect](const Error& error) {
    if (error.code == Errc::LeaderNotFound) metrics_.counter("http", "leader_not_found").add();
    respond_error(*exchange, status_of_backup(error, redirect), error.text());
  };
  // Nothing is sent before the first piece is here: what fails until then is an answer like any other, and a backup of
  // one piece gets a length.
  backend_.backup(query, routing(call),
                  [this, exchange = call.exchange, path = call.target.raw_path, raw_query = call.target.raw_query, type,
                   failed](BackupReply&& reply) {
                    if (!reply.redirect_to.empty())
                      return respond(*exchange, 301, type, {}, location_of(reply.redirect_to, path, raw_query));
                    if (reply.failure) return failed(*reply.failure);
                    const std::shared_ptr<ByteSource> opened = std::move(reply.source);
                    const auto waiting = std::make_shared<FirstPiece>(opened);
                    exchange->on_net_thread([waiting, exchange] { waiting->watch(exchange); });
                    opened->next([this, exchange, waiting, type, failed,
                                  version = reply.data_version](Result<Piece> first) {
                      std::shared_ptr<ByteSource> source = waiting->take();
                      if (!first) return failed(first.error());
                      // or a part would pass for the whole
                      if (!first->last && !source) return failed({Errc::Canceled, "the client disconnected"});
                      std::function<bool()> revoked = revocation_check(*exchange);
                      if (revoked && revoked()) return respond_empty(*exchange, 401, false);
                      Response response{
                          .status = 200, .headers = headers_for(*exchange, type), .body = std::move(first->bytes)};
                      if (version != 0) response.headers += "X-Rqlite-Data-Version: " + hex_text(version) + "\r\n";
                      if (!first->last) {
                        response.more = std::move(source);
                        if (const std::uint64_t size = size_of_database(response.body); size > response.body.size())
                          response.total_bytes = size;
                        response.revoked = std::move(revoked);
                      }
                      exchange->respond(std::move(response));
                    });
                  });
}

void Api::dump(Call& call) {
  // The client expects the data of one tenant, and would get that of all.
  if (const std::string& name = call.exchange->request.rare().libsql_namespace;
      !name.empty() && name != "default" && name != options_.database)
    return respond_error(*call.exchange, 400, "namespaces are not supported; remove x-namespace to dump the database");
  if (("&" + std::string(call.target.raw_query)).find("&preserve_row_ids=true") != std::string::npos)
    return respond_error(*call.exchange, 400,
                         "preserve_row_ids is not supported; GET /db/backup returns a database file with its rowids");
  call.target.parameters.fmt = "sql";
  backup(call);
}

// The body of a load or a boot on its way to the staging folder, and what becomes of it.
class Api::Replacement final : public BodySink, public std::enable_shared_from_this<Replacement> {
 public:
  Replacement(Api& api, Call call, bool boot, std::shared_ptr<UploadWriter> upload)
      : api_(api), call_(std::move(call)), boot_(boot), upload_(std::move(upload)),
        revoked_(api.revocation_check(*call_.exchange)) {}

  void write(std::string&& piece, std::function<void()> taken) override {
    if (refused_as_revoked()) return taken();
    const bool decides = boot_ && bytes_ < kBootHeader && bytes_ + piece.size() >= kBootHeader;
    bytes_ += piece.size();
    upload_->write(std::move(piece), [self = shared_from_this(), decides, taken](const Result<>& result) {
      if (!result)
        self->refuse(result.error());
      else if (decides)
        self->may_boot();
      taken();
    });
  }

  void end() override {
    if (refused_as_revoked()) return;
    if (boot_ && bytes_ >= kBootHeader && !may_boot()) return;  // again: much time may have passed
    upload_->finish([self = shared_from_this()](Result<Upload> upload) {
      if (!upload) return self->refuse(upload.error());
      if (!upload->is_image && self->call_.target.parameters.if_data_version)
        return self->refuse({Errc::BadRequest, "if_data_version applies only to a database file; remove it for SQL"});
      self->exchange().effect.reset();  // from here on, a failure may follow the proposal
      if (upload->is_image) return self->load(upload->image, upload->warning);
      self->exchange().memory = std::move(upload->memory);
      self->run(std::move(upload->sql));
    });
  }

 private:
  Exchange& exchange() const { return *call_.exchange; }
  std::uint32_t render() const {
    return render_of(call_.target.parameters) & (command::kPretty | command::kTimings | command::kExact);
  }
  bool refused_as_revoked() {
    if (!revoked_ || !revoked_()) return false;
    api_.respond_empty(exchange(), 401, false);
    return true;
  }
  bool may_boot() {
    const Result<> may = api_.backend_.may_boot();
    if (!may) api_.respond_error(exchange(), 503, may.error().text());
    return may.has_value();
  }

  void refuse(const Error& error) {
    switch (error.code) {
      case Errc::Truncated:
        return api_.respond_error(exchange(), 503, error.text());
      case Errc::Corrupt:
        return api_.respond_error(exchange(), boot_ ? 400 : 500,
                                  (boot_ ? "" : "error swapping databases: ") + error.text());
      case Errc::BadRequest:
        return api_.respond_error(exchange(), 400, error.text());
      // as of a text that fails
      case Errc::Sql:
        return api_.respond(exchange(), 200, kPlainText, command::render_body({.error = error.text()}, render()),
                            api_.effect_headers(WriteEffect::None));
      case Errc::TooLarge:
        return api_.respond_error(exchange(), 413, error.text());
      case Errc::Busy:
        return api_.respond_busy(exchange(), error.text());
      default:
        return api_.respond_error(exchange(), 500, error.text());
    }
  }

  void load(const pb::LoadImage& image, const std::string& warning) {
    api_.backend_.load_image(
        image, required_version(call_.target.parameters), api_.routing(call_),
        [self = shared_from_this(), warning](const Result<Index>& result, const std::string& served_by) {
          result ? self->loaded(served_by, warning) : self->load_failed(result.error());
        });
  }

  void loaded(const std::string& served_by, const std::string& warning) {
    const std::string headers = warning.empty() ? "" : "X-Rqlite-Warning: " + header_value(warning) + "\r\n";
    if (boot_) {
      api_.metrics_.counter("store", "num_boots").add();
      return api_.respond(exchange(), 200, {}, {}, headers);
    }
    api_.respond(exchange(), 200, kPlainText, command::render_body({.warning = warning}, render() & command::kPretty),
                 "X-Rqlite-Served-By: " + header_value(served_by) + "\r\n" + headers);
  }

  void load_failed(const Error& error) {
    exchange().effect = error.effect;
    const auto respond = [&](int status, std::string_view text) { api_.respond_error(exchange(), status, text); };
    switch (error.code) {
      case Errc::LeaderNotFound:
      case Errc::NotLeader:
        return respond(503, boot_ ? "not leader" : "leader not found");
      case Errc::Unauthorized:
        return respond(401, "remote load not authorized");
      case Errc::TransactionConflict:
        return respond(412, error.text());
      case Errc::TooLarge:
        return respond(413, error.text());
      case Errc::Busy:
        return respond(503, error.text());
      default:
        return respond(500, error.text());
    }
  }

  void run(std::string&& text) {
    auto sql = std::make_shared<DbCall>(api_, call_, kPlainText);
    sql->request.set_render(render());
    sql->options.cancel_key = call_.target.parameters.options.cancel_key;
    sql->routing = api_.routing(call_);
    sql->net_thread = exchange().net_thread;
    api_.backend_.sql(load_script(std::move(text), api_.backend_.enforces_foreign_keys(), std::move(sql)));
  }

  Api& api_;
  const Call call_;
  const bool boot_;
  const std::shared_ptr<UploadWriter> upload_;
  const std::function<bool()> revoked_;
  std::size_t bytes_ = 0;
};

std::shared_ptr<BodySink> Api::load(Call& call) {
  metrics_.counter("http", "loads").add();
  const Result<std::string> url = backend_.leader_url();
  const bool redirect = call.target.parameters.redirect;
  const std::string no_effect = effect_headers(WriteEffect::None);
  if (!url && url.error().code == Errc::NotOpen)
    return respond(*call.exchange, 200, kJson, command::render_body({.error = url.error().text()}, 0), no_effect),
           nullptr;
  if (!url) {
    metrics_.counter("http", "leader_not_found").add();
    return respond_error(*call.exchange, redirect ? 500 : 503, url.error().text()), nullptr;
  }
  if (redirect && !url->empty())
    return respond(*call.exchange, 301, {}, {},
                   location_of(*url, call.target.raw_path, call.target.raw_query) + no_effect),
           nullptr;
  return replace(call, false);
}

std::shared_ptr<BodySink> Api::boot(Call& call) {
  metrics_.counter("http", "boot").add();
  return replace(call, true);
}

std::shared_ptr<BodySink> Api::replace(Call& call, bool boot) {
  // Silence would be taken for a promise.
  if (call.exchange->request.idempotency_key)
    return respond_error(
               *call.exchange, 400,
               "Idempotency-Key cannot be used with a load, because loads are not deduplicated; remove the header"),
           nullptr;
  if (!call.target.parameters.tx.empty())
    return respond_error(*call.exchange, 400, "a load cannot be part of a transaction; remove the tx parameter"),
           nullptr;
  if (call.target.parameters.if_data_version && required_version(call.target.parameters) == 0)
    return respond_error(*call.exchange, 400,
                         "if_data_version is not valid; use the header X-Rqlite-Data-Version of GET /db/backup"),
           nullptr;
  Result<std::shared_ptr<UploadWriter>> upload = backend_.begin_upload(
      {.encoding = call.target.parameters.encoding, .images_only = boot});
  if (upload) return std::make_shared<Replacement>(*this, std::move(call), boot, *std::move(upload));
  const Error& error = upload.error();
  if (error.code == Errc::NotOpen)
    return respond_error(*call.exchange, boot ? 503 : 500, boot ? error.text() : "store not ready"), nullptr;
  if (error.code == Errc::Busy) return respond_busy(*call.exchange, error.text()), nullptr;
  return respond_error(*call.exchange, 500, error.text()), nullptr;
}

}  // namespace rq::http
