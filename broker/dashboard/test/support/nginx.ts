// A real nginx. It listens on a Unix socket behind a TCP relay, so its URL is known before the broker starts.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { until } from './broker';

export interface Nginx {
  url: string;
  directory: string;
  /** Starts nginx with these directives in its server block and its http block. */
  start: (directives: string, http?: string) => Promise<void>;
}

export async function prepareNginx(t: TestContext): Promise<Nginx> {
  const directory = mkdtempSync(join(tmpdir(), 'penstock-nginx-'));
  const socket = join(directory, 'socket');
  const relay = createServer((client) => {
    const upstream = connect(socket).on('error', () => client.destroy());
    client
      .on('error', () => upstream.destroy())
      .pipe(upstream)
      .pipe(client);
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    relay.close();
    rmSync(directory, { recursive: true, force: true });
  });

  const start = async (directives: string, http = '') => {
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path temp;`);
    writeFileSync(
      join(directory, 'nginx.conf'),
      `daemon off; master_process off; pid pid; events {}
      http { access_log off; ${paths.join(' ')} ${http} server { listen unix:${socket}; ${directives} } }`,
    );
    const child = spawn('/usr/sbin/nginx', ['-p', directory, '-c', 'nginx.conf', '-e', 'stderr']);
    const stop = () => void child.kill('SIGKILL');
    t.after(stop);
    process.once('exit', stop);
    let log = '';
    child.stderr.on('data', (chunk) => (log += chunk));
    await until('nginx', () => {
      if (child.exitCode !== null) throw new Error(`nginx exited: ${log}`);
      return existsSync(join(directory, 'pid'));
    });
  };
  return { url: `http://127.0.0.1:${(relay.address() as AddressInfo).port}/`, directory, start };
}
