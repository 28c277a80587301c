export { fakeTask, type FakeTask, type FakeTaskOptions } from './testing/fake_task';
export type { RecordedFile, RecordedTask } from './testing/recorded';
export { TestBroker, type TestBrokerOptions } from './testing/test_broker';
export { TestQueue, type TestQueueOptions } from './testing/test_queue';
export { waitForStep } from './testing/wait_for_step';
