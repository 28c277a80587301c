// The command line of a sandbox process. Its program is a string, so that it also exists in a bundled application.
import { importingName, launcherName } from '../worker/launch';

/** Options of Node that select another program or claim the debugger's port. */
const notInherited = /^(-e|-p|-pe|-i|--(eval|print|interactive|input-type|inspect|debug|watch|test)\b.*)$/s;

/** The worker's own options of Node, such as `--import tsx` and `--max-old-space-size`. */
export function inheritedOptions(execArgv: readonly string[]): string[] {
  let keep = true;
  // An argument without a dash is the value of the option before it.
  return execArgv.filter((arg) => (keep = arg.startsWith('-') ? !notInherited.test(arg) : keep));
}

export function sandboxArguments(module: string): string[] {
  // A thread notices the death of the worker even while a handler blocks the event loop.
  const watchdog = `setInterval(() => process.ppid === ${process.pid} || process.kill(-process.pid, 'SIGKILL'), 200)`;
  // A service manager may signal every process. The worker drains then, so the task continues. The application's own
  // listeners are meant for the worker's process, and could exit this one.
  const program = `
    for (const signal of ['SIGTERM', 'SIGINT']) {
      process.removeAllListeners(signal).on(signal, () => {});
      process.on('newListener', (event, listener) => {
        if (event === signal) process.nextTick(() => process.off(signal, listener));
      });
    }
    (async (url) => {
      const { inspect } = await import('node:util');
      process.on('uncaughtExceptionMonitor', (error) => {
        process.send({ penstock: { kind: 'crash', text: inspect(error).slice(0, 4000) } }, () => {});
      });
      const { Worker } = await import('node:worker_threads');
      new Worker(${JSON.stringify(watchdog)}, { eval: true, env: {}, execArgv: [] }).unref();
      globalThis[Symbol.for('${importingName}')] = true;
      const { worker, default: main } = await import(url);
      delete globalThis[Symbol.for('${importingName}')];
      const launcher = [worker, main, main?.worker, main?.default]
        .map((value) => value?.[Symbol.for('${launcherName}')])
        .find(Boolean);
      if (!launcher) throw new Error(url + ' exports no Worker; add "export default worker"');
      await launcher.serveSandbox();
    })(${JSON.stringify(module)})`;
  // Modules compare process.argv[1] with their own path, so it must name an existing file other than the module.
  return [...inheritedOptions(process.execArgv), '--eval', program.replace(/\n\s*/g, ' '), process.execPath];
}
