<?xml version="1.0" encoding="utf-8"?><testsuites><testsuite name="pytest" errors="2" failures="1" skipped="2" tests="9" time="0.028" timestamp="2026-11-23T04:43:27.218234" hostname="ci"><testcase classname="test_mail" name="test_sends" time="0.000" /><testcase classname="test_mail" name="test_counts" time="0.001"><failure message="AssertionError: two &amp; not three&#10;assert 2 == 3&#10; +  where 2 = len([1, 2])">def test_counts():
        sent = [1, 2]
        print("sending &lt;two&gt; mails")
&gt;       assert len(sent) == 3, "two &amp; not three"
E       AssertionError: two &amp; not three
E       assert 2 == 3
E        +  where 2 = len([1, 2])

test_mail.py:6: AssertionError</failure></testcase><testcase classname="test_mail" name="test_server" time="0.000"><skipped type="pytest.skip" message="no server">/home/ci/mail/test_mail.py:7: no server</skipped></testcase><testcase classname="test_mail" name="test_known" time="0.000"><skipped type="pytest.xfail" message="known" /></testcase><testcase classname="test_mail" name="test_needs" time="0.000"><error message="failed on setup with &quot;RuntimeError: fixture fell over&quot;">@pytest.fixture
&gt;   def broken(): raise RuntimeError("fixture fell over")
E   RuntimeError: fixture fell over

test_mail.py:12: RuntimeError</error></testcase><testcase classname="test_mail" name="test_tear" time="0.000"><error message="failed on teardown with &quot;ValueError: teardown&quot;">@pytest.fixture
    def teardown_breaks():
        yield
&gt;       raise ValueError("teardown")
E       ValueError: teardown

test_mail.py:17: ValueError</error></testcase><testcase classname="test_mail.TestGroup" name="test_n[1]" time="0.000" /><testcase classname="test_mail.TestGroup" name="test_n[2]" time="0.000" /></testsuite></testsuites>