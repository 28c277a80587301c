#ifndef PENSTOCK_CLIENT_BLOCKING_CALL_H_
#define PENSTOCK_CLIENT_BLOCKING_CALL_H_

#include <utility>

namespace penstock {

class Client;

// Tells a client that this thread will wait for its next asynchronous call, whose callback only fulfills a promise. A
// client that is wrapped by another is not told, because the wrapper does not expect the call to block.
class BlockingCall {
 public:
  explicit BlockingCall(const Client* client) { client_ = client; }
  ~BlockingCall() { client_ = nullptr; }
  BlockingCall(const BlockingCall&) = delete;
  BlockingCall& operator=(const BlockingCall&) = delete;

  // Call it before middleware, which may use the client too.
  static bool Consume(const Client* client) { return std::exchange(client_, nullptr) == client; }

 private:
  static inline thread_local const Client* client_ = nullptr;
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_BLOCKING_CALL_H_
