#include "client/examples/report_demo_pages.h"

#include <cctype>
#include <filesystem>
#include <map>
#include <set>

#include "common/utf8.h"
#include "fmt/core.h"

namespace {

namespace fs = std::filesystem;

std::string WithoutExtension(const std::string& file) { return fs::path(file).replace_extension().string(); }

// As few of each path's last parts as tell the files apart: "a/junit" and "b/junit".
std::vector<std::string> TitlesOf(const std::vector<std::string>& files) {
  std::map<std::string, std::set<std::string>> alike;  // but for what they end in
  for (const std::string& file : files) alike[WithoutExtension(file)].insert(file);
  std::vector<std::string> titles;
  std::vector<fs::path> folders;  // in front of each title
  for (const std::string& file : files) {
    const fs::path path(file);
    titles.push_back((alike[WithoutExtension(file)].size() > 1 ? path.filename() : path.stem()).string());
    folders.push_back(path.parent_path());
  }
  for (bool changed = true; changed;) {
    changed = false;
    std::map<std::string, std::set<std::string>> called;
    for (size_t i = 0; i < files.size(); ++i) called[titles[i]].insert(files[i]);
    for (size_t i = 0; i < files.size(); ++i) {
      if (called[titles[i]].size() == 1 || !folders[i].has_filename()) continue;
      titles[i] = folders[i].filename().string() + "/" + titles[i];
      folders[i] = folders[i].parent_path();
      changed = true;
    }
  }
  return titles;
}

// What is no UTF-8 is taken for Latin-1. The end of a long title tells more than its beginning.
std::string ToTitle(const std::string& text) {
  constexpr size_t kSizeMax = 256;
  std::string title;
  if (penstock::IsUtf8(text)) {
    title = text;
  } else {
    for (const unsigned char c : text) {
      if (c >= 0x80) title += static_cast<char>(0xC0 | c >> 6);
      title += static_cast<char>(c < 0x80 ? c : 0x80 | (c & 0x3F));
    }
  }
  if (title.size() > kSizeMax) title.erase(0, title.size() - kSizeMax);
  while (!penstock::IsUtf8(title)) title.erase(0, 1);  // cut within a character
  return title;
}

// Letters and digits stay: they are the same in every shell and URL.
std::string NameOf(const std::string& title, std::set<std::string>* taken) {
  constexpr size_t kSizeMax = 100;
  std::string name;
  for (const unsigned char c : title) {
    if (c < 0x80 && (std::isalnum(c) != 0 || c == '_' || (c == '.' && !name.empty()))) {
      name += static_cast<char>(c);
    } else if (!name.empty() && name.back() != '-') {
      name += '-';
    }
  }
  if (name.size() > kSizeMax) name.resize(kSizeMax);
  while (!name.empty() && name.back() == '-') name.pop_back();
  if (name.empty()) name = "report";
  std::string free = name;
  for (int i = 2; !taken->insert(free).second; ++i) free = fmt::format("{}-{}", name, i);
  return free;
}

}  // namespace

std::vector<ReportPage> PagesOf(const std::vector<std::string>& files) {
  std::set<std::string> taken;
  const std::string all = "The whole run";
  const std::string all_name = NameOf(all, &taken);
  std::vector<ReportPage> pages;
  const std::vector<std::string> titles = TitlesOf(files);
  for (size_t i = 0; i < files.size(); ++i) {
    const std::string title = ToTitle(titles[i]);
    const std::string name = NameOf(title, &taken);
    pages.push_back({title, name + ".html", name + ".xml"});
  }
  pages.push_back({all, all_name + ".html", ""});
  return pages;
}
