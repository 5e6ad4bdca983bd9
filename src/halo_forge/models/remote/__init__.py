"""Engine ``openai``: a model on a server that speaks the API of OpenAI, Anthropic or Ollama. Start in `engine`.

`services` lists the known services. `connecting` reaches a server, `discovery` finds out what it has, `apis` builds
the requests and reads the replies, and `limits` finds the token limits that it takes.
"""
