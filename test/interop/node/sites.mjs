// node sites.mjs SEED,... KEY...
//
// Counts up keys of a cluster for ever with ioredis. The test ends the process.
import { setTimeout as pause } from 'node:timers/promises';
import { Cluster } from 'ioredis';

const [seeds, ...keys] = process.argv.slice(2);
// By default ioredis reads the slots again only after an error reply, and a lost site sends none.
// It returns to its seeds when its connections to all known nodes have failed.
const redisOptions = { connectTimeout: 2000, socketTimeout: 3000 };
const client = new Cluster(seeds.split(','), { slotsRefreshInterval: 5000, redisOptions });
client.on('error', () => {});
await Promise.all(keys.map(async (key) => {
  for (;;) {
    await client.incr(key).catch((err) => console.error(String(err)));
    await pause(50);
  }
}));
