"""Writes models as GGUF files.

`write` is halo-forge's own writer. `convert` adds adapters and llama.cpp's `tools`, for all types and architectures.
`compare` checks a file's prompts against its model, and `modelfile` describes the file to Ollama.
"""
