<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="&lt;/td&gt;&lt;script&gt;alert('suite')&lt;/script&gt;">
    <testcase name="&quot; onmouseover=&quot;alert(1)" classname="&lt;img src=x onerror=alert(2)&gt;" file="&lt;/dd&gt;&lt;svg/onload=alert(3)&gt;" line="1&lt;b&gt;" time="0.2">
      <failure type="&lt;b&gt;bold&lt;/b&gt;" message="&lt;/title&gt;&lt;/style&gt;&lt;script&gt;alert(4)&lt;/script&gt;"><![CDATA[</pre><script>alert(5)</script>&lt;script&gt; <!-- ' " ]]></failure>
    </testcase>
    <testcase name="javascript:alert(6) &#x202E;gnp.exe" classname="'" time="0.1">
      <error message="&lt;iframe srcdoc=&quot;&amp;lt;script&amp;gt;&quot;&gt;"><![CDATA[</details></main><meta http-equiv=refresh content="0;url=http://example.com">]]></error>
    </testcase>
    <testcase name="&lt;a href='//example.com'&gt;click&lt;/a&gt;" time="0.3"/>
    <testcase name="&lt;style&gt;*{display:none}&lt;/style&gt;"><skipped message="&lt;script&gt;alert(7)&lt;/script&gt;"/></testcase>
  </testsuite>
</testsuites>
