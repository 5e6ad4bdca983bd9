"""Finds anything besides the model that affects a score. `symptoms` counts the signs, and `finding` words them."""
