<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="parcels" errors="0" failures="1" skipped="3" tests="7" hostname="tbd" time="0.012" timestamp="2026-11-23T05:12:40Z">
    <properties>
      <property name="random-seed" value="3125987"/>
    </properties>
    <testcase classname="parcels.global" name="weighs" time="0.004" status="run"/>
    <testcase classname="parcels.global" name="weighs/in pounds" time="0.002" status="run">
      <failure message="2.2 == 2.20462" type="CHECK">
FAILED:
  CHECK( pounds(1) == 2.20462 )
with expansion:
  2.2 == 2.20462
at parcels.cc:19
      </failure>
    </testcase>
    <testcase classname="parcels.global" name="flies" time="0.001" status="run">
      <skipped message="TEST_CASE tagged with !mayfail"/>
      <failure message="false" type="REQUIRE">
FAILED:
  REQUIRE( parcel.flies() )
at parcels.cc:26
      </failure>
    </testcase>
    <testcase classname="parcels.global" name="sails" time="0" status="run">
      <skipped message="TEST_CASE tagged with !mayfail"/>
      <error message="" type="TEST_CASE">
FAILED:
no ship
at parcels.cc:31
      </error>
    </testcase>
    <testcase classname="parcels.global" name="swims" time="0" status="run">
      <skipped type="SKIP">
SKIPPED
no water
at parcels.cc:36
      </skipped>
    </testcase>
    <system-out/>
    <system-err/>
  </testsuite>
</testsuites>
