"""What every session of a run needs, wherever its samples come from.

`judging` opens the judge, `pipeline` generates and judges side by side, and `publish` writes the result. The others
count samples, and apply the limits on time and cost.
"""
