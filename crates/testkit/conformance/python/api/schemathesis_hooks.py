"""Loaded by Schemathesis. Turns off Hypothesis's search for accepted inputs, whose optimizer can crash with an IndexError (6.170 to 6.179)."""

import hypothesis


def ignore_target(observation: float, **_options: str) -> float:
    return observation


hypothesis.target = ignore_target
