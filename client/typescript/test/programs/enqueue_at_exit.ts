// Enqueues without awaiting, at the moment that the argument names.
import { Client } from '../../src/index';

const moment = process.argv[2]!;
const enqueue = (): void => void new Client().enqueue(moment, 't').catch(() => undefined);

if (moment === 'exit' || moment === 'beforeExit') process.once(moment, enqueue);
else enqueue();
if (moment === 'beforeExitCall') process.exit();
