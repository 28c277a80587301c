// A reporter for node:test that writes one JSON line per selected test, for run_tests.mjs.
export default async function* reportResults(events) {
  for await (const { type, data } of events) {
    if (type !== 'test:pass' && type !== 'test:fail') continue;
    // A file without selected tests is reported as one test.
    if (data.name === data.file || data.file?.endsWith(`/${data.name}`)) continue;
    const skip = data.skip ?? data.todo ?? false;
    if (skip === false && data.details.type === 'suite') continue;
    const skipReason = skip === false ? undefined : (skip !== true && skip) || 'no reason given';
    yield `${JSON.stringify({ file: data.file ?? '', name: data.name, skipReason })}\n`;
  }
}
