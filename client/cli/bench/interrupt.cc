#include "client/cli/bench/interrupt.h"

#include <unistd.h>

#include <atomic>

namespace penstock::cli {
namespace {

std::atomic<int> noted = 0;

void Note(int number) {
  if (noted.exchange(number) != 0) _exit(128 + number);
}

}  // namespace

Interrupt::Interrupt() : before_int_(std::signal(SIGINT, Note)), before_term_(std::signal(SIGTERM, Note)) {}

Interrupt::~Interrupt() {
  std::signal(SIGINT, before_int_);
  std::signal(SIGTERM, before_term_);
  noted = 0;
}

int Interrupt::number() { return noted; }

}  // namespace penstock::cli
