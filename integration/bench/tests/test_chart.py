"""Tests the chart of a benchmark run, and that the chart in docs/benchmarks.md matches the table there."""

import re
from pathlib import Path
from xml.etree import ElementTree

import pytest

from integration.bench import chart, run

DOCS = Path(__file__).parents[3] / "docs"


def texts_of(path):
    return [element.text for element in ElementTree.parse(path).iter("{http://www.w3.org/2000/svg}text")]


def test_the_chart_labels_each_scenario_with_its_ratio(tmp_path):
    path = tmp_path / "chart.svg"
    chart.draw_ratios({"get": 4.984, "set <1>": 0.66}, "One server", path)
    assert {"get", "4.98", "set <1>", "0.66", "One server"} <= set(texts_of(path))


@pytest.mark.parametrize(("name", "error"), [("chart.txt", "ends in .svg"), ("absent/chart.svg", "does not exist")])
def test_a_bad_file_name_is_refused_before_any_server_starts(name, error, tmp_path, capsys):
    with pytest.raises(SystemExit):
        run.main(["--chart", str(tmp_path / name)])
    printed, message = capsys.readouterr()
    assert not printed
    assert error in message


def test_the_published_chart_has_the_ratios_of_the_published_table():
    section = (DOCS / "benchmarks.md").read_text().partition("## One server")[2].partition("\n## ")[0]
    ratios = re.findall(r"\*\*(\d+\.\d\d)\*\*", section)
    assert len(ratios) == len(run.SCENARIOS)
    assert [text for text in texts_of(DOCS / "benchmarks.svg") if re.fullmatch(r"\d+\.\d\d", text)] == ratios
