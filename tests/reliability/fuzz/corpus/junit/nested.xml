<?xml version="1.0" encoding="ISO-8859-1"?>
<testsuites name="all">
  <testsuite name="Rechnung">
    <testsuite name="Steuer">
      <testcase name="rundet kaufmännisch" classname="Steuer" time="0,25"/>
      <testsuite name="EU"><testcase name="ohne Ausweis" time="0.5"/></testsuite>
    </testsuite>
    <testcase name="druckt" time="1"/>
  </testsuite>
  <testsuite name="Lager">
    <error message="no connection" type="SetupError">could not set the suite up</error>
  </testsuite>
</testsuites>
