#include "worker/middleware_thread.h"

#include <cstddef>
#include <system_error>

namespace penstock {

// The middleware of up to 1,000 tasks is nested on one stack. Only the pages that it touches use memory.
constexpr size_t kMiddlewareStackBytes = 128 << 20;

MiddlewareThread::MiddlewareThread() {
  const auto serve = [](void* self) -> void* {
    static_cast<MiddlewareThread*>(self)->Serve();
    return nullptr;
  };
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, kMiddlewareStackBytes);
  const int error = pthread_create(&thread_, &attributes, serve, this);
  pthread_attr_destroy(&attributes);
  if (error != 0) throw std::system_error(error, std::generic_category(), "cannot start a thread for middleware");
}

MiddlewareThread::~MiddlewareThread() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
    changed_.SignalAll();
  }
  pthread_join(thread_, nullptr);
}

void MiddlewareThread::Run(const Job& middleware) {
  MutexLock lock(mu_);
  middleware_ = &middleware;
  changed_.SignalAll();
  while (middleware_ != nullptr) {
    if (handler_ != nullptr) {
      Perform(handler_);
    } else {
      changed_.Wait(mu_);
    }
  }
}

void MiddlewareThread::RunOnCaller(const Job& handler) {
  MutexLock lock(mu_);
  while (handler_ != nullptr) changed_.Wait(mu_);  // middleware may call `next` from several threads
  handler_ = &handler;
  changed_.SignalAll();
  while (handler_ == &handler) changed_.Wait(mu_);
}

void MiddlewareThread::Serve() {
  MutexLock lock(mu_);
  while (!stopping_) {
    if (middleware_ != nullptr) {
      Perform(middleware_);
    } else {
      changed_.Wait(mu_);
    }
  }
}

void MiddlewareThread::Perform(const Job*& job) {
  const Job& work = *job;
  mu_.Unlock();
  work();
  mu_.Lock();
  job = nullptr;
  changed_.SignalAll();
}

}  // namespace penstock
