"""The scheduled workflow runs every part of `make nightly`."""

import re
from pathlib import Path

import yaml

ROOT = Path(__file__).parents[2]


def test_the_workflow_has_the_parts_of_the_makefile() -> None:
    makefile = (ROOT / "Makefile").read_text().replace("\\\n", " ")
    parts = re.findall(r"^NIGHTLY := (.*)", makefile, re.MULTILINE)[0].split()
    workflow = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())
    assert workflow["jobs"]["part"]["strategy"]["matrix"]["part"] == parts
    assert set(re.findall(r"\bnightly-([\w-]+)(?=:| nightly-)", makefile)) == set(parts)
