#include "worker/middleware_thread.h"

namespace penstock {

MiddlewareThread::MiddlewareThread() : thread_([this] { Serve(); }) {}

MiddlewareThread::~MiddlewareThread() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
    changed_.SignalAll();
  }
  thread_.join();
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
