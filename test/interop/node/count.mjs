// node count.mjs LIBRARY PORT KEY...
//
// Counts up the keys in turn for ever, with the library's default settings, at
// one plain address. Each call prints a line: the key, and its new value or the
// error. The test ends the process.
import { setTimeout as pause } from 'node:timers/promises';

const [library, port, ...keys] = process.argv.slice(2);

async function connect() {
  if (library === 'ioredis') {
    const { Redis } = await import('ioredis');
    return new Redis(Number(port), '127.0.0.1').on('error', () => {});
  }
  const { createClient } = await import('redis');
  return createClient({ url: `redis://127.0.0.1:${port}` }).on('error', () => {}).connect();
}

const client = await connect();
for (;;) {
  for (const key of keys) {
    console.log(`${key} ${await client.incr(key).catch((err) => err.message)}`);
    await pause(5);
  }
}
