// GET /licenses: the notices of everything that is part of this program.
#include "app/rqlited/licenses.h"


#include "app/rqlited/parts.h"

namespace rq::app {
namespace {

class Licenses final : public Part {
 public:
  void start(const Surroundings& around) override {
    const auto answer = [&api = around.api](http::Call& call) {
      api.respond(*call.exchange, 200, http::kPlainText, std::string(licenses()));
    };
    around.api.add({"/licenses", http::Match::Exact, {"GET"}, {"status"}, answer});
  }
};

}  // namespace

std::unique_ptr<Part> make_licenses() { return std::make_unique<Licenses>(); }

}  // namespace rq::app
