#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_DOCUMENT_KIND_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_DOCUMENT_KIND_H_

// Says what a file is that was given for JUnit XML and is something else.

#include <string>
#include <string_view>

namespace penstock::report {

// Of a document that is no XML, by its first bytes; empty when they tell nothing. `text` is the same in UTF-8.
std::string WhatElseBeginsWith(std::string_view bytes, std::string_view text);

// Of XML with another root element.
std::string WhatElseHasRoot(std::string_view root);

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_DOCUMENT_KIND_H_
