<?xml version="1.0" encoding="utf-8"?><testsuites name="pytest tests"><testsuite name="pytest" errors="3" failures="1" skipped="2" tests="5" time="0.198" timestamp="2026-11-23T05:20:41.823618+00:00" hostname="ci"><testcase classname="test_boat" name="test_floats" time="0.001"><failure message="assert 'sinks' == 'floats'">def test_floats(boat):
&gt;   assert boat.launch() == "floats"
E   AssertionError: assert 'sinks' == 'floats'

test_boat.py:14: AssertionError</failure></testcase><testcase classname="test_boat" name="test_floats" time="0.002"><error message="failed on teardown with &quot;ValueError: no anchor&quot;">@pytest.fixture
    def boat():
        yield Boat()
&gt;       raise ValueError("no anchor")
E       ValueError: no anchor

test_boat.py:9: ValueError</error></testcase><testcase classname="test_boat" name="test_sails" time="0.001"><error message="failed on teardown with &quot;ValueError: no anchor&quot;">E       ValueError: no anchor</error></testcase><testcase classname="test_boat" name="test_rows" time="0.001"><skipped type="pytest.skip" message="no oars">/srv/ci/test_boat.py:20: no oars</skipped><error message="failed on teardown with &quot;ValueError: no anchor&quot;">E       ValueError: no anchor</error></testcase><testcase classname="test_boat" name="test_dives" time="0.001"><skipped type="pytest.xfail" message="it is a boat" /></testcase><testcase classname="test_boat" name="test_turns" time="0.001" /></testsuite></testsuites>
