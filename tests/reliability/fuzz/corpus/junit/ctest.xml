<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="(empty)"
	tests="9"
	failures="3"
	disabled="1"
	skipped="4"
	hostname=""
	time="1"
	timestamp="2026-11-23T04:43:10"
	>
	<testcase name="storage_test" classname="storage_test" time="0.00171735" status="run">
		<system-out>stored 3 records
</system-out>
	</testcase>
	<testcase name="broken_test" classname="broken_test" time="0.00136574" status="fail">
		<failure message=""/>
		<system-out>expected &lt;3&gt; &amp; got 4
</system-out>
	</testcase>
	<testcase name="disabled_test" classname="disabled_test" time="0" status="disabled">
		<system-out>Disabled</system-out>
	</testcase>
	<testcase name="skipped_test" classname="skipped_test" time="0.00132512" status="notrun">
		<skipped message="SKIP_RETURN_CODE=77"/>
		<system-out></system-out>
	</testcase>
	<testcase name="missing_test" classname="missing_test" time="0" status="notrun">
		<skipped message="Unable to find executable"/>
		<system-out>Unable to find executable: /nonexistent/program</system-out>
	</testcase>
	<testcase name="database_test" classname="database_test" time="0" status="notrun">
		<skipped message="Fixture dependency failed"/>
		<system-out>Failed test dependencies: database</system-out>
	</testcase>
	<testcase name="quiet_test" classname="quiet_test" time="0.00177305" status="notrun">
		<skipped message="SKIP_REGULAR_EXPRESSION_MATCHED"/>
		<system-out>nothing to do
</system-out>
	</testcase>
	<testcase name="slow_test" classname="slow_test" time="1.00205" status="fail">
		<failure message=""/>
		<system-out></system-out>
	</testcase>
	<testcase name="crash_test" classname="crash_test" time="0.00185841" status="fail">
		<failure message=""/>
		<system-out></system-out>
	</testcase>
</testsuite>
