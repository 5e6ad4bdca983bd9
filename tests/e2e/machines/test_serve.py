"""``halo-forge serve`` as trainers use it: the real command and judge, and requests as their clients send them."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import re
import signal
import socket
import subprocess
import time
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from typing import Any

import httpx2
import pytest

from e2e.conftest import HALO_FORGE
from halo_forge.cli import STOPPED
from halo_forge.cli.commands.serve import ServeOptions
from halo_forge.cli.handlers.serve import check_access, listen, run_server
from halo_forge.errors import UserError
from halo_forge.integrations.serve import app
from halo_forge.integrations.serve.programs import ProgramRunner
from halo_forge.judge.client import no_verdict
from halo_forge.judge.interface import Judge
from halo_forge.types import Verdict
from halo_forge.verifiers.config import JudgeConfig
from support.patience import LONG_S, SOON_S

ANSWER = "This adds:\n```python\ndef add(a, b):\n    return a + b\n```"
RIGHT, WRONG = "assert add(1, 2) == 3", "assert add(1, 2) == 4"
NO_VERDICT = {"command": "exit 127"}  # such a command could not be started
DOUBLE = "#include <iostream>\nint main() { int a; std::cin >> a; std::cout << 2 * a; return a == 3; }"
PROBLEM = {"id": "add", "prompt": "Add!", "language": "python", "tests": RIGHT}
WORKERS, QUEUE, TOKEN = 2, 2, "secret"

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("sandbox")]


@pytest.fixture(scope="module")
def server() -> Iterator[httpx2.Client]:
    """A client of a new server, which ends as Ctrl-C ends it."""
    command = [
        HALO_FORGE,
        "serve",
        "--port",
        "0",
        "--workers",
        str(WORKERS),
        "--queue",
        str(QUEUE),
        "--allow-in-process",
    ]
    environment = os.environ | {"HALO_FORGE_TOKEN": TOKEN}
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=environment) as process:
        try:
            assert process.stderr is not None
            line = process.stderr.readline()
            url = re.search(r"http://127\.0\.0\.1:\d+", line)
            assert url is not None, line
            # The same as http://any:secret@127.0.0.1, which trainers' clients take.
            with httpx2.Client(base_url=url[0], auth=("any", TOKEN), timeout=LONG_S, trust_env=False) as client:
                yield client
        finally:
            process.send_signal(signal.SIGINT)
            assert process.wait(SOON_S) == STOPPED
            assert "Traceback" not in process.stderr.read()


def run_code(server: httpx2.Client, code: str, stdin: str | None = None, **more: Any) -> dict[str, Any]:
    """What the server says to the request that verl's `call_sandbox_api` sends."""
    asked = {
        "compile_timeout": 10, "run_timeout": 10, "code": code, "stdin": stdin, "memory_limit_MB": 1024,
        "language": "python", "files": {}, "fetch_files": [],
    }  # fmt: skip
    response = server.post("/run_code", json=asked | more)
    assert response.status_code == 200, response.text
    answer: dict[str, Any] = response.json()
    assert answer.keys() == {"status", "message", "compile_result", "run_result", "executor_pod_name", "files"}
    return answer


@pytest.mark.quick
def test_a_program_gets_its_input_and_returns_its_output(server: httpx2.Client) -> None:
    answer = run_code(server, "import sys; print(input()); print('oh', file=sys.stderr)", "é\n")
    result = answer["run_result"]
    assert (answer["status"], answer["compile_result"]) == ("Success", None)
    assert (result["status"], result["return_code"]) == ("Finished", 0)
    assert (result["stdout"], result["stderr"]) == ("é\n", "oh\n")


@pytest.mark.parametrize(
    ("code", "status", "return_code", "stderr"),
    [
        ("raise SystemExit(7)", "Finished", 7, ""),
        ("a = (", "Finished", 1, "SyntaxError"),
        ("import os; os.kill(os.getpid(), 11)", "Finished", -11, ""),
        ("import time; time.sleep(60)", "TimeLimitExceeded", None, ""),
    ],
)
def test_a_program_that_fails_is_the_programs_failure(
    server: httpx2.Client, code: str, status: str, return_code: int | None, stderr: str
) -> None:
    answer = run_code(server, code, run_timeout=10 if status == "Finished" else 0.3)
    result = answer["run_result"]
    assert (answer["status"], result["status"], result["return_code"]) == ("Failed", status, return_code)
    assert stderr in result["stderr"]


def test_threads_and_long_output_fit_into_the_memory_that_verl_allows(server: httpx2.Client) -> None:
    code = "import threading; thread = threading.Thread(target=print, args=['a' * 3_000_000]); thread.start()"
    answer = run_code(server, code)
    assert (answer["status"], answer["run_result"]["stdout"]) == ("Success", "a" * 3_000_000 + "\n")


