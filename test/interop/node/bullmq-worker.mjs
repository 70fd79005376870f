// A worker of BullMQ that prints the names of its jobs, and a queue that gets a job for each line of the input.
// Its arguments are the port of the server and the prefix of the keys.
import { createInterface } from 'node:readline'
import { Queue, Worker } from 'bullmq'

const options = { connection: { host: '127.0.0.1', port: Number(process.argv[2]), maxRetriesPerRequest: null }, prefix: process.argv[3] || 'bull' }
const queue = new Queue('work', options)
const worker = new Worker('work', async job => job.name, options)
worker.on('completed', job => console.log('done', job.name))
worker.on('error', err => console.error(err))
for await (const name of createInterface({ input: process.stdin })) await queue.add(name, {})
