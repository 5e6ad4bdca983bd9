"""The table of thinking marks, against the turns that the models' chat templates render."""

import pytest

from halo_forge.types import thinking
from halo_forge.types.thinking import MARKS, Marks


@pytest.mark.parametrize("marks", MARKS, ids=lambda marks: marks.start)
def test_the_closing_text_ends_the_thinking(marks: Marks) -> None:
    begun = f"{marks.start}\nHm."
    assert thinking.marks_of(begun) is marks
    assert thinking.has_unfinished_thinking(begun)
    text = f"{begun}{marks.closing}42"
    assert text[thinking.read(text).answer_start :].strip() == "42"


@pytest.mark.parametrize(
    ("prompt", "opened"),
    [
        ("<|im_start|>assistant\n<think>\n", "<think>\n"),
        ("<|CHATBOT_TOKEN|><|START_THINKING|>", "<|START_THINKING|>"),
        ('<|open|>message role="assistant"<|sep|><|open|>think<|sep|>', "<|open|>think<|sep|>"),
        ("<|im_start|>assistant\n<think>\n\n</think>\n\n", ""),
        ("<|turn>model\n<|channel>thought\n<channel|>", ""),
        ("<|start|>assistant", ""),
    ],
)
def test_a_template_may_open_the_thinking(prompt: str, opened: str) -> None:
    assert thinking.trailing_start_mark(prompt) == opened


@pytest.mark.parametrize("text", ["analysisWe need a loop", "analysis**Plan**", "analysis\nSo.assistantfinal1"])
def test_gpt_oss_thinks_without_its_tokens_too(text: str) -> None:
    assert thinking.thinks(text)


@pytest.mark.parametrize(
    "text",
    ["analysis = 1", "analysisResult = []", "analysis_of(x)", "analysis: it is a sum", "analysis.run()", "analysis"],
)
def test_the_word_analysis_is_no_thinking(text: str) -> None:
    assert thinking.read(text).answer_start == 0


@pytest.mark.parametrize(
    "text",
    [
        "```bash\nls\n```\nNext I will handle the </think> tag.",
        '```python\ndef f():\n    """The text after </think> is the answer.\n    """\n```',
    ],
)
def test_an_end_mark_within_a_sentence_is_no_thinking(text: str) -> None:
    assert thinking.read(text).answer == text


def test_decoding_keeps_the_tokens_of_marks_and_no_others() -> None:
    assert all(
        map(thinking.is_mark, ["<|channel|>", "<|message|>", "<|channel>", "<channel|>", "[THINK]", "<|start|>"])
    )
    assert not any(map(thinking.is_mark, ["<|im_end|>", "</s>", "<|return|>", "<pad>", "think"]))
