"""llama.cpp and transformers give the same weights the same prompt, for every chat template that TRL ships."""

from __future__ import annotations

import threading
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.messages import Message, Prompt
from halo_forge.models.prompts.chat_template import QUESTION
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer

pytestmark = [pytest.mark.extended, pytest.mark.engines("transformers", "trl")]

_TRL = find_spec("trl")
_FOLDER = None if _TRL is None else Path(str(_TRL.origin)).with_name("chat_templates")
# Thinking is off by default in the first two, and on in the third. The fourth has a date. The default of the
# last is neither on nor off.
_FIRST = ("qwen3_5_nothink", "gemma4", "qwen3", "llama3_1", "smolvlm", "minicpm5")
_NOT_PARSED = ("olmo3_instruct", "deepseekv4_1_flash")  # the run ends with llama.cpp's reason
_FOR_IMAGES = ("idefics", "smolvlm", "llava")  # in transformers, these leave out a message that is plain text
_ALL = () if _FOLDER is None else sorted(file.stem for file in _FOLDER.glob("*.jinja"))
TEMPLATES = list(dict.fromkeys([*_FIRST, *_ALL]))


@pytest.fixture(scope="module")
def tokenizer(small_directory: Path) -> Any:
    import transformers

    return transformers.AutoTokenizer.from_pretrained(small_directory)


@pytest.mark.nightly(after=len(_FIRST))
@pytest.mark.parametrize("name", TEMPLATES)
def test_both_render_a_question_alike_or_the_user_is_told(
    name: str, tokenizer: Any, small_file: Path, caplog: pytest.LogCaptureFixture
) -> None:
    assert _FOLDER is not None
    file = _FOLDER / f"{name}.jinja"
    tokenizer.chat_template = file.read_text()
    directory = PromptTokenizer(tokenizer, set(), SamplingSettings(), name)
    prompt = Prompt("question", (Message("user", QUESTION[0]["content"]),))
    options = LlamaOptions.parse({"chat_template": str(file), "slots": "1", "threads": "1"})
    with closing(LlamaCppEngine(small_file, SamplingSettings(), 10, options=options)) as engine:
        try:
            engine.load_model(threading.Event())
        except ModelError:
            if name.startswith(_NOT_PARSED):
                return
            raise
        assert engine._model is not None
        fields, _ = engine._prompt_fields(prompt, engine._render_prompt(engine._model, prompt))
        assert engine.prompt_choice.thinking == directory.prompt_choice.thinking
    is_same = fields["prompt"] == directory.render(prompt)
    assert is_same or name.startswith(_FOR_IMAGES)
    assert is_same is ("renders the chat template differently" not in caplog.text)
