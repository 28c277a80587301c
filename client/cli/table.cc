#include "client/cli/table.h"

#include <utf8proc.h>

#include <algorithm>
#include <cstddef>
#include <set>

#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

constexpr std::string_view kEllipsis = "\xe2\x80\xa6";
constexpr int kGap = 2;
constexpr std::string_view kReset = "\x1b[0m";

// How much of a name's end is shown unless names differ elsewhere: its beginning says more.
int UsualTail(int width) { return std::max(0, (width - 1) / 3); }

std::string_view SequenceOf(Style style) {
  switch (style) {
    case Style::kPlain:
      return "";
    case Style::kBold:
      return "\x1b[1m";
    case Style::kDim:
      return "\x1b[2m";
    case Style::kRed:
      return "\x1b[31m";
    case Style::kYellow:
      return "\x1b[33m";
    case Style::kGreen:
      return "\x1b[32m";
  }
  return "";
}

// Bytes of the UTF-8 character that `text` begins with; 0: none does.
size_t CharacterBytes(std::string_view text) {
  const auto first = static_cast<unsigned char>(text[0]);
  const size_t bytes = first < 0xc0 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  return IsUtf8(text.substr(0, bytes)) ? bytes : 0;
}

// C0, DEL, and C1, which some terminals obey too.
bool IsControl(std::string_view character) {
  const auto first = static_cast<unsigned char>(character[0]);
  return first < 0x20 || first == 0x7f || (first == 0xc2 && static_cast<unsigned char>(character[1]) < 0xa0);
}

// What changes the order of the text around it, or breaks its line: nothing that a cell or a line of text is made of.
bool MovesText(std::string_view character) {
  return (character >= "\xe2\x80\xa8" && character <= "\xe2\x80\xae") ||
         (character >= "\xe2\x81\xa6" && character <= "\xe2\x81\xa9");
}

struct Grapheme {
  std::string_view text;
  int width;
};

// Takes the first grapheme cluster of `text`, an invalid byte, or the whole escape sequence of a color.
Grapheme TakeGrapheme(std::string_view* text) {
  constexpr utf8proc_int32_t kEmojiPresentation = 0xFE0F;  // widens the character before it
  const auto take = [text](size_t size, int width) {
    const Grapheme taken = {text->substr(0, size), width};
    text->remove_prefix(size);
    return taken;
  };
  if (text->starts_with("\x1b[")) return take(std::min(text->find('m'), text->size() - 1) + 1, 0);
  const auto* const bytes = reinterpret_cast<const utf8proc_uint8_t*>(text->data());
  utf8proc_ssize_t size = 0;
  utf8proc_int32_t previous = 0;
  utf8proc_int32_t state = 0;
  int width = 0;
  while (size < std::ssize(*text)) {
    utf8proc_int32_t code = 0;
    const utf8proc_ssize_t length = utf8proc_iterate(bytes + size, std::ssize(*text) - size, &code);
    if (length <= 0 || (size > 0 && utf8proc_grapheme_break_stateful(previous, code, &state))) break;
    width += code == kEmojiPresentation ? 1 : utf8proc_charwidth(code);
    size += length;
    previous = code;
  }
  // A terminal draws a cluster in at most two columns.
  return size == 0 ? take(1, 1) : take(static_cast<size_t>(size), std::min(width, 2));
}

// The longest front of `text` that takes at most `columns`.
std::string_view Front(std::string_view text, int columns) {
  std::string_view rest = text;
  size_t size = 0;
  while (!rest.empty() && (columns -= TakeGrapheme(&rest).width) >= 0) size = text.size() - rest.size();
  return text.substr(0, size);
}

// The longest end of `text` that takes at most `columns`.
std::string_view Back(std::string_view text, int columns) {
  int width = WidthOf(text);
  while (width > columns) width -= TakeGrapheme(&text).width;
  return text;
}

std::string CutLine(std::string_view line, int columns) {
  if (WidthOf(line) <= columns) return std::string(line);
  const std::string_view front = Front(line, columns - 1);
  std::string result = std::string(front) + std::string(kEllipsis);
  // Colours that end behind the cut still end.
  for (std::string_view rest = line.substr(front.size()); !rest.empty();) {
    const std::string_view character = TakeGrapheme(&rest).text;
    if (character[0] == '\x1b') result += character;
  }
  return result;
}

