// Variance and standard deviation (docs/develop/sql.md#statistics).
//
// The sums are exact. Rounded ones lose the variance of large values that are close together, and that of every window
// frame after a large value has left it.
#include <array>
#include <boost/multiprecision/cpp_int.hpp>
#include <cmath>
#include <cstdint>
#include <new>

#include "sql/functions.h"

namespace rq::sql {
namespace {

using Integer = boost::multiprecision::number<boost::multiprecision::cpp_int_backend<>, boost::multiprecision::et_off>;
using Wide = __uint128_t;

constexpr int kMantissaBits = 53;
constexpr int kScale = 1073 + kMantissaBits;  // every finite value is a mantissa times a power of 2 from -kScale on
constexpr int kValueBits = kScale + 1024;
constexpr int kDigitBits = 24;  // a digit needs no carry for 2^39 additions

// A fixed-point sum. All zero bytes: 0.
template <int Bits>
struct Sum {
  void add(int sign, Wide magnitude, int shift) {
    auto at = static_cast<std::size_t>(shift / kDigitBits);
    for (int skipped = shift % kDigitBits; magnitude != 0; skipped = 0) {
      digits.at(at++) += sign * static_cast<std::int64_t>((magnitude << skipped) & ((1U << kDigitBits) - 1));
      magnitude >>= kDigitBits - skipped;
    }
  }
  [[nodiscard]] Integer value() const {
    Integer total;
    for (std::size_t at = 0; at < digits.size(); ++at)
      if (digits[at] != 0) total += digits[at] * (Integer(1) << (at * kDigitBits));
    return total;
  }

  std::array<std::int64_t, Bits / kDigitBits + 1> digits;
};

struct Moments {
  Sum<kValueBits> values;
  Sum<2 * kValueBits> squares;
  std::int64_t count, infinite;
};

template <int Sign>
void count_value(sqlite3_context* context, int /*count*/, sqlite3_value** values) {
  const int type = sqlite3_value_numeric_type(values[0]);
  if (type == SQLITE_NULL) return;
  auto* const moments = static_cast<Moments*>(sqlite3_aggregate_context(context, sizeof(Moments)));
  if (moments == nullptr) return sqlite3_result_error_nomem(context);
  const double real = sqlite3_value_double(values[0]);
  (std::isinf(real) ? moments->infinite : moments->count) += Sign;
  if (std::isinf(real)) return;
  int exponent = kMantissaBits;
  const __int128_t mantissa = type == SQLITE_INTEGER
                                  ? sqlite3_value_int64(values[0])
                                  : static_cast<sqlite3_int64>(std::ldexp(std::frexp(real, &exponent), kMantissaBits));
  const auto magnitude = static_cast<Wide>(mantissa < 0 ? -mantissa : mantissa);
  const int shift = exponent - kMantissaBits + kScale;
  moments->values.add(mantissa < 0 ? -Sign : Sign, magnitude, shift);
  moments->squares.add(Sign, magnitude * magnitude, 2 * shift);
}

enum class Of : std::uint8_t { Population, Sample };
enum class Measure : std::uint8_t { Variance, Deviation };

double spread_of(const Moments& moments, std::int64_t degrees, Measure wanted) {
  constexpr int kGuardBits = 256;
  const Integer sum = moments.values.value();
  const Integer scaled = ((moments.count * moments.squares.value() - sum * sum) << kGuardBits) / moments.count /
                         degrees;
  if (scaled == 0) return 0;
  const int dropped = (static_cast<int>(msb(scaled)) - 62) & ~1;  // even, so that the root can halve it
  const bool inexact = static_cast<int>(lsb(scaled)) < dropped;
  const auto leading = static_cast<double>(static_cast<std::uint64_t>(scaled >> dropped) | (inexact ? 1U : 0U));
  const int exponent = dropped - kGuardBits - 2 * kScale;
  return wanted == Measure::Variance ? std::ldexp(leading, exponent) : std::ldexp(std::sqrt(leading), exponent / 2);
}

template <Of Values, Measure Wanted>
void spread(sqlite3_context* context) {
  const auto* const moments = static_cast<const Moments*>(sqlite3_aggregate_context(context, 0));
  const std::int64_t degrees = moments == nullptr ? 0 : moments->count - (Values == Of::Sample ? 1 : 0);
  if (degrees <= 0 || moments->infinite != 0) return;
  try {
    sqlite3_result_double(context, spread_of(*moments, degrees, Wanted));
  } catch (const std::bad_alloc&) {
    sqlite3_result_error_nomem(context);
  }
}

constexpr std::array kStatisticsFunctions = {
    Aggregate{"var_pop", count_value<1>, count_value<-1>, spread<Of::Population, Measure::Variance>},
    Aggregate{"var_samp", count_value<1>, count_value<-1>, spread<Of::Sample, Measure::Variance>},
    Aggregate{"stddev_pop", count_value<1>, count_value<-1>, spread<Of::Population, Measure::Deviation>},
    Aggregate{"stddev_samp", count_value<1>, count_value<-1>, spread<Of::Sample, Measure::Deviation>},
};

}  // namespace

std::span<const Aggregate> statistics_functions() { return kStatisticsFunctions; }

}  // namespace rq::sql
