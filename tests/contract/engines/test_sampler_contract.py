"""What every engine keeps to, first of all: a sample depends on its seed, not on its company."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import pytest
from gguf import GGMLQuantizationType, GGUFReader

from halo_forge.answers.extract import is_only_reasoning
from halo_forge.errors import EngineError, ModelError, option_of
from halo_forge.models.base import FewShot, GenerationRequest, Sampler, SamplingSettings, sample_seed
from halo_forge.models.controls import CONTROLS, Backend
from halo_forge.models.llamacpp import LlamaCppEngine, library
from halo_forge.models.registry import BACKENDS, EngineRequest, ModelSource, check_request
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.models.scripted import ScriptedSampler
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import FinishReason, Language, Problem, PromptStyle, Sample, SampleForm, SamplingOverrides
from support.models.fixtures_models import LLAMA_KEY, llama_serving, own_llama_server
from support.models.scripts import ComputedScript
from support.patience import SOON_S

pytestmark = pytest.mark.extended

SETTINGS = SamplingSettings(max_tokens=12, seed=3)
LONG = replace(SETTINGS, max_tokens=1000, temperature=1.5, top_p=1.0)
LONGEST_PROMPT = 400
WORDS = (
    "Say hello.",
    "Write a Python function that adds two numbers.",
    "Count to ten, please.",
    "Name a colour or two.",
)
PROBLEMS = [Problem(f"p/{i}", text, Language.PYTHON) for i, text in enumerate(WORDS)]
CODE = Problem("code", 'def add(a, b):\n    """', Language.PYTHON, prompt_is_code=True)

Opener = Callable[[SamplingSettings], Sampler]


def without_cache(settings: SamplingSettings) -> SamplingSettings:
    """The settings with which a llama-server's text does not depend on the prompts that it had before."""
    return replace(settings, request_fields={"cache_prompt": False})


