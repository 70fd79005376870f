// ioredis with its default settings, for the tests of programs/host: defaults.mjs URL KEY
// It appends each line of its input to a list, and prints ok or the error.
import readline from 'node:readline'
import Redis from 'ioredis'

const [url, key] = process.argv.slice(2)
const client = new Redis(url)
for await (const line of readline.createInterface({ input: process.stdin })) {
  console.log(await client.rpush(key, line).then(() => 'ok', (error) => error.message))
}
client.disconnect()
