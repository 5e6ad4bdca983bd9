from halo_forge._compat.display import *
