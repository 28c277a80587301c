// The program `penstock-node`.
import { main } from './main';

const flushed = (stream: NodeJS.WriteStream): Promise<unknown> => new Promise((resolve) => stream.write('', resolve));

void main(process.argv.slice(2)).then(async (exitCode) => {
  await Promise.all([flushed(process.stdout), flushed(process.stderr)]);
  // Stuck handlers and open connections would keep the process alive.
  process.exit(exitCode);
});
