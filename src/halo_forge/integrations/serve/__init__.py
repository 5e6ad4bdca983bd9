"""The judge as an HTTP server (``halo-forge serve``, docs/reference/serve.md). Needs the extra ``serve``."""
