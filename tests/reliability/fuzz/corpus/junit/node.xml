<?xml version="1.0" encoding="utf-8"?>
<testsuites>
	<testcase name="reads a page" time="0.001582" classname="test"/>
	<testcase name="reads the last page" time="0.001745" classname="test" failure="[31mexpected[39m 3, got 2">
		<failure type="testCodeFailure" message="[31mexpected[39m 3, got 2">
Error [ERR_TEST_FAILURE]: [31mexpected[39m 3, got 2
    at TestContext.&lt;anonymous> (/srv/ci/pages.test.js:12:10)
		</failure>
	</testcase>
	<testcase name="turns pages back" time="0.000163" classname="test" failure="not yet">
		<skipped type="todo" message="after the move"/>
		<failure type="testCodeFailure" message="not yet">
Error: not yet
		</failure>
	</testcase>
	<testcase name="marks pages" time="0.000165" classname="test">
		<skipped type="todo" message="true"/>
	</testcase>
	<testsuite name="covers" time="0.000903" disabled="0" errors="0" tests="2" failures="0" skipped="1" hostname="ci">
		<testcase name="opens" time="0.000196" classname="test"/>
		<testcase name="closes" time="0.000172" classname="test">
			<skipped type="skipped" message="no hands"/>
		</testcase>
	</testsuite>
	<!-- tests 6 -->
	<!-- fail 1 & todo 2 -->
</testsuites>
