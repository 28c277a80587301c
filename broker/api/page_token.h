#ifndef PENSTOCK_BROKER_API_PAGE_TOKEN_H_
#define PENSTOCK_BROKER_API_PAGE_TOKEN_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "google/protobuf/repeated_field.h"

namespace penstock::broker {

// Where the next page of a list begins: opaque to callers, hexadecimal digits. A forged one shows no more than a list
// shows anyway.
struct PageToken {
  uint8_t phase = 0;
  std::array<uint64_t, 3> place{};  // what the phase makes of it
  uint64_t filter = 0;              // of what the list shows (TaskFilter::hash); 0: it always shows all

  std::string ToString() const;
  // The empty text is the first page. InvalidArgument names page_token.
  static absl::StatusOr<PageToken> Parse(std::string_view text);

  friend bool operator==(const PageToken&, const PageToken&) = default;
};

// A page of a list ends here, whatever number of items was asked for: gRPC's clients take messages of up to 4 MiB
// unless they are told otherwise, and one item may be large.
inline constexpr size_t kPageBytes = 2 << 20;

// Adds an item for each view until the page is full: one at least, or a list would never end. Returns how many.
template <class Views, class Item, class Fill>
size_t FillPage(const Views& views, google::protobuf::RepeatedPtrField<Item>* page, Fill fill,
                size_t bytes_max = kPageBytes) {
  size_t bytes = 0;
  size_t added = 0;
  for (const auto& view : views) {
    Item* item = page->Add();
    fill(view, item);
    bytes += item->ByteSizeLong();
    if (added > 0 && bytes > bytes_max) {
      page->RemoveLast();
      break;
    }
    ++added;
  }
  return added;
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_PAGE_TOKEN_H_
