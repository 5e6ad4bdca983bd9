"""Adapters that let other tools use the workspace and the judge. Each is imported only by the tool that it serves."""

OFFERED = "environment serve.app serve.nemo_gym.folder serve.programs serve.sessions"