def test_what_cannot_be_run_here_is_no_failure_of_the_program(server: httpx2.Client) -> None:
    answer = run_code(server, "1", language="racket")
    assert (answer["status"], answer["run_result"]) == ("SandboxError", None)
    assert "no language 'racket'" in answer["message"]


def test_a_source_with_several_inputs_is_compiled_once(server: httpx2.Client) -> None:
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda stdin: run_code(server, DOUBLE, stdin, language="cpp"), "1234"))
    assert [answer["run_result"]["stdout"] for answer in answers] == ["2", "4", "6", "8"]
    assert [answer["status"] for answer in answers] == ["Success", "Success", "Failed", "Success"]
    assert len({answer["compile_result"]["execution_time"] for answer in answers}) == 1


def test_a_source_that_does_not_compile_is_not_run(server: httpx2.Client) -> None:
    answer = run_code(server, "a = b", language="cpp")
    assert (answer["status"], answer["run_result"]) == ("Failed", None)
    assert answer["compile_result"]["return_code"] == 1
    assert "does not name a type" in answer["compile_result"]["stderr"]


def test_a_compiler_has_a_time_limit_too(server: httpx2.Client) -> None:
    answer = run_code(
        server, '#include <regex>\nint main() { std::regex r("a"); }', language="cpp", compile_timeout=0.1
    )
    assert (answer["status"], answer["run_result"]) == ("Failed", None)
    assert answer["compile_result"]["status"] == "TimeLimitExceeded"


def test_files_go_in_and_come_out(server: httpx2.Client) -> None:
    files = {"helper.py": base64.b64encode(b"text = 'abc'").decode()}
    code = "import helper; open('out.txt', 'w').write(helper.text)"
    answer = run_code(server, code, files=files, fetch_files=["out.txt", "missing.txt"])
    assert answer["status"] == "Success", answer
    assert {name: base64.b64decode(text) for name, text in answer["files"].items()} == {"out.txt": b"abc"}


def test_verdicts_are_whole(server: httpx2.Client) -> None:
    verdict = server.post("/judge", json={"answer": ANSWER, "tests": f"{RIGHT}\n{WRONG}"}).json()
    assert (verdict["outcome"], verdict["passed"], verdict["score"]) == ("wrong_answer", False, 0.0)
    assert (verdict["partial_score"], verdict["tests_passed"], verdict["tests_total"]) == (0.5, 1, 2)
    none = server.post("/judge", json={"answer": ANSWER, **NO_VERDICT}).json()
    assert (none["outcome"], none["passed"], none["score"]) == ("judge_error", None, None)


def test_trainers_get_rewards(server: httpx2.Client) -> None:
    openrlhf = {"query": [f"<s>Add!{ANSWER}</s>"] * 2, "prompts": ["Add!"] * 2, "labels": [RIGHT, {"tests": WRONG}]}
    assert server.post("/get_reward", json=openrlhf).json()["rewards"] == [1.0, 0.0]
    slime = {"prompt": "Add!", "response": ANSWER, "label": f'{{"tests": "{RIGHT}"}}'}
    assert server.post("/get_reward", json=slime).json() == 1.0


def test_the_server_may_allow_tests_in_the_answers_process(server: httpx2.Client) -> None:
    request = {"response": ANSWER, "label": {"tests": RIGHT, "in_process": True}}
    assert server.post("/get_reward", json=request).json() == 1.0


def test_an_answer_that_can_get_no_verdict_does_not_fail_its_batch(server: httpx2.Client) -> None:
    batch = {"query": [ANSWER, ANSWER], "prompts": ["", ""], "labels": [RIGHT, NO_VERDICT]}
    assert server.post("/get_reward", json=batch).json()["rewards"] == [1.0, 0.0]


