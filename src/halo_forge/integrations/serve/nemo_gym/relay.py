"""A NeMo Gym resources server that forwards each episode to ``halo-forge serve``.

NeMo Gym runs this file in its own Python environment, which lacks halo-forge. The server's token, if it has one,
comes from the variable HALO_FORGE_TOKEN. An episode without a verdict is reported as NeMo Gym's ``judge_failed``.
"""

import json
import os
from http import HTTPStatus
from typing import Any

from aiohttp import ClientError, ClientResponse
from fastapi import FastAPI, HTTPException, Request
from fastapi.responses import PlainTextResponse
from nemo_gym.base_resources_server import (
    BaseResourcesServerConfig,
    BaseVerifyRequest,
    BaseVerifyResponse,
    SimpleResourcesServer,
)
from nemo_gym.judge import JudgeError
from nemo_gym.server_utils import get_global_aiohttp_client

COOKIE = "halo_forge_session"
FAILURE = "halo_forge_failure"  # like COOKIE, a key in NeMo Gym's session, which is stored in its cookie
NO_SHELL = "The shell is no longer available. Reply without a command."


class RelayConfig(BaseResourcesServerConfig):
    halo_forge_url: str


class Rollout(BaseVerifyRequest):
    problem_id: str


class JudgedRollout(BaseVerifyResponse):
    problem_id: str
    outcome: str


class Relay(SimpleResourcesServer):
    ray_enabled = False
    config: RelayConfig

    def setup_webserver(self) -> FastAPI:
        app = super().setup_webserver()
        app.post("/bash")(self.bash)
        app.post("/{tool:path}")(self.unknown_tool)
        return app

    async def seed_session(self, request: Request) -> dict[str, Any]:
        if COOKIE in request.session:  # already seeded, so the model has called a tool named "seed_session"
            return {}
        row = await request.json()
        try:
            response = await self._post(request, "seed_session", {"problem_id": row.get("problem_id")})
        except JudgeError as error:
            raise HTTPException(HTTPStatus.SERVICE_UNAVAILABLE, str(error)) from error
        request.session[COOKIE] = response.cookies[COOKIE].value
        return {}

    async def bash(self, request: Request) -> PlainTextResponse:
        try:
            arguments = await request.json()
        except ValueError:  # the agent sends no body for `null`
            arguments = {}
        try:
            return PlainTextResponse(await (await self._post(request, "bash", arguments)).text())
        except JudgeError as error:
            # The agent shows any response to the model and continues, so record the failure for `verify`.
            request.session.setdefault(FAILURE, str(error)[:500])
            return PlainTextResponse(NO_SHELL)

    async def unknown_tool(self, tool: str) -> PlainTextResponse:
        return PlainTextResponse(f"There is no tool {tool[:100]!r}.")

    async def verify(self, request: Request, body: Rollout) -> JudgedRollout:
        # Call the server even after a failure, because that closes the session. Token ids are not sent.
        response = await self._post(request, "verify", {"problem_id": body.problem_id})
        if FAILURE in request.session:
            raise JudgeError(request.session[FAILURE])
        judged = await response.json()
        return JudgedRollout(**body.model_dump(), reward=judged["reward"], outcome=judged["outcome"])

    async def _post(self, request: Request, route: str, body: object) -> ClientResponse:
        """Post to halo-forge. Unlike NeMo Gym's `request`, this never retries: the command may already have run."""
        url = f"{self.config.halo_forge_url}/{route}"
        headers = {"Content-Type": "application/json", "Connection": "close"}  # the server may drop idle connections
        if token := os.environ.get("HALO_FORGE_TOKEN"):
            headers["Authorization"] = f"Bearer {token}"
        cookies = {COOKIE: request.session[COOKIE]} if COOKIE in request.session else {}
        try:
            response: ClientResponse = await get_global_aiohttp_client().post(
                url, data=json.dumps(body), headers=headers, cookies=cookies
            )
            text = await response.text()
        except (ClientError, OSError) as error:
            raise JudgeError(f"halo-forge serve does not answer at {url}: {error}") from error
        if response.status != HTTPStatus.OK:
            raise JudgeError(f"halo-forge serve answers /{route} with HTTP status {response.status}: {text}")
        return response


if __name__ == "__main__":
    Relay.run_webserver()
