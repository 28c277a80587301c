"""The runner does not cause hangs of its own."""

import unittest

from trial import Interruption, Trial

RACE = [
    {"op": "race", "steps": [{"op": "run", "name": "slow"}, {"op": "timer", "name": "timer", "ms": 30}]},
    {"op": "run", "name": "next", "releases": "slow"},
]


def start(trial, step):
    """Returns the steps that get a response."""
    replies = trial.on_request({"id": step, "ask": "effect", "step": step, "trace": ""})
    return [response["id"] for _, response in replies]


class TrialTest(unittest.TestCase):
    def test_a_slow_step_gets_its_response_after_a_kill_in_the_step_that_releases_it(self):
        for order in (["slow", "next"], ["next", "slow"]):
            for seed in range(20):
                with self.subTest(order=order, seed=seed):
                    trial = Trial(None, seed, RACE, Interruption("kill", order.index("next")))
                    for step in order:
                        start(trial, step)
                    stored = [response["id"] for response in trial.last_words]
                    trial.on_crash()
                    repeated = [step for step in order if step not in stored]
                    self.assertCountEqual([each for step in repeated for each in start(trial, step)], repeated)


if __name__ == "__main__":
    unittest.main()
