#include "worker/examples/report/report_charts.h"

#include <algorithm>
#include <iterator>
#include <string_view>
#include <utility>
#include <vector>

#include "common/units.h"
#include "fmt/format.h"
#include "worker/examples/report/html_text.h"

namespace penstock::report {
namespace {

std::string InWords(const Totals& totals) {
  return fmt::format("{} passed, {} failed, {} with errors, {} skipped", FormatCount(totals.passed),
                     FormatCount(totals.failures), FormatCount(totals.errors), FormatCount(totals.skipped));
}

struct Part {
  std::string_view css_class;
  double length;
};

// The outcomes that there are, `whole` long in all. Each is at least `least` long, so that one failure among thousands
// is seen; the longest part gives way.
std::vector<Part> PartsOf(const Totals& totals, double whole, double least) {
  std::vector<Part> parts;
  double sum = 0;
  for (const auto& [css_class, count] : {std::pair("passed", totals.passed), std::pair("failed", totals.failures),
                                         std::pair("error", totals.errors), std::pair("skipped", totals.skipped)}) {
    if (count == 0) continue;
    const double length = whole * static_cast<double>(count) / static_cast<double>(totals.tests);
    parts.push_back({css_class, std::max(least, length)});
    sum += parts.back().length;
  }
  const auto longest =
      std::max_element(parts.begin(), parts.end(), [](const Part& a, const Part& b) { return a.length < b.length; });
  if (longest != parts.end()) longest->length -= sum - whole;
  return parts;
}

}  // namespace

std::string OutcomeRing(const Totals& totals) {
  // Arcs are dashes on one circle: a stroke of the ring's width, the part's length drawn and the rest left out.
  constexpr double kRadius = 68, kStroke = 24, kRound = 2 * 3.14159265358979323846 * kRadius;
  std::string svg = fmt::format(
      "<svg viewBox=\"0 0 172 172\" role=\"img\" aria-labelledby=\"ring-title ring-desc\">"
      "<title id=\"ring-title\">Outcomes</title><desc id=\"ring-desc\">{}</desc>\n"
      "<circle class=\"ring track\" cx=\"86\" cy=\"86\" r=\"{}\" stroke-width=\"{}\"/>\n",
      InWords(totals), kRadius, kStroke);
  const std::vector<Part> parts = PartsOf(totals, kRound, 4);
  const double gap = parts.size() == 1 ? 0 : 1.5;  // between neighbours
  double begin = 0;
  for (const Part& part : parts) {
    Print(&svg,
          "<circle class=\"ring {}\" cx=\"86\" cy=\"86\" r=\"{}\" stroke-width=\"{}\" "
          "stroke-dasharray=\"{:.2f} {:.2f}\" stroke-dashoffset=\"{:.2f}\" transform=\"rotate(-90 86 86)\"/>\n",
          part.css_class, kRadius, kStroke, part.length - gap, kRound - part.length + gap, -begin);
    begin += part.length;
  }
  const double rate = totals.pass_rate();
  Print(&svg,
        "<text x=\"86\" y=\"88\" text-anchor=\"middle\" font-size=\"25\" font-weight=\"600\">{}</text>"
        "<text class=\"axis\" x=\"86\" y=\"107\" text-anchor=\"middle\" font-size=\"13\">passed</text>\n</svg>",
        rate < 0 ? "–" : EscapeHtml(ShowPercent(rate)));
  return svg;
}

std::string DurationColumns(const DurationHistogram& histogram) {
  constexpr double kLeft = 6, kColumn = 40, kGap = 2, kBase = 138, kHeight = 112;
  constexpr auto& kBounds = DurationHistogram::kBounds;
  const uint64_t most = *std::max_element(histogram.counts.begin(), histogram.counts.end());
  std::string words, columns;
  double x = kLeft;
  for (size_t i = 0; i < histogram.counts.size(); ++i, x += kColumn) {
    const bool is_last = i == std::size(kBounds);
    if (const uint64_t count = histogram.counts[i]; count > 0) {
      const double height = std::max(2.0, kHeight * static_cast<double>(count) / static_cast<double>(most));
      Print(&columns,
            "<rect class=\"bar\" x=\"{:.1f}\" y=\"{:.2f}\" width=\"{:.1f}\" height=\"{:.2f}\" rx=\"2\"/>"
            "<text x=\"{:.1f}\" y=\"{:.2f}\" text-anchor=\"middle\" font-size=\"11\">{}</text>\n",
            x + kGap, kBase - height, kColumn - 2 * kGap, height, x + kColumn / 2, kBase - height - 5,
            FormatCount(count));
      Print(&words, "{}{} {}: {}", words.empty() ? "" : ", ", is_last ? "from" : "under",
            kBounds[is_last ? i - 1 : i].first, FormatCount(count));
    }
    if (is_last) continue;
    Print(&columns,
          "<line class=\"rule\" x1=\"{0:.1f}\" y1=\"{1}\" x2=\"{0:.1f}\" y2=\"{2}\"/>"
          "<text class=\"axis\" x=\"{0:.1f}\" y=\"156\" text-anchor=\"middle\" font-size=\"11\">{3}</text>\n",
          x + kColumn, kBase, kBase + 5, kBounds[i].first);
  }
  return fmt::format(
      "<svg class=\"histogram\" viewBox=\"0 0 332 162\" role=\"img\" aria-labelledby=\"columns-title columns-desc\">"
      "<title id=\"columns-title\">How long the tests took</title><desc id=\"columns-desc\">{0}</desc>\n{1}"
      "<line class=\"rule\" x1=\"{2}\" y1=\"{3}\" x2=\"326\" y2=\"{3}\"/>\n</svg>",
      words.empty() ? "no test ran" : words, columns, kLeft, kBase + 0.5);
}

std::string OutcomeStrip(const Totals& totals, double part_of_longest) {
  std::string svg = fmt::format(
      "<svg class=\"strip\" viewBox=\"0 0 1000 10\" preserveAspectRatio=\"none\" role=\"img\"><title>{}</title>",
      InWords(totals));
  double x = 0;
  for (const Part& part : PartsOf(totals, std::clamp(part_of_longest * 1000, 60.0, 1000.0), 14)) {
    Print(&svg, "<rect class=\"{}\" x=\"{:.1f}\" width=\"{:.1f}\" height=\"10\"/>", part.css_class, x, part.length);
    x += part.length;
  }
  return svg + "</svg>";
}

std::string Bar(double part_of_longest) {
  return fmt::format(
      "<svg class=\"strip\" viewBox=\"0 0 1000 10\" preserveAspectRatio=\"none\" aria-hidden=\"true\">"
      "<rect class=\"bar\" width=\"{:.1f}\" height=\"10\"/></svg>",
      std::clamp(part_of_longest * 1000, 4.0, 1000.0));
}

}  // namespace penstock::report
