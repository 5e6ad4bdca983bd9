from halo_forge._util.hub_errors import *
