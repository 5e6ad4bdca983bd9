"""The server side of the chat APIs, for the bridge: the HTTP server through which another program uses the model.

Each API's module parses a client's request and builds the reply; the bridge does the HTTP. A request is untrusted:
`reading` limits its size, and reports whatever the model would not get. Texts are joined as llama-server joins them.
"""

from collections.abc import Callable, Mapping

from halo_forge.models.wire.served.anthropic import MessagesApi
from halo_forge.models.wire.served.base import ServedApi
from halo_forge.models.wire.served.chat import ChatApi
from halo_forge.models.wire.served.responses import ResponsesApi

APIS: Mapping[str, Callable[[], ServedApi]] = {
    "/chat/completions": ChatApi,
    "/responses": ResponsesApi,
    "/messages": MessagesApi,
}
"""The class for each URL path below ``/v1``. An instance handles one request."""
