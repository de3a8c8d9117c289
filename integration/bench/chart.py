"""Draws the ratios of a benchmark run as the bar chart that docs/benchmarks.md shows."""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from pathlib import Path

from matplotlib import rc_context
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, NullFormatter

FASTER_COLOR = "#2b6cb0"
SLOWER_COLOR = "#c05621"


def parse_path(text: str) -> Path:
    """Parses the chart's file name for argparse, so that a bad name is refused before the long benchmark starts."""
    path = Path(text)
    if path.suffix not in (".svg", ".png"):
        raise argparse.ArgumentTypeError(f"expected a file name that ends in .svg or .png, got {text}")
    if not path.parent.is_dir():
        raise argparse.ArgumentTypeError(f"the directory {path.parent} does not exist")
    return path


def draw_ratios(ratios: Mapping[str, float], title: str, path: Path) -> None:
    """Draws one bar for each scenario, from 1 to its ratio.

    The axis is logarithmic, so that twice as fast and half as fast have bars of equal length.
    """
    values = list(ratios.values())
    figure = Figure(figsize=(8, 1.3 + 0.3 * len(values)), layout="constrained")
    axes = figure.subplots()
    colors = [FASTER_COLOR if ratio >= 1 else SLOWER_COLOR for ratio in values]
    bars = axes.barh(list(ratios), [ratio - 1 for ratio in values], left=1, height=0.65, color=colors)
    axes.bar_label(bars, [f"{ratio:.2f}" for ratio in values], padding=4)
    axes.axvline(1, color="black", linewidth=1)
    axes.set_xscale("log", base=2)
    axes.set_xlim(min(0.5, min(values) / 1.3), max(2.0, max(values) * 1.3))
    axes.xaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:g}"))
    axes.xaxis.set_minor_formatter(NullFormatter())
    axes.set_xlabel("zkbridge's throughput divided by ZooKeeper's (above 1, zkbridge is faster)")
    axes.set_title(title, loc="left")
    axes.invert_yaxis()
    axes.spines[["top", "right"]].set_visible(False)
    # The SVG keeps labels as text and is reproducible, so that a diff of the chart is readable.
    with rc_context({"svg.fonttype": "none", "svg.hashsalt": "zkbridge"}):
        figure.savefig(path, metadata={"Date": None})
