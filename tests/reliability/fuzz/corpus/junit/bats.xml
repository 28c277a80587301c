<?xml version="1.0" encoding="UTF-8"?>
<testsuites time="0.054">
<testsuite name="backup.bats" tests="3" failures="1" errors="0" skipped="1" time="0.054" timestamp="2026-11-23T05:15:09" hostname="ci">
    <testcase classname="backup.bats" name="copies" time="0.039" />
    <testcase classname="backup.bats" name="restores" time="0.015">
        <failure type="failure">(in test file backup.bats, line 6)
  `restore | grep done&#39; failed
&#27;[0;31mno space left&#27;(B&#x1b;[m&#7; on /srv</failure>
    </testcase>
    <testcase classname="backup.bats" name="cleans up" time="0">
        <skipped>no folder</skipped>
    </testcase>

</testsuite>
</testsuites>
