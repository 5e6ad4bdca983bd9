"""Engine ``openai``: a model on a server with an OpenAI-compatible API. The engine's class is in `engine`."""
