#include "ops/viewer.h"

namespace rq::ops {

void identify_viewer(const http::Api& api, const http::Call& call, std::function<void(const Viewer&)> done) {
  auth::Authority* const authority = api.authority();
  if (authority == nullptr) return done({});
  authority->identify(call.credentials.username, call.credentials.password,
                      [authority, done = std::move(done)](const Result<auth::Caller>& caller) {
                        done({caller ? *caller : authority->anybody()});
                      });
}

}  // namespace rq::ops
