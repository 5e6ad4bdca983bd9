from halo_forge.results.raft_run import *
