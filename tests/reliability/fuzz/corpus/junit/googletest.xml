<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="9" failures="2" disabled="1" errors="0" time="0" timestamp="2026-11-23T04:43:10.802" name="AllTests">
  <testsuite name="QueueTest" tests="3" failures="1" disabled="1" skipped="0" errors="0" time="0" timestamp="2026-11-23T04:43:10.802">
    <testcase name="KeepsOrder" file="g.cc" line="3" status="run" result="completed" time="0" timestamp="2026-11-23T04:43:10.802" classname="QueueTest" />
    <testcase name="RefusesWhatIsTooLarge" file="g.cc" line="4" status="run" result="completed" time="0" timestamp="2026-11-23T04:43:10.802" classname="QueueTest">
      <failure message="g.cc:4&#x0A;Expected equality of these values:&#x0A;  std::string(&quot;a&lt;b&gt;&amp;\&quot;c\&quot;&quot;)&#x0A;    Which is: &quot;a&lt;b&gt;&amp;\&quot;c\&quot;&quot;&#x0A;  &quot;x&quot;&#x0A;size was 5 &amp; limit &lt;4&gt;" type=""><![CDATA[g.cc:4
Expected equality of these values:
  std::string("a<b>&\"c\"")
    Which is: "a<b>&\"c\""
  "x"
size was 5 & limit <4>]]></failure>
      <failure message="g.cc:4&#x0A;Value of: false&#x0A;  Actual: false&#x0A;Expected: true" type=""><![CDATA[g.cc:4
Value of: false
  Actual: false
Expected: true]]></failure>
    </testcase>
    <testcase name="DISABLED_WaitsForever" file="g.cc" line="5" status="notrun" result="suppressed" time="0" timestamp="1970-01-01T00:00:00.000" classname="QueueTest" />
  </testsuite>
  <testsuite name="LeaseTest" tests="3" failures="1" disabled="0" skipped="1" errors="0" time="0" timestamp="2026-11-23T04:43:10.802">
    <testcase name="Expires" file="g.cc" line="6" status="run" result="skipped" time="0" timestamp="2026-11-23T04:43:10.802" classname="LeaseTest">
      <skipped message="g.cc:6&#x0A;needs a clock"><![CDATA[g.cc:6
needs a clock]]></skipped>
    </testcase>
    <testcase name="Throws" file="g.cc" line="7" status="run" result="completed" time="0" timestamp="2026-11-23T04:43:10.802" classname="LeaseTest">
      <failure message="unknown file&#x0A;C++ exception with description &quot;no lease&quot; thrown in the test body." type=""><![CDATA[unknown file
C++ exception with description "no lease" thrown in the test body.]]></failure>
    </testcase>
    <testcase name="Records" file="g.cc" line="8" status="run" result="completed" time="0" timestamp="2026-11-23T04:43:10.802" classname="LeaseTest">
      <properties>
        <property name="leases" value="7"/>
      </properties>
    </testcase>
  </testsuite>
  <testsuite name="Sizes/Many" tests="3" failures="0" disabled="0" skipped="0" errors="0" time="0" timestamp="2026-11-23T04:43:10.802">
    <testcase name="Holds/0" value_param="1" file="g.cc" line="10" status="run" result="completed" time="0" timestamp="2026-11-23T04:43:10.802" classname="Sizes/Many" />
    <testcase name="Holds/1" value_param="2" file="g.cc" line="10" status="run" result="completed" time="0" timestamp="2026-11-23T04:43:10.802" classname="Sizes/Many" />
    <testcase name="Holds/2" value_param="3" file="g.cc" line="10" status="run" result="completed" time="0" timestamp="2026-11-23T04:43:10.802" classname="Sizes/Many" />
  </testsuite>
</testsuites>