bool IsName(std::string_view text) { return text.find_first_of(" ,") == std::string_view::npos; }

// Of a name both ends say something, of a sentence or a list its beginning. `tail`: columns of a name's end.
std::string CutCell(std::string_view text, int columns, int tail) {
  if (!IsName(text) || WidthOf(text) <= columns) return Cut(text, columns);
  const std::string_view back = Back(text, tail);
  return fmt::format("{}{}{}", Front(text, columns - 1 - WidthOf(back)), kEllipsis, back);
}

void AppendPadded(std::string_view text, int width, bool right, Style style, bool color, std::string* line) {
  const auto padding = static_cast<size_t>(std::max(0, width - WidthOf(text)));
  if (right) line->append(padding, ' ');
  *line += Paint(text, style, color);
  if (!right) line->append(padding, ' ');
}

}  // namespace

std::string Paint(std::string_view text, Style style, bool color) {
  if (!color || style == Style::kPlain || text.empty()) return std::string(text);
  return fmt::format("{}{}{}", SequenceOf(style), text, kReset);
}

std::string Printable(std::string_view text, bool lines) {
  std::string result;
  while (!text.empty()) {
    const size_t bytes = CharacterBytes(text);
    const std::string_view character = text.substr(0, std::max<size_t>(bytes, 1));
    if (bytes == 0) {
      result += fmt::format("\\x{:02x}", static_cast<unsigned char>(text[0]));
    } else if (character == "\n" || character == "\t" || character == "\r") {
      if (lines && character != "\r")
        result += character;
      else if (!lines)
        result += ' ';
    } else if (IsControl(character) || MovesText(character)) {
      for (char c : character) result += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
    } else {
      result += character;
    }
    text.remove_prefix(character.size());
  }
  return result;
}

bool IsText(std::string_view bytes) {
  while (!bytes.empty()) {
    const size_t size = CharacterBytes(bytes);
    if (size == 0) return false;
    const std::string_view character = bytes.substr(0, size);
    if (IsControl(character) && character != "\n" && character != "\t" && character != "\r") return false;
    bytes.remove_prefix(size);
  }
  return true;
}

int WidthOf(std::string_view text) {
  int width = 0;
  while (!text.empty()) width += TakeGrapheme(&text).width;
  return width;
}

std::string Cut(std::string_view text, int columns) {
  if (WidthOf(text) <= columns) return std::string(text);
  return columns <= 0 ? "" : fmt::format("{}{}", Front(text, columns - 1), kEllipsis);
}

std::string CutLines(std::string_view text, int columns) {
  if (columns <= 0) return std::string(text);
  std::string result;
  while (true) {
    const size_t end = std::min(text.find('\n'), text.size());
    result += CutLine(text.substr(0, end), columns);
    if (end == text.size()) return result;
    result += '\n';
    text.remove_prefix(end + 1);
  }
}

std::string Wrap(std::string_view text, int columns, int indent) {
  if (columns <= 0 || WidthOf(text) <= columns) return std::string(text);
  std::string result;
  int at = 0;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find(' ', begin + 1), text.size());
    // With the blank before it.
    std::string_view word = text.substr(begin, end - begin);
    if (at > 0 && at + WidthOf(word) > columns) {
      result += '\n' + std::string(static_cast<size_t>(indent), ' ');
      at = indent;
      word.remove_prefix(1);
    }
    result += word;
    at += WidthOf(word);
    if (end == text.size()) break;
    begin = end;
  }
  return result;
}

void Table::AddRow(std::vector<Cell> cells) {
  cells.resize(columns_.size(), Cell(""));
  for (Cell& cell : cells) cell.text = Printable(cell.text);
  rows_.push_back(std::move(cells));
}

void Table::Add(const Row& row) {
  SetColumns(row);
  std::vector<Cell> cells;
  for (const ColumnCell& entry : row) cells.push_back(entry.cell);
  AddRow(std::move(cells));
}

void Table::SetColumns(const Row& row) {
  columns_.clear();
  for (const ColumnCell& entry : row) columns_.push_back(entry.column);
}

