#!/usr/bin/python3
"""The kit's own tests: what it takes for equal, and what its network loses."""

import base64
import sys
import unittest
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent))

import hpack

from kit.cases import read_cases
from kit.problem import BadCase, Problem
from kit.relay import Frames
from kit.tap import Messages
from kit.values import Names, Tagged


def _frame(kind: int, content: bytes, stream: int = 1) -> bytes:
    return len(content).to_bytes(3, "big") + bytes([kind, 0]) + stream.to_bytes(4, "big") + content


class ValuesTest(unittest.TestCase):
    def setUp(self) -> None:
        self.names = Names({"queue": "q"})

    def assert_fits(self, wanted: Any, came: Any) -> None:
        self.names.check(self.names.fill(wanted), came)

    def assert_differs(self, wanted: Any, came: Any, told: str) -> None:
        with self.assertRaisesRegex(Problem, told):
            self.names.check(self.names.fill(wanted), came)

    def test_fields_that_are_not_named_do_not_matter(self) -> None:
        self.assert_fits({"state": "dead"}, {"state": "dead", "attempt": 3})

    def test_another_value_is_told_with_its_place(self) -> None:
        self.assert_differs({"spec": {"tags": ["a", "b"]}}, {"spec": {"tags": ["a", "c"]}}, r'spec.tags\[1\].*"b".*"c"')

    def test_what_is_left_out_is_the_same_as_empty(self) -> None:
        self.assert_fits({"duplicate": False, "attempt": 0, "tags": [], "spec": {"key": None}}, {})
        self.assert_differs({"duplicate": True}, {}, "duplicate")
        self.assert_differs({"key": None}, {"key": "k"}, "key")

    def test_true_is_not_1(self) -> None:
        self.assert_differs({"duplicate": True}, {"duplicate": 1}, "duplicate")

    def test_bytes_are_compared_as_bytes(self) -> None:
        self.assert_fits({"payload": "größer"}, {"payload": base64.b64encode("größer".encode()).decode()})
        self.assert_fits({"payload": {"hex": "00ff"}}, {"payload": "AP8="})
        self.assert_differs({"payload": "a"}, {"payload": "Yg=="}, "payload")
        self.assert_differs({"payload": "a"}, {"payload": "a"}, "no base64")

    def test_large_numbers_may_be_texts(self) -> None:
        self.assert_fits({"token": 9007199254740993}, {"token": "9007199254740993"})
        self.assert_differs({"token": 9007199254740993}, {"token": 9007199254740992}, "token")
        self.assert_fits({"token": Tagged("over", 9007199254740992)}, {"token": "9007199254740993"})
        self.assert_fits({"token": Tagged("over", 3)}, {"token": "4"})
        self.assert_differs({"token": Tagged("over", 4)}, {"token": "4"}, "token")

    def test_times_may_have_fewer_digits(self) -> None:
        self.assert_fits({"run_time": "2099-01-02T03:04:05Z"}, {"run_time": "2099-01-02T03:04:05.000000+00:00"})
        self.assert_differs({"run_time": "2099-01-02T03:04:05Z"}, {"run_time": "2099-01-02T03:04:05.1Z"}, "run_time")

    def test_a_name_stands_for_what_was_saved(self) -> None:
        self.assert_fits({"task_id": Tagged("as", "task")}, {"task_id": "t1"})
        self.assertEqual(
            self.names.fill({"task_id": "$task", "text": "$queue.other $$x"}), {"task_id": "t1", "text": "q.other $x"}
        )
        with self.assertRaises(BadCase):
            self.names.fill("$nobody")

    def test_an_id_tells_its_partition(self) -> None:
        self.assert_fits(Tagged("partition", 0), "01zzzzzzzzzzz")
        self.assert_fits(Tagged("partition", 15), "0y00000000001")
        self.assert_differs(Tagged("partition", 0), "0200000000001", "partition 0")

    def test_any_order_needs_each_once(self) -> None:
        self.assert_fits(Tagged("any-order", [{"a": 1}, {"a": 2}]), [{"a": 2}, {"a": 1}])
        self.assert_differs(Tagged("any-order", [{"a": 1}, {"a": 1}]), [{"a": 2}, {"a": 1}], "a: 1")
        self.assert_differs(Tagged("any-order", [{"a": 1}]), [{"a": 2}, {"a": 1}], "also")
        self.assert_fits(Tagged("with", [{"a": 1}]), [{"a": 2}, {"a": 1}])
        self.assert_differs(Tagged("with", [{"a": 3}]), [{"a": 2}, {"a": 1}], "a: 3")


class NetworkTest(unittest.TestCase):
    def test_the_second_message_is_found_however_the_bytes_are_cut(self) -> None:
        second = _frame(0, b"second")
        data = _frame(1, b"headers") + _frame(0, b"first") + _frame(8, b"1234") + second
        begin = data.index(second)
        for size in range(1, len(data) + 1):
            frames, wanted, places = Frames("answers", set()), 2, []
            for at in range(0, len(data), size):
                found, place = frames.find(data[at : at + size], wanted)
                wanted -= found
                places += [] if place is None else [at + place]
            # What goes on before it may be a part of its nine bytes of header, and never more.
            self.assertEqual(len(places), 1, size)
            self.assertIn(places[0], range(begin, begin + 9), size)

    def test_the_messages_of_get_protocol_do_not_count(self) -> None:
        encoder, paths = hpack.Encoder(), {1: "AdminService/GetProtocol", 3: "TaskService/GetTask"}
        data = b"x" * 24
        for stream, path in paths.items():
            headers = bytearray(_frame(1, encoder.encode([(":path", f"/penstock.v1.{path}")]), stream))
            headers[4] = 0x4  # END_HEADERS
            data += headers + _frame(0, b"request", stream)
        for size in (1, 7, len(data)):
            streams: set[int] = set()
            frames = Frames("requests", streams)
            self.assertEqual(sum(frames.find(data[at : at + size], 0)[0] for at in range(0, len(data), size)), 1)
            self.assertEqual(Frames("answers", streams).find(_frame(0, b"a", 1) + _frame(0, b"b", 3), 1), (1, 10))

    def test_messages_are_read_however_they_are_cut(self) -> None:
        message = b"\0" + (300).to_bytes(4, "big") + b"x" * 300
        data = b"preface!" + _frame(0, message[:100], 3) + _frame(4, b"") + _frame(0, message[100:], 3)
        for size in (1, 7, 9, 100, len(data)):
            reader = Messages(8)
            found = [one for at in range(0, len(data), size) for one in reader.take(data[at : at + size])]
            self.assertEqual(found, [b"x" * 300], size)


class CasesTest(unittest.TestCase):
    def test_all_cases_can_be_read(self) -> None:
        self.assertGreater(len(read_cases(Path(__file__).parent / "cases")), 0)


if __name__ == "__main__":
    unittest.main()
