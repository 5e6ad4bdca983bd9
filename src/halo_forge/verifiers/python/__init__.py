"""The Python verifier: the part that runs outside the sandbox. Its other part is `halo_forge.verifiers.inside`."""

from halo_forge import _compat

__getattr__ = _compat.moved_names(__name__)
