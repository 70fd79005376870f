// Runs a job through BullMQ, or a broadcast through two Socket.IO servers, and prints "done" and the result.
// Arguments: bullmq or socket.io, a rediss:// URL, and the name of the master if that is a Sentinel's. NODE_EXTRA_CA_CERTS has the CA.
import { once } from 'node:events'
import { createServer } from 'node:http'
import Redis from 'ioredis'

const [framework, url, name] = process.argv.slice(2)
const { hostname: host, port, username, password } = new URL(url)
const address = { host, port: Number(port) }
const discovery = { name, sentinels: [address], sentinelUsername: username, sentinelPassword: password, sentinelTLS: {}, enableTLSForSentinelMode: true }
const connect = () => new Redis({ ...(name ? discovery : address), username, password, tls: {}, maxRetriesPerRequest: null })

async function bullMQ() {
  const { Queue, Worker } = await import('bullmq')
  const queue = new Queue(`work${port}`, { connection: connect() })
  const worker = new Worker(queue.name, async job => job.data.a + job.data.b, { connection: connect() })
  const [[, result]] = await Promise.all([once(worker, 'completed'), queue.add('add', { a: 40, b: 2 })])
  while ((await queue.getWorkers()).length === 0); // by CLIENT LIST
  return result
}

async function socketIO() {
  const [{ Server }, { io }, { createAdapter }] = await Promise.all([import('socket.io'), import('socket.io-client'), import('@socket.io/redis-adapter')])
  const [near, far] = [0, 1].map(() => new Server(createServer(), { adapter: createAdapter(connect(), connect(), { requestsTimeout: 60000 }) }))
  await once(near.httpServer.listen(0, '127.0.0.1'), 'listening')
  const browser = io(`http://127.0.0.1:${near.httpServer.address().port}`)
  setInterval(() => far.emit('news', 42), 50)
  const result = await new Promise(resolve => browser.on('news', resolve))
  while ((await far.fetchSockets()).length === 0); // it counts the servers by PUBSUB NUMSUB, and asks each
  return result
}

console.log(`done ${await { bullmq: bullMQ, 'socket.io': socketIO }[framework]()}`)
