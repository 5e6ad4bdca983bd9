"""Supplies a run with samples from a model.

The steps are `model_request`, `opened_model`, `model_work` and `generation`.
`tries` repeats the last for failed samples.
"""
