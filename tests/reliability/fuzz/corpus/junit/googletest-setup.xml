<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="6" failures="0" disabled="1" errors="0" time="0.004" timestamp="2026-11-23T05:10:02.117" name="AllTests">
  <testsuite name="LedgerTest" tests="3" failures="0" disabled="1" skipped="2" errors="0" time="0.001" timestamp="2026-11-23T05:10:02.117">
    <testcase name="Books" file="ledger_test.cc" line="21" status="run" result="skipped" time="0" timestamp="1970-01-01T00:00:00.000" classname="LedgerTest">
      <skipped message="ledger_test.cc:21&#x0A;"><![CDATA[ledger_test.cc:21
]]></skipped>
    </testcase>
    <testcase name="Closes" file="ledger_test.cc" line="30" status="run" result="skipped" time="0" timestamp="1970-01-01T00:00:00.000" classname="LedgerTest">
      <skipped message="ledger_test.cc:30&#x0A;"><![CDATA[ledger_test.cc:30
]]></skipped>
    </testcase>
    <testcase name="DISABLED_Prints" file="ledger_test.cc" line="41" status="notrun" result="suppressed" time="0" timestamp="1970-01-01T00:00:00.000" classname="LedgerTest" />
  </testsuite>
  <testsuite name="MoneyTest" tests="3" failures="0" disabled="0" skipped="1" errors="0" time="0.003" timestamp="2026-11-23T05:10:02.118">
    <testcase name="Adds" file="money_test.cc" line="8" status="run" result="completed" time="0.003" timestamp="2026-11-23T05:10:02.118" classname="MoneyTest" />
    <testcase name="Converts" file="money_test.cc" line="14" status="run" result="skipped" time="0" timestamp="2026-11-23T05:10:02.121" classname="MoneyTest">
      <skipped message="money_test.cc:15&#x0A;no rates today"><![CDATA[money_test.cc:15
no rates today]]></skipped>
    </testcase>
    <testcase name="Rounds" file="money_test.cc" line="19" status="run" result="completed" time="0" timestamp="2026-11-23T05:10:02.121" classname="MoneyTest" />
  </testsuite>
</testsuites>
