#include "broker/model/task_terms.h"

#include <bit>

#include "common/coding.h"

namespace penstock::broker {
namespace {

template <class Value>
uint64_t ToBits(const Value& value) {
  return static_cast<uint64_t>(value);
}
// A number with few digits has its bits in front: turned round, they are a short varint.
uint64_t ToBits(double value) { return __builtin_bswap64(std::bit_cast<uint64_t>(value)); }
template <class Value>
uint64_t ToBits(const std::optional<Value>& value) {
  return ToBits(*value);
}

template <class Value>
void FromBits(uint64_t bits, Value* value) {
  *value = static_cast<Value>(bits);
}
void FromBits(uint64_t bits, double* value) { *value = std::bit_cast<double>(__builtin_bswap64(bits)); }
template <class Value>
void FromBits(uint64_t bits, std::optional<Value>* value) {
  FromBits(bits, &value->emplace());
}

}  // namespace

void EncodeTerms(const TaskTerms& terms, std::string* out) {
  static const TaskTerms plain;
  VisitTerms(
      [out](uint64_t number, const auto& value, const auto& of_plain) {
        if (value == of_plain) return;
        PutVarint(out, number);
        PutVarint(out, ToBits(value));
      },
      terms, plain);
}

bool DecodeTerms(std::string_view stored, TaskTerms* terms) {
  Decoder decoder(stored);
  while (!decoder.done()) {
    const uint64_t number = decoder.Varint();
    const uint64_t bits = decoder.Varint();
    VisitTerms(
        [&](uint64_t known, auto& value) {
          if (known == number) FromBits(bits, &value);
        },
        *terms);
  }
  const Backoff backoff = terms->retry.backoff.value_or(Backoff::kExponential);
  return decoder.ok() && backoff >= Backoff::kExponential && backoff <= Backoff::kFixed;
}

}  // namespace penstock::broker