def test_the_reward_without_a_verdict_can_be_chosen_but_a_broken_judge_gives_none(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def reward(no_verdict: float | None) -> httpx2.Response:
        transport = httpx2.ASGITransport(app.JudgeServer(judge, programs, 1, 9, no_verdict=no_verdict).app())
        async with httpx2.AsyncClient(transport=transport, base_url="http://127.0.0.1") as client:
            return await client.post("/get_reward", json={"response": ANSWER, "label": NO_VERDICT})

    async def broken(_: Judge, answers: list[str], problems: object) -> list[Verdict]:
        return [no_verdict("p", "the disk is full") for _ in answers]

    control: Future[Verdict] = Future()
    control.set_result(no_verdict("p", "the disk is full"))

    with Judge(workers=1) as judge, closing(ProgramRunner(JudgeConfig(), 1)) as programs:
        assert asyncio.run(reward(-0.5)).json() == -0.5
        assert "no verdict for 1 of 1 answers" in caplog.text
        assert asyncio.run(reward(None)).status_code == 503
        monkeypatch.setattr(Judge, "abatch", broken)
        monkeypatch.setattr(Judge, "submit_sample", lambda *_: control)
        assert asyncio.run(reward(0)).status_code == 503


@pytest.mark.parametrize(
    ("path", "body", "says"),
    [
        ("/run_code", {"language": "python"}, "code: Field required"),
        ("/run_code", {"language": "python", "code": "", "files": {"../x": ""}}, "below the working directory"),
        ("/judge", {"tests": RIGHT}, "'answer' is missing"),
        ("/judge", {"answer": ANSWER, "language": "klingon"}, "unknown language 'klingon'"),
        ("/get_reward", {"response": ANSWER, "label": {"answer": "42"}}, "no tests in the ground truth"),
        ("/verdicts", {"problem": PROBLEM}, "answers: Field required"),
        ("/verdicts", {"problem": PROBLEM, "answers": [{"text": "", "form": "poem"}]}, "answers.0.form: Input should"),
        ("/tools", {"languages": ["klingon"]}, "languages.0: Input should be"),
    ],
)
def test_a_wrong_request_is_told_what_is_wrong(server: httpx2.Client, path: str, body: Any, says: str) -> None:
    response = server.post(path, json=body)
    assert response.status_code == 422
    assert says in response.json()["error"]


def with_one_mistake(value: Any) -> Iterator[Any]:
    """Every variant of a JSON value in which one part is missing or something else."""
    yield from (None, -1, 10**30, "", ".", "\ud800", [], {}, {"\ud800": 1})
    if isinstance(value, dict):
        for key in value:
            yield {name: inner for name, inner in value.items() if name != key}
            yield from ({**value, key: wrong} for wrong in with_one_mistake(value[key]))
    elif isinstance(value, list):
        yield from ([wrong] for wrong in with_one_mistake(value[0]))


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("/run_code", {"language": "python", "code": "1", "stdin": "", "run_timeout": 5, "memory_limit_MB": 512}),
        ("/run_code", {"language": "python", "code": "1", "files": {"a": "YQ=="}, "fetch_files": ["a"]}),
        ("/run_code", {"language": "python", "code": "1", "files": {"a": "é"}}),
        ("/judge", {"answer": ANSWER, **PROBLEM}),
        ("/get_reward", {"response": ANSWER, "label": {"tests": RIGHT}}),
        ("/get_reward", {"query": [ANSWER], "prompts": ["Add!"], "labels": [RIGHT]}),
        ("/verdicts", {"problem": PROBLEM, "answers": [{"text": ANSWER, "form": "solution"}]}),
        ("/tools", {"languages": ["python"]}),
    ],
)
def test_no_mistake_in_a_request_is_an_internal_error(server: httpx2.Client, path: str, body: Any) -> None:
    for wrong in with_one_mistake(body):
        assert server.post(path, content=json.dumps(wrong)).status_code != 500, wrong


def test_an_answer_with_half_a_surrogate_pair_is_judged(server: httpx2.Client) -> None:
    answer = f"\ud83d {ANSWER}"
    assert server.post("/get_reward", content=json.dumps({"response": answer, "label": RIGHT})).json() == 1.0
    asked = {"problem": PROBLEM, "answers": [{"text": answer, "form": "solution"}]}
    assert server.post("/verdicts", content=json.dumps(asked)).json()["verdicts"][0]["outcome"] == "accepted"


def test_metrics_count_what_became_of_requests(server: httpx2.Client) -> None:
    run_code(server, "1")
    metrics = server.get("/metrics").text
    assert re.search(r'^halo_forge_results_total\{path="/run_code",result="Success"\} [1-9]', metrics, re.M)


def test_a_full_server_says_so_and_clients_that_leave_make_room(server: httpx2.Client) -> None:
    forever = {"code": "import time; time.sleep(9999)", "language": "python", "run_timeout": 3600}
    with ExitStack() as leaving:
        for _ in range(WORKERS + QUEUE):
            connection = leaving.enter_context(closing(HTTPConnection("127.0.0.1", server.base_url.port)))
            connection.request("POST", "/run_code", json.dumps(forever), {"Authorization": f"Bearer {TOKEN}"})
        _wait_for_open(server, WORKERS + QUEUE)
        assert server.post("/run_code", json=forever).status_code == 504  # verl's client tries again
        assert server.post("/judge", json={"answer": ""}).status_code == 503
    _wait_for_open(server, 0)
    assert run_code(server, "print(1)")["run_result"]["stdout"] == "1\n"  # the workers are free


def test_a_request_without_the_token_is_refused(server: httpx2.Client) -> None:
    for auth in (None, ("any", "guess")):
        assert httpx2.post(server.base_url.join("/judge"), json={"answer": ""}, auth=auth).status_code == 401


