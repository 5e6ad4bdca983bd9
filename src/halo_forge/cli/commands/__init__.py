"""The help text and the options of each command. These modules import nothing heavy, so that ``--help`` is quick."""
