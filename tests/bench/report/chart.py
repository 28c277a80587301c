"""Draws the comparisons as an SVG bar chart. Each panel has its own linear scale, which starts at zero."""

from collections.abc import Iterator
from html import escape
from statistics import median

from figures import Result, Results, number, values
from page import LANGUAGES, NAMES
from sections import PROCESSES

# The section, the figure and the title of each panel.
PANELS = [
    ("python", "handlers_per_second", "Python: one worker process drains a backlog"),
    ("node", "drain perSecond", "Node.js: one worker process drains a backlog"),
    ("celery-transport", "end to end", "A Celery application on each broker, end to end"),
    *(
        (
            f"clients-{key}",
            "tasks_per_second",
            f"{name}: {2 * PROCESSES[key]} processes with one task in flight each, end to end",
        )
        for key, name in LANGUAGES.items()
    ),
]
WIDTH, MARGIN, BAR_LEFT, BAR_WIDTH, ROW_HEIGHT = 720, 16, 190, 450, 22
# The background is opaque, because a page's theme can differ from the browser's.
STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1f2328 }
.title { font-weight: 600 }
.background { fill: #fff }
.penstock { fill: #54aeff }
.other { fill: #afb8c1 }
path { stroke: #1f2328; fill: none }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .background { fill: #0d1117 }
  .penstock { fill: #1f6feb }
  .other { fill: #656c76 }
  path { stroke: #e6edf3 }
}
"""
CAPTION = "Tasks per second: median and range of the rounds. Each panel has its own scale."
LEGEND = "Penstock syncs every task. Redis syncs every write (always) or once per second (everysec)."


def _bars(result: Result, figure: str, top: int) -> Iterator[str]:
    systems = {system: values(result, system, figure) for system in result["systems"]}
    scale = BAR_WIDTH / max(max(rounds) for rounds in systems.values())
    for row, (system, rounds) in enumerate(systems.items(), 1):
        y = top + row * ROW_HEIGHT
        low, high = BAR_LEFT + min(rounds) * scale, BAR_LEFT + max(rounds) * scale
        kind = "penstock" if system.startswith("penstock") else "other"
        yield f'<text x="{BAR_LEFT - 8}" y="{y}" text-anchor="end">{escape(NAMES[system].replace("`", ""))}</text>'
        yield f'<rect class="{kind}" x="{BAR_LEFT}" y="{y - 13}" width="{median(rounds) * scale:.1f}" height="16"/>'
        yield f'<path d="M{low:.1f} {y - 9}v8m0 -4H{high:.1f}m0 -4v8"/>'
        yield f'<text x="{high + 6:.1f}" y="{y}">{number(median(rounds))}</text>'


def render_chart(results: Results) -> str:
    y = MARGIN + 32
    elements = [f'<text x="{MARGIN}" y="{y - 20}">{CAPTION}</text>', f'<text x="{MARGIN}" y="{y}">{LEGEND}</text>']
    for section, figure, title in PANELS:
        if section in results:
            y += ROW_HEIGHT + MARGIN
            elements.append(f'<text class="title" x="{MARGIN}" y="{y}">{escape(title)}</text>')
            elements += _bars(results[section], figure, y)
            y += ROW_HEIGHT * len(results[section]["systems"])
    height = y + MARGIN
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}">',
        f"<title>{CAPTION}</title>",
        f"<style>{STYLE}</style>",
        '<rect class="background" width="100%" height="100%" rx="6"/>',
    ]
    return "\n".join([*head, *elements, "</svg>\n"])
