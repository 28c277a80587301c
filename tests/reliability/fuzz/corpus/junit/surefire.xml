<?xml version="1.0" encoding="UTF-8"?>
<testsuite xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:noNamespaceSchemaLocation="https://maven.apache.org/surefire/maven-surefire-plugin/xsd/surefire-test-report-3.0.xsd" version="3.0" name="org.example.LedgerTest" time="1,236.042" tests="6" errors="1" skipped="1" failures="1">
  <properties>
    <property name="java.version" value="17.0.9"/>
    <property name="line.separator" value="&#10;"/>
  </properties>
  <testcase name="booksEveryEntry" classname="org.example.LedgerTest" time="1,234.567"/>
  <testcase name="refusesNegative" classname="org.example.LedgerTest" time="0.012">
    <failure message="expected: &lt;0&gt; but was: &lt;-1&gt;" type="org.opentest4j.AssertionFailedError"><![CDATA[org.opentest4j.AssertionFailedError: expected: <0> but was: <-1>
	at org.example.LedgerTest.refusesNegative(LedgerTest.java:42)
]]></failure>
    <system-out><![CDATA[booking -1
]]></system-out>
  </testcase>
  <testcase name="reopens" classname="org.example.LedgerTest" time="1.4">
    <error message="disk gone" type="java.io.IOException"><![CDATA[java.io.IOException: disk gone
	at org.example.Ledger.reopen(Ledger.java:17)
]]></error>
    <rerunError message="disk gone" type="java.io.IOException"><stackTrace>java.io.IOException: disk gone</stackTrace></rerunError>
  </testcase>
  <testcase name="exports" classname="org.example.LedgerTest" time="0">
    <skipped message="no printer"/>
  </testcase>
  <testcase name="settles" classname="org.example.LedgerTest" time="0.05">
    <flakyFailure message="too early" type="java.lang.AssertionError"><stackTrace>java.lang.AssertionError: too early</stackTrace></flakyFailure>
    <system-err>retrying</system-err>
  </testcase>
  <testcase name="closes" classname="org.example.LedgerTest" time="0.013"/>
</testsuite>
