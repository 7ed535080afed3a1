#include "store/gap.h"

#include <utility>

namespace rq::store {

bool knows_chain_after(const pb::ProofMark& mark, bool known_before, const OwnScrub& own) {
  if (mark.equal_index() == 0) return true;  // from a leader of an older version
  if (own.confirms({Index{mark.equal_index()}, mark.equal_hash()})) return true;
  return known_before && !mark.closes_gap();
}

bool BaselineCopy::begin(const CopyOrder& order, const OwnScrub& own, SteadyTime now) {
  if (active_ || now < retry_at_ || own.index != order.scrub.index || own.confirms(order.scrub)) return false;
  active_ = order;
  return true;
}

void BaselineCopy::abandon(std::string why, SteadyTime now) {
  if (!std::exchange(active_, std::nullopt)) return;
  error_ = std::move(why);
  retry_at_ = now + pauses_.next();
}

void BaselineCopy::replaced(RaftId source) {
  copied_ = active_ && active_->source == source ? active_->scrub : ScrubResult{};
  active_.reset();
  pauses_.reset();
  retry_at_ = {};
}

CopyReport BaselineCopy::report(SteadyTime now) const {
  return {.copying = active_.has_value(), .error = now < retry_at_ ? error_ : std::string(), .copied = copied_};
}

}  // namespace rq::store
