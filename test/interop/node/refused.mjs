// node refused.mjs LIBRARY PORT
//
// Counts up the key LIBRARY at the server on PORT of this machine, with the library's default
// settings, until a command fails. Prints the error, and ends.
const [library, port] = process.argv.slice(2);

async function connect() {
  if (library === 'ioredis') {
    const { Redis } = await import('ioredis');
    return new Redis(Number(port), '127.0.0.1').on('error', () => {});
  }
  const { createClient } = await import('redis');
  return createClient({ url: `redis://127.0.0.1:${port}` }).on('error', () => {}).connect();
}

const client = await connect();
try {
  for (;;) await client.incr(library);
} catch (err) {
  console.log(err.message);
  process.exit(0);
}
