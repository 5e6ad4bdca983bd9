from halo_forge._compat.benchmark import *
