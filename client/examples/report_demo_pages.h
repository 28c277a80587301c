#ifndef PENSTOCK_CLIENT_EXAMPLES_REPORT_DEMO_PAGES_H_
#define PENSTOCK_CLIENT_EXAMPLES_REPORT_DEMO_PAGES_H_

// What report_demo calls the reports that it has made. Files may have any names, and the same ones in several folders.

#include <string>
#include <vector>

struct ReportPage {
  std::string title;  // UTF-8, at most 256 bytes
  std::string name;   // of the output file; no two pages share it
  std::string input;  // the name under which its JUnit file is uploaded; empty for the whole run
};

// A page for each file, and at last the one for all.
std::vector<ReportPage> PagesOf(const std::vector<std::string>& files);

#endif  // PENSTOCK_CLIENT_EXAMPLES_REPORT_DEMO_PAGES_H_
