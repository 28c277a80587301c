<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="4" failures="0" disabled="0" errors="0" time="1.236,23" timestamp="2.026-11-23T05:10:02.117" name="AllTests">
  <testsuite name="Buchung" tests="4" failures="0" disabled="0" skipped="0" errors="0" time="1.236,23" timestamp="2.026-11-23T05:10:02.117">
    <testcase name="Kurz" file="buchung.cc" line="4" status="run" result="completed" time="1,234" timestamp="2.026-11-23T05:10:02.117" classname="Buchung" />
    <testcase name="Sofort" file="buchung.cc" line="9" status="run" result="completed" time="0" timestamp="2.026-11-23T05:10:03.351" classname="Buchung" />
    <testcase name="Lang" file="buchung.cc" line="12" status="run" result="completed" time="1.234,5" timestamp="2.026-11-23T05:10:03.351" classname="Buchung" />
    <testcase name="Halb" file="buchung.cc" line="17" status="run" result="completed" time="0,5" timestamp="2.026-11-23T05:30:37.851" classname="Buchung" />
  </testsuite>
</testsuites>