def _wait_for_open(client: httpx2.Client, number: int) -> None:
    while client.get("/health").json()["open_requests"] != number:
        time.sleep(0.02)


def test_what_is_late_is_answered_before_the_client_gives_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(app, "_RUN_CODE_MARGIN_S", -19.9)  # of 10 s to compile and 10 s to run
    programs, judge = ProgramRunner(JudgeConfig(), 1), Judge(1)

    async def status() -> int:
        transport = httpx2.ASGITransport(app.JudgeServer(judge, programs, workers=1, queue=0).app())
        async with httpx2.AsyncClient(transport=transport, base_url="http://127.0.0.1") as client:
            request = {"code": "import time; time.sleep(9)", "language": "python"}
            return (await client.post("/run_code", json=request)).status_code

    try:
        assert asyncio.run(status()) == 504
    finally:
        programs.close()
        judge.close()


def test_a_request_with_too_many_values_is_refused(server: httpx2.Client) -> None:
    response = server.post("/judge", content=b'{"answer": [' + b"0," * app.MAX_VALUES + b"0]}")
    assert (response.status_code, "JSON values" in response.json()["error"]) == (413, True)


def test_the_open_requests_share_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(app, "MAX_OPEN_BYTES", 1000)
    programs, judge = ProgramRunner(JudgeConfig(), 1), Judge(1)
    body = b"{" + b" " * 600 + b"}"  # it is refused as invalid once it has been read

    async def statuses() -> list[int]:
        has_sent, may_end = asyncio.Event(), asyncio.Event()

        async def slowly() -> AsyncIterator[bytes]:
            yield body
            has_sent.set()
            await may_end.wait()

        transport = httpx2.ASGITransport(app.JudgeServer(judge, programs, workers=1, queue=9).app())
        async with httpx2.AsyncClient(transport=transport, base_url="http://127.0.0.1") as client:
            first = asyncio.create_task(client.post("/judge", content=slowly()))
            await has_sent.wait()
            second = await client.post("/judge", content=body)
            may_end.set()
            return [one.status_code for one in (await first, second, await client.post("/judge", content=body))]

    try:
        assert asyncio.run(statuses()) == [422, 503, 422]
    finally:
        programs.close()
        judge.close()


@pytest.mark.parametrize(
    ("headers", "token", "status"),
    [
        ({"Origin": "https://example.invalid"}, None, 403),
        ({"Origin": "null"}, None, 403),
        ({"Host": "localhost.example.invalid:8080"}, None, 403),
        ({"Host": "0.0.0.0:8080", "Origin": "https://example.invalid"}, None, 403),
        ({"Host": "localhost:9"}, None, 422),
        ({"Host": "0.0.0.0:8080"}, None, 422),
        ({"Host": "proxy.example.invalid", "Authorization": f"Bearer {TOKEN}"}, TOKEN, 422),
    ],
)
def test_without_a_token_a_web_page_is_refused(headers: dict[str, str], token: str | None, status: int) -> None:
    async def post_nothing() -> int:
        transport = httpx2.ASGITransport(app.JudgeServer(None, None, workers=1, queue=0, token=token).app())
        async with httpx2.AsyncClient(transport=transport, base_url="http://127.0.0.1") as client:
            return (await client.post("/run_code", headers=headers, content="{}")).status_code

    assert asyncio.run(post_nothing()) == status


def test_an_address_that_others_can_reach_needs_a_token() -> None:
    with pytest.raises(UserError, match="set HALO_FORGE_TOKEN"):
        check_access("example.invalid", None)
    check_access("example.invalid", "secret")
    check_access("127.0.0.1", None)


def test_responses_are_sent_without_delay() -> None:
    with listen("127.0.0.1", 0) as listener, socket.create_connection(listener.getsockname()):
        connection, _ = listener.accept()
        with connection:
            assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)


def test_a_port_in_use_is_named(server: httpx2.Client) -> None:
    port = server.base_url.port
    assert port is not None
    with pytest.raises(UserError, match=f"Address already in use .*{port}.*; choose another --port"):
        run_server(ServeOptions(port=port))


def test_feedback_for_a_next_try_is_given_on_request(server: httpx2.Client) -> None:
    asked = {"answer": "def f(x): return x[9]", "tests": "assert f('zebra') == 1"}
    assert "feedback" not in server.post("/judge", json=asked).json()
    told = server.post("/judge", json={**asked, "feedback": "errors"}).json()["feedback"]
    assert "IndexError: string index out of range" in told
    right = {"answer": "def f(x): return 1", "feedback": "full"}
    assert server.post("/judge", json={**asked, **right}).json()["feedback"] is None
    assert "give errors or full" in server.post("/judge", json={**asked, "feedback": "all"}).text
