// Runs a consumer group job with kafkajs: produce, consume with two members, commit, join again, check the offsets.
const { Kafka, logLevel, Partitioners } = require('kafkajs')
const [address, name] = process.argv.slice(2)
const kafka = new Kafka({ brokers: [address], clientId: 'job', logLevel: logLevel.ERROR })

function check(ok, what) {
  if (!ok) { console.error('kafkajs: ' + what); process.exit(1) }
}
setTimeout(() => check(false, 'timed out after 120 s'), 120000).unref()

async function produce(first, last) {
  const p = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await p.connect()
  const messages = []
  for (let i = first; i < last; i++) messages.push({ value: String(i), partition: i % 4 })
  await p.send({ topic: name, messages })
  await p.disconnect()
}

async function consume(members, first, until) {
  const seen = []
  const consumers = []
  let enough
  const done = new Promise(resolve => { enough = resolve })
  const shared = []
  for (let i = 0; i < members; i++) {
    const c = kafka.consumer({ groupId: name })
    consumers.push(c)
    shared.push(new Promise(resolve => c.on(c.events.GROUP_JOIN, e => {
      if ((e.payload.memberAssignment[name] || []).length === 4 / members) resolve()
    })))
    await c.connect()
    await c.subscribe({ topic: name, fromBeginning: true })
    await c.run({ autoCommit: false, eachBatch: async ({ batch, resolveOffset }) => {
      for (const m of batch.messages) { seen.push(Number(m.value)); resolveOffset(m.offset) }
      await c.commitOffsets([{ topic: name, partition: batch.partition, offset: String(Number(batch.lastOffset()) + 1) }])
      if (new Set(seen).size >= until) enough()
    } })
  }
  await Promise.all(shared)
  await produce(first, first + until)
  await done
  for (const c of consumers) await c.disconnect()
  return seen.sort((a, b) => a - b)
}

// A broker does not know a new topic at once. kafkajs gives up then, while other clients try again.
async function topicKnown({ host, port }) {
  for (;;) {
    // The first request of a new client goes to its bootstrap address.
    const admin = new Kafka({ brokers: [`${host}:${port}`], clientId: 'job', logLevel: logLevel.NOTHING }).admin()
    await admin.connect()
    try {
      await admin.fetchTopicMetadata({ topics: [name] })
      return
    } catch (err) {
      if (err.type !== 'UNKNOWN_TOPIC_OR_PARTITION') throw err
      await new Promise(resolve => setTimeout(resolve, 100))
    } finally {
      await admin.disconnect()
    }
  }
}

// The application cannot retry a commit that throws, so no request may lose its connection.
async function transact() {
  const p = kafka.producer({ transactionalId: name, idempotent: true, maxInFlightRequests: 1, createPartitioner: Partitioners.DefaultPartitioner })
  await p.connect()
  for (let i = 0; i < 20; i++) {
    const txn = await p.transaction()
    await txn.send({ topic: name, messages: [{ value: 'txn', partition: i % 4 }] })
    await txn.commit()
  }
  await p.disconnect()
}

async function job() {
  const admin = kafka.admin()
  await admin.connect()
  const { brokers } = await admin.describeCluster()
  await admin.createTopics({ waitForLeaders: false, topics: [{ topic: name, numPartitions: 4, replicationFactor: 1 }] })
  await Promise.all(brokers.map(topicKnown))
  await consume(2, 0, 1000)
  const seen = await consume(1, 1000, 100)
  check(seen.length === 100 && seen[0] === 1000, `read again: ${seen.slice(0, 3)}`)
  const [of] = await admin.fetchOffsets({ groupId: name, topics: [name] })
  const total = of.partitions.reduce((sum, p) => sum + Number(p.offset), 0)
  check(total === 1100, `offsets ${JSON.stringify(of)}`)
  const { groups } = await admin.listGroups()
  const listed = groups.filter(g => g.groupId === name).length
  check(listed === 1, `the group is listed ${listed} times`)
  await transact()
  await admin.disconnect()
}
job().then(() => { console.log('kafkajs: ok'); process.exit(0) }, err => check(false, err.stack))
