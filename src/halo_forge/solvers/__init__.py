"""Solvers turn a problem and a model into samples. They decide what the model is asked, and judge nothing."""

OFFERED = """
    agent.config agent.mini agent.solver base conversation episodes.probe episodes.workspaces naming program.check
    program.definition program.installation program.launch program.solver prompts single stored_requests
"""
