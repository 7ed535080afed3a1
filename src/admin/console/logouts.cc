#include "console/logouts.h"

#include <utility>

#include "base/log.h"

namespace rq::console {
namespace {

constexpr std::size_t kFileBytesMax = 16u << 20;
constexpr auto kToldWithin = std::chrono::seconds(2), kAskedWithin = std::chrono::seconds(5);

void put(const std::vector<auth::EndedSession>& ended, google::protobuf::RepeatedPtrField<pb::Logout>& out) {
  for (const auth::EndedSession& one : ended) {
    pb::Logout& told = *out.Add();
    told.set_id(one.id);
    told.set_until(one.until);
  }
}

}  // namespace

Logouts::Logouts(auth::Sessions& sessions, Live& live, io::Disk& disk, Workers& workers, std::string path)
    : sessions_(sessions), live_(live), disk_(disk), workers_(workers), path_(std::move(path)) {
  const Result<std::string> file = io::read_file(disk_, path_, kFileBytesMax);
  pb::LookRequest saved;
  if (file && saved.ParseFromString(*file))
    learn(saved.ended());
  else if (file || file.error().code != Errc::NotFound)
    log::warn("console", "cannot read the list of logouts, so ended sessions may be accepted until they expire: " +
                               (file ? path_ + " is corrupt" : file.error().text()));
  live_.tell_also([this](const pb::LookRequest& request, pb::LookResponse& out) {
    learn(request.ended());
    if (request.logouts()) put(sessions_.ended(), *out.mutable_ended());
  });
  live_.now_and_then([this] { exchange(kAskedWithin, [] {}); });
}

void Logouts::end(const http::SessionCookie& session, std::chrono::seconds time, std::function<void()> done) {
  if (!sessions_.end(session.username, session.token, time)) return done();
  save();
  exchange(kToldWithin, std::move(done));
}

void Logouts::exchange(std::chrono::nanoseconds within, std::function<void()> done) {
  pb::LookRequest request;
  request.set_logouts(true);
  put(sessions_.ended(), *request.mutable_ended());
  live_.members().ask_all(request, within, [this, done = std::move(done)](const std::vector<Answer>& answers) {
    for (const Answer& answer : answers)
      if (answer.said) learn(answer.said->ended());
    done();
  });
}

void Logouts::learn(const google::protobuf::RepeatedPtrField<pb::Logout>& ended) {
  std::vector<auth::EndedSession> told;
  for (const pb::Logout& one : ended) told.push_back({one.id(), one.until()});
  if (!told.empty() && sessions_.learn(told)) save();
}

void Logouts::save() const {
  (void)workers_.post([this] {
    pb::LookRequest all;
    put(sessions_.ended(), *all.mutable_ended());
    const Result<> saved = io::write_file_atomically(disk_, path_, all.SerializeAsString());
    if (!saved) log::warn("console", "cannot save the list of logouts: " + saved.error().text());
  });
}

}  // namespace rq::console
