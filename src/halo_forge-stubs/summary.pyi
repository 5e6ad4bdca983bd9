from halo_forge._compat.summary import *
