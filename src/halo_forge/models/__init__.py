"""Language models: finding them, the requests that they get, and the engines that run them.

- `base` defines an engine, `messages` what it gets and returns, and `registry` opens the right one.
- `llamacpp`, `transformers`, `openvino`, `vllm` and `remote` are the engines, and `replicas` runs one on each GPU.
- `weights` finds a model, `hardware` fits it to the machine, `prompts` words its input, and `decoding` picks tokens.
- `wire` has the JSON of the servers' APIs, and `gguf_export` converts to and from GGUF.

Every function of this package may raise `ModelError`, for a mistake that the user can correct. Engines raise its
subclass `EngineUnfit` when they are opened with a model that a different engine may be able to run.
"""
