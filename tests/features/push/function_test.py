"""Push against Google's functions-framework and the official Standard Webhooks verifier."""

from harness.tiers import main
from push_case import OTHER_SECRET, SECRET, PushCase


class Function(PushCase):
    def test_the_function_accepts_only_its_secret_during_a_rotation(self) -> None:
        self.with_clock()
        self.push(url=self.start_function(), secret_file=self.write("secret", OTHER_SECRET))
        task = self.send('{"name":  "Zoë"}\n'.encode(), contentType="application/json")
        self.assertEqual(self.error_types(task), ["http 401"] * 2)
        self.write("secret", f"{OTHER_SECRET}\r\n{SECRET}\r\n")
        self.call("RetryTask", taskId=task)
        self.assertEqual(self.result(task), {"greeting": "Hello, Zoë"})


if __name__ == "__main__":
    main()
