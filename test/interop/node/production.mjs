// The ioredis writer of test/production. It adds the numbers from 0 on to the sets ioredis:N in turn, and prints those that are acknowledged.
import fs from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import Redis from 'ioredis'

const { Addresses, User, Password, MasterName, Certs } = JSON.parse(process.argv[2])
const sets = Number(process.argv[3])
const seeds = Addresses.map((address) => ({ host: address.split(':')[0], port: Number(address.split(':')[1]) }))
const tls = { ca: fs.readFileSync(Certs.CAFile) }
const options = { username: User, password: Password, tls, connectTimeout: 2000, socketTimeout: 3000 }
const client = MasterName
  ? new Redis({
    ...options, name: MasterName, sentinels: seeds, sentinelUsername: User, sentinelPassword: Password,
    enableTLSForSentinelMode: true, sentinelTLS: tls, sentinelCommandTimeout: 2000,
  })
  // Without dnsLookup, ioredis would look for the seeds' IP addresses in the certificates.
  : new Redis.Cluster(seeds, { redisOptions: options, dnsLookup: (name, done) => done(null, name) })
const report = (error) => console.log('error:', error.message)
client.on('error', report)

for (let n = 0; ; n++) {
  await client.sadd(`ioredis:${n % sets}`, n).then(() => console.log(n), report)
  await pause(10)
}