std::vector<int> Table::Widths(const TableOptions& options) const {
  std::vector<int> wanted(columns_.size());
  for (size_t i = 0; i < columns_.size(); ++i) {
    if (options.headers) wanted[i] = WidthOf(columns_[i].title);
    for (const auto& row : rows_) wanted[i] = std::max(wanted[i], WidthOf(row[i].text));
    const auto is_zero = [i](const std::vector<Cell>& row) { return row[i].text == "0"; };
    if (columns_[i].hide_zeros && std::all_of(rows_.begin(), rows_.end(), is_zero)) wanted[i] = -1;
    const auto is_dash = [i](const std::vector<Cell>& row) { return row[i].text == "-"; };
    if (columns_[i].hide_dashes && std::all_of(rows_.begin(), rows_.end(), is_dash)) wanted[i] = -1;
  }
  std::vector<int> first_that_fit;
  while (true) {
    std::vector<int> widths = wanted;
    if (options.columns <= 0) return widths;
    const bool fits = Shrink(options, &widths);
    // Rows that nobody can tell apart are of no use: other columns give way.
    if (fits && TailOf(0, widths[0])) return widths;
    if (fits && first_that_fit.empty()) first_that_fit = widths;
    // What a column leaves when it goes is the others' again.
    size_t dropped = columns_.size();
    for (size_t i = 0; i < columns_.size(); ++i) {
      if (columns_[i].optional == 0 || wanted[i] < 0) continue;
      if (dropped == columns_.size() || columns_[i].optional <= columns_[dropped].optional) dropped = i;
    }
    if (dropped == columns_.size()) return first_that_fit.empty() ? widths : first_that_fit;
    wanted[dropped] = -1;
  }
}

std::optional<int> Table::TailOf(size_t column, int width) const {
  if (width <= 0) return 0;
  std::set<std::string_view> names;
  for (const auto& row : rows_) {
    const std::string& text = row[column].text;
    if (IsName(text) && WidthOf(text) > width) names.insert(text);
  }
  const int usual = UsualTail(width);
  for (int step = 0; step < width; ++step) {
    for (const int tail : {usual + step, usual - step}) {
      if (tail < 0 || tail >= width) continue;
      std::set<std::string> cut;
      const auto is_new = [&](std::string_view name) { return cut.insert(CutCell(name, width, tail)).second; };
      if (std::all_of(names.begin(), names.end(), is_new)) return tail;
    }
  }
  return std::nullopt;
}

bool Table::Shrink(const TableOptions& options, std::vector<int>* widths) const {
  int too_wide = options.indent - kGap - options.columns;
  for (int width : *widths) too_wide += width < 0 ? 0 : width + kGap;
  // The widest of those that may shrink gives a column, until all fits.
  for (; too_wide > 0; --too_wide) {
    int* widest = nullptr;
    for (size_t i = 0; i < columns_.size(); ++i) {
      const int least = std::max(columns_[i].shrink_to, options.headers ? WidthOf(columns_[i].title) : 1);
      int& width = (*widths)[i];
      if (columns_[i].shrink_to > 0 && width > least && (widest == nullptr || width > *widest)) widest = &width;
    }
    if (widest == nullptr) return false;
    --*widest;
  }
  return true;
}

std::string Table::Render(const TableOptions& options) const {
  const std::vector<int> widths = Widths(options);
  std::vector<int> tails;
  for (size_t i = 0; i < columns_.size(); ++i) tails.push_back(TailOf(i, widths[i]).value_or(UsualTail(widths[i])));
  std::string result;
  const auto add_line = [&](const auto& cell_of) {
    std::string line;
    size_t end = 0;  // of the last cell that is not blank
    for (size_t i = 0; i < columns_.size(); ++i) {
      if (widths[i] < 0) continue;
      const Cell cell = cell_of(i);
      line.append(line.empty() ? static_cast<size_t>(options.indent) : kGap, ' ');
      const std::string text = CutCell(cell.text, widths[i], tails[i]);
      const size_t before = line.size();
      AppendPadded(text, widths[i], columns_[i].right, cell.style, options.color, &line);
      if (!text.empty()) end = columns_[i].right ? line.size() : before + Paint(text, cell.style, options.color).size();
    }
    line.resize(end);
    result += CutLines(line, options.columns);
    result += '\n';
  };
  if (options.headers) add_line([&](size_t i) { return Cell(columns_[i].title, Style::kBold); });
  for (const auto& row : rows_) {
    add_line([&](size_t i) { return row[i]; });
  }
  return result;
}

}  // namespace penstock::cli
