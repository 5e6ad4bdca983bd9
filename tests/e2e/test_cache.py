"""``halo-forge cache`` shows and clears every part, whether its entries are folders or files."""

from __future__ import annotations

from e2e.conftest import CommandLine

DIGEST = "0123456789abcdef" * 2
KEPT = [f"unpacked/{DIGEST}/model", f"repositories/{DIGEST}.json"]
FOREIGN = ["models/raft/cycle_1/model.safetensors", "models/mine.gguf", "sets/run-202601311200/x"]  # as in a clone
ENTRIES = ["models/SmolLM2-135M-Instruct.Q8_0.gguf", f"references/{DIGEST}/baseline.json", *KEPT, *FOREIGN]


def test_all_parts_are_shown_and_only_those_that_can_be_made_again_are_cleared(halo: CommandLine) -> None:
    root = halo.directory / "halo-forge"
    for name in ENTRIES:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(bytes(2_000_000))
    env = {"XDG_CACHE_HOME": str(halo.directory)}

    shown = halo("cache", env=env).out
    assert "the built-in model" in shown
    assert shown.splitlines()[-1].startswith("8")

    assert halo("cache", "--clear", "all", env=env).status == 0
    assert [name for name in ENTRIES if (root / name).exists()] == KEPT + FOREIGN
