#ifndef PENSTOCK_BROKER_API_OWN_CALL_H_
#define PENSTOCK_BROKER_API_OWN_CALL_H_

#include <functional>
#include <memory>
#include <utility>

#include "broker/api/methods.h"

namespace penstock::broker {

// A call that the broker makes itself, and never leaves. Owns itself until its end.
class OwnCall final : public Call {
 public:
  using Done = std::function<void(const absl::Status&)>;

  OwnCall(Caller caller, absl::Duration patience, Done done)
      : caller_(std::move(caller)), patience_(patience), done_(std::move(done)) {}

  Caller caller() const override { return caller_; }
  bool has_conditions() const override {
    return caller_.read_only || caller_.dashboard || caller_.max_age > absl::ZeroDuration();
  }
  absl::Duration Patience() const override { return patience_; }
  bool IsGone() const override { return false; }
  void WakeAfter(absl::Duration, std::function<void()>) override {}
  void End(const absl::Status& status) override {
    const std::unique_ptr<OwnCall> self(this);
    done_(status);
  }

 private:
  const Caller caller_;
  const absl::Duration patience_;
  const Done done_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_OWN_CALL_H_
