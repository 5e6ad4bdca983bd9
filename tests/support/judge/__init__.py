"""Real sandboxes, verifiers and Python environments, and the programs that tests give them."""