@pytest.fixture(scope="module")
def talkative_file(model_path: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A GGUF file of a model whose words are known: it is for completions, of which it matters what they say."""
    from support.models.small_gguf import talkative_gguf

    return talkative_gguf(model_path, tmp_path_factory.mktemp("talkative") / "talkative.gguf")


@pytest.fixture(scope="module")
def talkative_server(talkative_file: Path) -> Iterator[str]:
    with llama_serving(talkative_file) as address:
        yield address


@pytest.fixture(scope="module")
def talkative_directory(small_directory: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The same for transformers."""
    from support.models.small_models import talkative_model

    place = tmp_path_factory.mktemp("talkative")
    talkative_model(small_directory, place)
    return place


@pytest.fixture
def opener(request: pytest.FixtureRequest, engine: str) -> Iterator[Opener]:
    """Opens the engine with given settings; a slow engine takes a while for each sample."""
    opened: list[Sampler] = []

    def scripted(settings: SamplingSettings) -> Sampler:
        return ComputedScript(lambda problem, _, seed: f"{problem.prompt} {seed}", settings, delay_s=0.01)

    def model(kind: str, settings: SamplingSettings) -> Any:
        completes = settings.prompt_style is PromptStyle.COMPLETION
        return request.getfixturevalue(f"{'talkative' if completes else 'small'}_{kind}")

    def llama(settings: SamplingSettings) -> Sampler:
        return SingleTurn(LlamaCppEngine(model("file", settings), settings, LONGEST_PROMPT))

    def llama_server(settings: SamplingSettings) -> Sampler:
        build = own_llama_server()
        return SingleTurn(LlamaCppEngine(model("file", settings), settings, LONGEST_PROMPT, build=build))

    def openai(settings: SamplingSettings) -> Sampler:
        address = parse_address(model("server", settings), {})
        return SingleTurn(OpenAIEngine(address, without_cache(settings), key=LLAMA_KEY))

    def transformers(settings: SamplingSettings) -> Sampler:
        from halo_forge.models.transformers.engine import TransformersEngine

        return SingleTurn(TransformersEngine(model("directory", settings), settings, LONGEST_PROMPT, slots=16))

    def openvino(settings: SamplingSettings) -> Sampler:
        from halo_forge.models.openvino.engine import OpenVinoEngine

        return SingleTurn(OpenVinoEngine(model("directory", settings), settings, LONGEST_PROMPT, slots=16))

    def vllm(settings: SamplingSettings) -> Sampler:
        if find_spec("vllm") is None:
            pytest.skip("engine vllm is not installed (vllm)")
        from halo_forge.models.vllm.engine import VllmEngine

        return SingleTurn(
            VllmEngine(model("directory", settings), settings, LONGEST_PROMPT, options={"max_num_seqs": "16"})
        )

    openers = {
        "scripted": scripted, "llamacpp": llama, "openai": openai, "transformers": transformers, "openvino": openvino,
        "vllm": vllm, "llama-server": llama_server,
    }  # fmt: skip

    def open_one(settings: SamplingSettings) -> Sampler:
        opened.append(openers[engine](settings))
        return opened[-1]

    yield open_one
    for sampler in opened:
        sampler.close()


WITH_TORCH = [pytest.param(name, marks=pytest.mark.engines(name)) for name in ("transformers", "openvino")]
REAL = ("llamacpp", "llama-server", "openai", *WITH_TORCH, "vllm")
every_engine = pytest.mark.parametrize("engine", ["scripted", *REAL])
every_model = pytest.mark.parametrize("engine", REAL)
only_llamacpp = pytest.mark.parametrize("engine", ["llamacpp"])


def drawn(sampler: Sampler, *requests: GenerationRequest) -> dict[tuple[str, int], Sample]:
    """All of them, each once."""
    samples = list(sampler.generate(iter(requests), threading.Event()))
    by_key = {sample.key: sample for sample in samples}
    assert len(by_key) == len(samples)
    return by_key


def texts(samples: dict[tuple[str, int], Sample]) -> dict[tuple[str, int], str]:
    return {key: sample.text for key, sample in samples.items()}


@every_engine
def test_every_sample_comes_once_with_its_index_and_seed(opener: Opener) -> None:
    requests = [
        GenerationRequest(PROBLEMS[0], 0, 7),
        GenerationRequest(PROBLEMS[1], 2, 1),
        GenerationRequest(PROBLEMS[2], 5, 3),
    ]
    samples = drawn(opener(SETTINGS), *requests)
    assert set(samples) == {(r.problem.id, i) for r in requests for i in range(r.first_index, r.first_index + r.count)}
    for sample in samples.values():
        problem = next(p for p in PROBLEMS if p.id == sample.problem_id)
        assert sample.seed == sample_seed(SETTINGS.seed, problem, sample.index)
        assert sample.form is SampleForm.SOLUTION


@pytest.mark.parametrize("engine", ["llama-server"])
def test_a_users_build_is_not_promised_to_be_deterministic(opener: Opener) -> None:
    assert not opener(SETTINGS).info.deterministic


@every_engine
def test_a_sample_depends_on_its_seed_alone(opener: Opener) -> None:
    requests = [GenerationRequest(problem, 0, 3) for problem in PROBLEMS]
    sampler = opener(SETTINGS)
    together = texts(drawn(sampler, *requests))
    assert texts(drawn(sampler, *reversed(requests))) == together
    for key in [("p/0", 0), ("p/1", 1), ("p/3", 2)]:
        problem = next(p for p in PROBLEMS if p.id == key[0])
        assert drawn(sampler, GenerationRequest(problem, key[1], 1))[key].text == together[key]
    assert len(set(together.values())) > len(PROBLEMS)  # the seeds do make a difference
    assert texts(drawn(opener(replace(SETTINGS, seed=4)), *requests)) != together


@every_engine
def test_nothing_asked_nothing_given(opener: Opener) -> None:
    assert drawn(opener(SETTINGS)) == {}


@every_engine
def test_may_be_closed_twice(opener: Opener) -> None:
    sampler = opener(SETTINGS)
    drawn(sampler, GenerationRequest(PROBLEMS[0], 0, 1))
    sampler.close()
    sampler.close()


@every_engine
def test_requests_are_pulled_as_there_is_room(opener: Opener) -> None:
    pulled = []

    def requests() -> Iterator[GenerationRequest]:
        for index in range(22):
            pulled.append(index)
            yield GenerationRequest(PROBLEMS[index % 4], index, 1)

    samples = opener(replace(SETTINGS, max_tokens=3)).generate(requests(), threading.Event())
    next(samples)
    time.sleep(0.3)  # a consumer that takes its time
    assert len(pulled) <= 17
    assert len(list(samples)) == 21


@every_engine
def test_a_mistake_in_the_requests_is_passed_on(opener: Opener) -> None:
    def requests() -> Iterator[GenerationRequest]:
        yield GenerationRequest(PROBLEMS[0], 0, 1)
        raise KeyError("the requests' own")

    with pytest.raises(KeyError):
        list(opener(SETTINGS).generate(requests(), threading.Event()))


@every_engine
def test_cancel_ends_it_soon(opener: Opener) -> None:
    cancel = threading.Event()
    samples = opener(LONG).generate([GenerationRequest(p, 0, 2000) for p in PROBLEMS], cancel)
    timer = threading.Timer(1.0, cancel.set)
    timer.start()
    assert len(list(samples)) < 2000
    assert cancel.is_set()
    timer.join()
    assert list(samples) == []


@every_engine
def test_cancelled_before_it_began(opener: Opener) -> None:
    cancel = threading.Event()
    cancel.set()
    assert list(opener(SETTINGS).generate([GenerationRequest(PROBLEMS[0], 0, 5)], cancel)) == []


@every_engine
def test_a_consumer_may_leave(opener: Opener) -> None:
    samples = opener(SETTINGS).generate([GenerationRequest(PROBLEMS[0], 0, 20_000)], threading.Event())
    next(samples)
    before = time.monotonic()
    samples.close()
    assert time.monotonic() - before < SOON_S


@only_llamacpp
def test_cancel_joins_its_threads_soon(opener: Opener) -> None:
    cancel = threading.Event()
    sampler = opener(LONG)
    drawn(sampler_with(sampler, max_tokens=1), GenerationRequest(PROBLEMS[0], 0, 1))  # loaded
    at: list[float] = []
    timer = threading.Timer(1.0, lambda: (at.append(time.monotonic()), cancel.set()))
    timer.start()
    list(sampler.generate([GenerationRequest(p, 0, 2000) for p in PROBLEMS], cancel))
    assert time.monotonic() - at[0] < SOON_S
    while any(thread.name == "halo-forge-request" for thread in threading.enumerate()):  # one may be in a step still
        assert time.monotonic() - at[0] < SOON_S
        time.sleep(0.01)


def sampler_with(sampler: Sampler, **changes: object) -> Sampler:
    """The same engine, loaded, with other settings."""
    assert isinstance(sampler, SingleTurn)
    sampler.engine.settings = replace(sampler.engine.settings, **changes)
    return sampler


@every_model
def test_tokens_are_counted_exactly(opener: Opener) -> None:
    for sample in drawn(opener(SETTINGS), GenerationRequest(PROBLEMS[1], 0, 4)).values():
        assert sample.prompt_tokens == 62
        assert sample.n_tokens is not None
        if sample.finish_reason is FinishReason.LENGTH:
            assert sample.n_tokens == SETTINGS.max_tokens
        else:
            assert 0 < sample.n_tokens < SETTINGS.max_tokens


@every_model
def test_a_prompt_that_does_not_fit_is_a_sample(opener: Opener) -> None:
    problem = Problem("long", "one two three " * 3000, Language.PYTHON)
    samples = drawn(opener(SETTINGS), GenerationRequest(problem, 0, 6), GenerationRequest(PROBLEMS[0], 0, 2))
    for index in range(6):
        sample = samples["long", index]
        assert (sample.text, sample.n_tokens, sample.finish_reason) == ("", 0, FinishReason.CONTEXT)
    assert samples["p/0", 0].text


@every_model
def test_temperature_acts_before_top_p(opener: Opener) -> None:
    """Of the first token, two candidates are left that way and five the other way round."""
    settings = replace(SETTINGS, max_tokens=1, temperature=0.7, top_p=0.8, prompt_style=PromptStyle.COMPLETION)
    samples = drawn(opener(settings), GenerationRequest(CODE, 0, 64))
    assert len(set(texts(samples).values())) == 2


@every_model
def test_a_tiny_nucleus_is_greedy(opener: Opener) -> None:
    request = GenerationRequest(PROBLEMS[1], 0, 4)
    greedy = texts(drawn(opener(replace(SETTINGS, temperature=0.0)), request))
    assert len(set(greedy.values())) == 1
    assert texts(drawn(opener(replace(SETTINGS, temperature=2.0, top_p=1e-6)), request)) == greedy


@pytest.mark.nightly(after=6)
@every_model
@pytest.mark.parametrize("name", CONTROLS)
def test_every_control_changes_the_answers_or_is_refused(opener: Opener, engine: str, name: str) -> None:
    control, request = CONTROLS[name], GenerationRequest(CODE, 0, 8)
    plain = replace(SETTINGS, temperature=1.0, top_p=1.0, prompt_style=PromptStyle.COMPLETION, stop=("\0",))
    lowest, highest = control.bounds
    changed = [
        replace(plain, **{name: value}) for value in (lowest + 1, highest, lowest) if control.off != value <= highest
    ]

    if BACKENDS.get(engine, Backend.LLAMACPP) in control.backends:
        sampler = opener(plain)
        usual = texts(drawn(sampler, request))
        assert texts(drawn(sampler, request)) == usual  # so any difference is the control's
        assert any(texts(drawn(opener(settings), request)) != usual for settings in changed)
    else:
        local = EngineRequest(ModelSource("model", engine), changed[0], LONGEST_PROMPT)
        with pytest.raises(ModelError, match=f"has no {option_of(name)}"):
            check_request(local) if engine in BACKENDS else opener(changed[0])


@every_model
def test_top_k_and_min_p_keep_the_likeliest_tokens(opener: Opener) -> None:
    settings = replace(SETTINGS, max_tokens=1, temperature=1.0, top_p=1.0, prompt_style=PromptStyle.COMPLETION)
    for changes, kept in (({"top_k": 1}, {" a"}), ({"top_k": 2}, {" a", " b"}), ({"min_p": 0.3}, {" a", " b"})):
        samples = drawn(opener(replace(settings, **changes)), GenerationRequest(CODE, 0, 32))
        assert set(texts(samples).values()) == kept


@every_model
@pytest.mark.parametrize("penalty", [{"presence_penalty": 2.0}, {"repetition_penalty": 3.0}], ids=str)
def test_a_penalty_keeps_a_token_from_coming_again(opener: Opener, penalty: dict[str, Any]) -> None:
    settings = replace(SETTINGS, max_tokens=5, temperature=0.0, prompt_style=PromptStyle.COMPLETION, stop=("\0",))
    request = GenerationRequest(replace(CODE, prompt="x"), 0, 1)
    assert drawn(opener(settings), request)["code", 0].text == " a return\ndef a"
    assert drawn(opener(replace(settings, **penalty)), request)["code", 0].text == " a return\ndef b"


@every_model
def test_a_completion_ends_at_a_stop_sequence(opener: Opener) -> None:
    settings = replace(SETTINGS, max_tokens=60, prompt_style=PromptStyle.COMPLETION)
    samples = drawn(opener(settings), GenerationRequest(CODE, 0, 4))
    assert {sample.form for sample in samples.values()} == {SampleForm.COMPLETION}
    stopped = [s for s in samples.values() if s.finish_reason is FinishReason.STOP]
    assert stopped
    assert not [s for s in stopped if "\ndef" in s.text or "\nprint" in s.text]


@every_model
def test_a_problem_has_its_own_settings(opener: Opener) -> None:
    """Also beside others in a batch, which keep theirs."""
    greedy = replace(PROBLEMS[1], id="greedy", sampling=SamplingOverrides(temperature=0.0, max_tokens=5))
    system = replace(PROBLEMS[1], id="system", sampling=SamplingOverrides(system_prompt="Answer in capital letters."))
    sampler = opener(replace(SETTINGS, temperature=1.5))
    plain = drawn(sampler, GenerationRequest(PROBLEMS[2], 0, 2))
    samples = drawn(sampler, *(GenerationRequest(problem, 0, 2) for problem in (greedy, PROBLEMS[2], system)))
    assert samples["greedy", 0].text == samples["greedy", 1].text
    assert (samples["greedy", 0].n_tokens, samples["greedy", 0].finish_reason) == (5, FinishReason.LENGTH)
    assert {key: samples[key] for key in plain} == plain
    assert samples["system", 0].prompt_tokens != samples["greedy", 0].prompt_tokens
    for sample in samples.values():
        problem = next(p for p in (greedy, PROBLEMS[2], system) if p.id == sample.problem_id)
        assert sample.seed == sample_seed(SETTINGS.seed, problem, sample.index)


@every_model
def test_a_problem_says_where_its_completions_end(opener: Opener) -> None:
    settings = replace(SETTINGS, max_tokens=60, temperature=0.0, prompt_style=PromptStyle.COMPLETION)
    own = replace(CODE, id="own", stop=("return",))
    samples = drawn(opener(settings), GenerationRequest(own, 0, 1), GenerationRequest(CODE, 0, 1))
    assert "return" in samples["code", 0].text
    assert samples["own", 0].text == samples["code", 0].text.partition("return")[0]


def test_the_script_answers_a_problem_with_its_own_settings_too() -> None:
    own = replace(PROBLEMS[0], sampling=SamplingOverrides(temperature=0.0, max_tokens=1))
    sampler = ScriptedSampler([{"problem_id": own.id, "text": "many words"}], SETTINGS)
    (sample,) = drawn(sampler, GenerationRequest(own, 0, 1)).values()
    assert (sample.text, sample.seed) == ("many words", sample_seed(SETTINGS.seed, own, 0))
    assert sample.seed != sample_seed(SETTINGS.seed, PROBLEMS[0], 0)


@every_model
def test_examples_are_read(opener: Opener) -> None:
    shot = replace(PROBLEMS[0], solution="print('hello')")
    without, with_one = (
        drawn(opener(replace(SETTINGS, few_shot=few_shot)), GenerationRequest(PROBLEMS[1], 0, 1))["p/1", 0]
        for few_shot in (None, FewShot("shots", 1, (shot,)))
    )
    assert without.prompt_tokens is not None
    assert with_one.prompt_tokens is not None
    assert with_one.prompt_tokens > without.prompt_tokens + 10


def check_thinking(opened: Callable[[SamplingSettings], Sampler]) -> None:
    """What was thought has an end, after so many tokens at the most, and there is an answer behind it."""
    budget, closing = 7, 6  # the tag takes so many tokens: this model has none of its own for it

    def thoughts(settings: SamplingSettings) -> list[Sample]:
        with contextlib.closing(opened(settings)) as sampler:
            return list(drawn(sampler, *(GenerationRequest(PROBLEMS[i], 0, 4) for i in (0, 2))).values())

    free = thoughts(replace(SETTINGS, max_tokens=30))
    bounded = thoughts(replace(SETTINGS, max_tokens=23, think_budget=budget))
    assert all(sample.text.startswith("<think>\n") for sample in free + bounded)
    cut = [sample for sample in free if is_only_reasoning(sample.text)]
    assert len(cut) >= 4
    assert all(sample.think_tokens == sample.n_tokens for sample in cut)
    ended = [sample for sample in bounded if "</think>" in sample.text]
    assert len(ended) >= 4
    assert all(0 < (sample.think_tokens or 0) <= budget + closing for sample in ended)
    assert all((sample.n_tokens or 0) <= 30 for sample in bounded)
    assert any(sample.text.partition("</think>")[2].strip() for sample in ended)


def test_llama_cpp_ends_the_thinking(thinking_file: Path) -> None:
    check_thinking(lambda settings: SingleTurn(LlamaCppEngine(thinking_file, settings, LONGEST_PROMPT)))


def test_the_users_llama_server_ends_the_thinking(thinking_file: Path) -> None:
    build = own_llama_server()
    check_thinking(lambda settings: SingleTurn(LlamaCppEngine(thinking_file, settings, LONGEST_PROMPT, build=build)))


def test_llama_server_ends_the_thinking_and_sets_it_apart(thinking_file: Path) -> None:
    requests = [GenerationRequest(PROBLEMS[i], 0, 4) for i in (0, 2)]
    samples: list[list[Sample]] = []
    with llama_serving(thinking_file) as address:
        for settings in (SETTINGS, replace(SETTINGS, max_tokens=30, think_budget=5)):
            with contextlib.closing(
                SingleTurn(OpenAIEngine(parse_address(address, {}), settings, key=LLAMA_KEY))
            ) as sampler:
                samples.append(list(drawn(sampler, *requests).values()))
    free, bounded = samples
    cut = [sample for sample in free if sample.finish_reason is FinishReason.LENGTH]
    assert cut
    assert all(is_only_reasoning(sample.text) for sample in cut)
    assert any(sample.text.strip() for sample in bounded)
    assert not any("<think>" in sample.text for sample in bounded)


@pytest.mark.engines
def test_transformers_ends_the_thinking(thinking_directory: Path) -> None:
    from halo_forge.models.transformers.engine import TransformersEngine

    check_thinking(
        lambda settings: SingleTurn(TransformersEngine(thinking_directory, settings, LONGEST_PROMPT, slots=8))
    )


@only_llamacpp
def test_what_llama_cpp_refuses_is_an_engine_error(opener: Opener) -> None:
    sampler = sampler_with(opener(SETTINGS), top_p="most")
    with pytest.raises(EngineError, match="p/0"):
        drawn(sampler, GenerationRequest(PROBLEMS[0], 0, 2))


@pytest.mark.parametrize(
    ("weights", "server"),
    [("small_file", "small_server"), pytest.param("model_path", "llama_server", marks=pytest.mark.nightly)],
    ids=["small", "built-in"],
)
def test_the_server_says_what_llama_cpp_says_in_process(
    weights: str, server: str, request: pytest.FixtureRequest
) -> None:
    """The same prompt in tokens, and greedy the same text: the template is rendered as it should be on both roads."""
    file, address = request.getfixturevalue(weights), request.getfixturevalue(server)
    settings = replace(SETTINGS, temperature=0.0, max_tokens=24)
    requests = [GenerationRequest(problem, 0, 1) for problem in (*PROBLEMS, CODE)]
    with (
        contextlib.closing(SingleTurn(LlamaCppEngine(file, settings, LONGEST_PROMPT))) as inside,
        contextlib.closing(
            SingleTurn(OpenAIEngine(parse_address(address, {}), without_cache(settings), key=LLAMA_KEY))
        ) as outside,
    ):
        # A server does not say how much of it was thinking, but does say that nothing came from its cache.
        of_a_server = {"think_tokens": None, "cached_tokens": 0, "model": file.name}
        said = {key: replace(sample, **of_a_server) for key, sample in drawn(inside, *requests).items()}
        assert drawn(outside, *requests) == said


@pytest.mark.parametrize(("kind", "is_deterministic"), [("Q4_0", True), ("Q6_K", False), ("IQ4_NL", False)])
def test_one_matrix_of_another_type_ends_the_promise_of_the_same_text(
    small_file: Path, tmp_path: Path, kind: str, is_deterministic: bool
) -> None:
    """A file that is called Q4_0 usually has an output layer in Q6_K."""
    changed = Path(shutil.copy(small_file, tmp_path))
    matrix = next(tensor for tensor in GGUFReader(changed, "r+").tensors if len(tensor.shape) > 1)
    *_, stored_type, _ = matrix.field.parts
    stored_type[0] = GGMLQuantizationType[kind]
    assert LlamaCppEngine(changed, SETTINGS, LONGEST_PROMPT).info.deterministic is is_deterministic


def test_a_gpu_build_of_llama_cpp_is_not_treated_as_a_processor(
    small_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def opened(*free_bytes: int) -> LlamaCppEngine:
        monkeypatch.setattr(library, "gpus", lambda: [library.Gpu(f"Vulkan{i}", n) for i, n in enumerate(free_bytes)])
        return LlamaCppEngine(small_file, SETTINGS, LONGEST_PROMPT)

    plain, large, small = opened(), opened(2**30, 2**30), opened(2**20)
    assert (plain.on_processors, plain.info.deterministic, plain._slots) == (True, True, 16)
    assert (large.on_processors, large.info.deterministic, large._slots, small._slots) == (False, False, 64, 1)
    assert "Vulkan" in large.info.engine_version
    params = library.parameters(large._plan)
    assert (params.n_gpu_layers, params.flash_attn_type.name) == (-1, "LLAMA_FLASH_ATTN_TYPE_AUTO")
    with contextlib.closing(large):  # these settings work, if only on the processor
        assert len(drawn(SingleTurn(large), *(GenerationRequest(problem, 0, 20) for problem in PROBLEMS))) == 80


@pytest.mark.parametrize("engine", ["llamacpp", "llama-server"])
def test_its_port_is_closed_to_others(opener: Opener) -> None:
    sampler = opener(SETTINGS)
    drawn(sampler, GenerationRequest(PROBLEMS[0], 0, 1))
    assert isinstance(sampler, SingleTurn)
    address = sampler.engine._model.address
    assert address.startswith("http://127.0.0.1:")
    with pytest.raises(urllib.error.HTTPError, match="401") as caught:
        urllib.request.urlopen(f"{address}/props")
    caught.value.close()


def test_loading_and_failing_to_load_print_nothing(small_file: Path, tmp_path: Path) -> None:
    broken = tmp_path / "broken.gguf"
    broken.write_bytes(small_file.read_bytes().replace(b"output_norm", b"output_nrom"))  # only llama.cpp notices that
    program = f"""
import threading
from pathlib import Path
from halo_forge.errors import ModelError
from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import Language, Problem
request = GenerationRequest(Problem("p", "hi", Language.C), 0, 1)
for path in ({str(small_file)!r}, {str(broken)!r}):
    sampler = SingleTurn(LlamaCppEngine(Path(path), SamplingSettings(max_tokens=2), 10))
    try:
        list(sampler.generate([request], threading.Event()))
    except ModelError as error:
        assert "broken.gguf" in str(error) and "\\n" not in str(error)
    sampler.close()
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
