"""Language models: finding them, the requests that they get, and the engines that run them.

- `base` defines an engine, `messages` what it gets and returns, and `registry` opens the right one.
- `llamacpp`, `transformers`, `openvino`, `vllm` and `remote` are the engines, and `replicas` runs one on each GPU.
- `weights` finds a model, `hardware` fits it to the machine, `prompts` words its input, and `decoding` picks tokens.
- `built_in` lists the small models that we download by name.
- `wire` has the JSON of the servers' APIs, and `gguf_export` converts to and from GGUF.

Every function of this package may raise `ModelError`, for a mistake that the user can correct. Engines raise its
subclass `EngineUnfit` when they are opened with a model that a different engine may be able to run.
"""

OFFERED = """
    base built_in controls default_sampling engine_reuse function gguf_export.compare gguf_export.convert
    gguf_export.dequantize gguf_export.modelfile gguf_export.tools gguf_export.write hardware.cards hardware.gpu
    hardware.gpu_advice hardware.layout llamacpp.build llamacpp.library llamacpp.native llamacpp.options
    llamacpp.program llamacpp.prompts messages packages preview prompts.chat_template prompts.fim prompts.prompt_style
    prompts.prompt_tokenizer prompts.prompting prompts.token_healing registry remote.connecting.address
    remote.connecting.credentials remote.discovery.fingerprint remote.discovery.local_models
    remote.discovery.model_names remote.discovery.served_now remote.keys remote.services request_pool spending
    token_limit transformers.adapters transformers.describe transformers.load transformers.save transformers.sizing
    transformers.slots weights.adapter_caveats weights.description weights.directories weights.gguf weights.hub
    weights.hub_gguf weights.trainer_log wire.chat wire.served wire.served.base wire.served.chat wire.served.reading
"""
