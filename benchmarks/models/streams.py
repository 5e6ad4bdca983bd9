"""What one more streamed token costs a client: python -m benchmarks.models.streams [--at-once]

A server on loopback writes one token of thinking to each stream in turn, or with --at-once each whole stream. Every
client runs with short and with long answers, and the difference in CPU time is divided by that in tokens.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import random
import subprocess
import sys
import tempfile
from pathlib import Path

from aiohttp import web

SHORT = 10
PEERS = {
    "bare httpx": """
import httpx
client = httpx.AsyncClient(timeout=None, trust_env=False, limits=httpx.Limits(max_connections=None))
async def one():
    async with client.stream("POST", URL + "/chat/completions", json={}) as reply:
        async for line in reply.aiter_lines():
            if line.startswith("data: {"): json.loads(line[6:])
""",
    "openai": """
import openai
client = openai.AsyncOpenAI(base_url=URL, api_key="none", timeout=None)
async def one():
    async for _ in await client.chat.completions.create(model="m", messages=[], stream=True): pass
""",
}
MAIN = "async def main(): await asyncio.gather(*(one() for _ in range(STREAMS)))\nasyncio.run(main())"


def events(tokens: int) -> list[bytes]:
    draw = random.Random(0)
    choices = [{"delta": {"reasoning_content": " " + "".join(draw.choices("aeiounrst", k=4))}} for _ in range(tokens)]
    choices.append({"delta": {"content": "```python\ndef f(x): return x\n```"}, "finish_reason": "stop"})
    return [f"data: {json.dumps({'model': 'm', 'choices': [{'index': 0, **one}]})}\n\n".encode() for one in choices]


def cost_of(command: list[str], folder: str) -> tuple[float, float]:
    """A command's CPU seconds, and its peak memory in MiB."""
    process = subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, command
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


async def measure(options: argparse.Namespace, folder: str) -> None:
    answer: list[bytes] = []

    async def chat(request: web.Request) -> web.StreamResponse:
        await request.read()
        response = web.StreamResponse(headers={"content-type": "text/event-stream"})
        await response.prepare(request)
        for event in answer:
            await response.write(event)
            if not options.at_once:
                await asyncio.sleep(options.gap)
        return response

    async def models(_: web.Request) -> web.Response:
        return web.json_response({"data": [{"id": "m"}]})

    app = web.Application()
    app.add_routes([web.post("/v1/chat/completions", chat), web.get("/v1/models", models)])
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, backlog=1024).start()
    url, streams = f"http://127.0.0.1:{runner.addresses[0][1]}/v1", str(options.streams)

    Path(folder, "p.jsonl").write_text(json.dumps({"prompt": "Write f(x) in Python.", "tests": "assert f(1) == 1"}))
    run = ["benchmark", "run", "-m", url, "-p", "p.jsonl", "-n", streams, "--concurrency", streams, "--fresh"]
    clients = {"halo-forge": [str(Path(sys.executable).with_name("halo-forge")), *run]}
    for name, code in PEERS.items():
        clients[name] = [sys.executable, "-c", f"import asyncio, json\nURL, STREAMS = {url!r}, {streams}{code}{MAIN}"]

    for name, command in clients.items():
        costs = []
        for tokens in (SHORT, SHORT, SHORT + options.tokens):  # the first run compiles bytecode
            answer[:] = events(tokens)
            costs.append(await asyncio.to_thread(cost_of, command, folder))
        _, (short_s, _), (long_s, peak) = costs
        print(
            f"{1e6 * (long_s - short_s) / (options.streams * options.tokens):5.0f} us a token, {peak:4.0f} MiB  {name}"
        )
    await runner.cleanup()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--at-once", action="store_true")
    parser.add_argument("--streams", type=int, default=256)
    parser.add_argument("--tokens", type=int, default=500)
    parser.add_argument("--gap", type=float, default=0.05, help="seconds between the tokens of a stream")
    with tempfile.TemporaryDirectory() as work:
        asyncio.run(measure(parser.parse_args(), work))
