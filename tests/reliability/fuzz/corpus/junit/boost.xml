<?xml version="1.0" encoding="UTF-8"?>
<testsuite tests="2" skipped="1" errors="1" failures="1" id="0" name="routes" time="0.002845">
<testcase assertions="1" name="finds" time="9.3e-05">
</testcase>
<testcase assertions="1" name="finds_nothing" time="6.3e-05">
<failure message="failure" type="assertion error"><![CDATA[
ASSERTION FAILURE:
- file   : routes.cc
- line   : 12
- message: check 1 == 2 has failed [1 != 2]

]]></failure></testcase>
<testcase assertions="1" name="turns" time="6.6e-05">
<failure message="failure" type="assertion error"><![CDATA[
ASSERTION FAILURE:
- file   : routes.cc
- line   : 16
- message: check left == right has failed [0 != 1]

]]></failure><system-err><![CDATA[Failures detected in:
- test case: turns
- file: routes.cc
- line: 15
]]></system-err>
</testcase>
<testcase assertions="1" name="throws" time="0.002448">
<error message="unexpected exception" type="uncaught exception"><![CDATA[
UNCAUGHT EXCEPTION:
- file: unknown location
- line: 0


EXCEPTION STACK TRACE: --------------
std::runtime_error: no road
-------------------------------------
]]></error><system-err><![CDATA[Failures detected in:
- test case: throws
- file: routes.cc
- line: 20
]]></system-err>
</testcase>
<testcase assertions="0" name="off" time="0">
<skipped/>
<system-out><![CDATA[Test case disabled because of the following chain of decision:
- disabled test unit: 'off'
- reason: 'disabled']]></system-out>
</testcase>
</testsuite>
