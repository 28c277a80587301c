// A program that only enqueues, and does not wait for anything at its end.
import { Client } from '../../src/index';

const client = new Client();
for (let i = 0; i < 500; i++) void client.enqueue('mail', 'mail.welcome', { i });
