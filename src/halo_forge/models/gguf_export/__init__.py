"""Writes models as GGUF files.

`convert` is the entry point. It merges adapters, and uses halo-forge's own writer (`write`) or llama.cpp's `tools`.
`compare` checks a file's prompts against its model, and `modelfile` describes the file to Ollama.
"""
