"""The other direction of `halo_forge.models.wire`: reads a client's request, and writes the reply that it expects.

Nothing is received or sent here. A request is untrusted: `reading` limits it, and reports whatever the model would not
get. Texts are joined as llama-server joins them.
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
"""By their paths below ``/v1``. Each call makes an object for one request."""
