"""Engine ``openai``: a model on a server that speaks the API of OpenAI, Anthropic or Ollama. Start in `engine`."""
