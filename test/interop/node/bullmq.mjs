// Runs jobs through BullMQ, whose scripts use cmsgpack, cjson, undeclared keys and packets of arguments.
// Its arguments are the port of the server and the prefix of the keys.
// It prints what happened, in an order that does not depend on time.
import { FlowProducer, Queue, QueueEvents, Worker } from 'bullmq'

const connection = { host: '127.0.0.1', port: Number(process.argv[2]), maxRetriesPerRequest: null }
const prefix = process.argv[3]
const queue = new Queue('work', { connection, prefix })
const events = new QueueEvents('work', { connection, prefix })
await events.waitUntilReady()

const tries = new Map()
const worker = new Worker('work', async job => {
  tries.set(job.name, (tries.get(job.name) ?? 0) + 1)
  await job.updateProgress(50)
  if (job.name === 'flaky' && tries.get('flaky') < 3) throw new Error('not yet')
  if (job.name === 'broken') throw new Error('never')
  if (job.name === 'parent') return Object.values(await job.getChildrenValues()).sort((a, b) => a.data.n - b.data.n)
  return { name: job.name, data: job.data }
}, { connection, prefix, concurrency: 4 })
worker.on('error', err => { console.error(err); process.exit(1) })

const jobs = [
  await queue.add('plain', { text: 'ä "quoted"', list: [1, 2.5, null], empty: [] }),
  await queue.add('delayed', { ms: 50 }, { delay: 50 }),
  await queue.add('flaky', {}, { attempts: 5, backoff: { type: 'fixed', delay: 10 } }),
  await queue.add('broken', {}, { attempts: 2 }),
  ...await queue.addBulk([1, 2, 3, 4, 5].map(n => ({ name: `bulk${n}`, data: { n }, opts: { priority: n } }))),
]
const flow = await new FlowProducer({ connection, prefix }).add({
  name: 'parent', queueName: 'work', children: [1, 2, 3].map(n => ({ name: `child${n}`, queueName: 'work', data: { n } })),
})
jobs.push(flow.job)
const lines = await Promise.all(jobs.map(async job => {
  const result = await job.waitUntilFinished(events).catch(err => `failed: ${err.message}`)
  return `${job.name}: ${JSON.stringify(result)} after ${tries.get(job.name)}`
}))
await worker.close() // the counts are final when no job is being finished
lines.push(`counts: ${JSON.stringify(await queue.getJobCounts('completed', 'failed', 'delayed', 'waiting', 'active'))}`)
lines.push(`duplicate: ${(await queue.add('twice', {}, { jobId: 'one' })).id === (await queue.add('twice', {}, { jobId: 'one' })).id}`)
await queue.pause()
lines.push(`paused: ${await queue.isPaused()}`)
await queue.obliterate({ force: true })
lines.push(`left: ${await queue.getJobCountByTypes()}`)
console.log(lines.join('\n'))
process.exit(0)
