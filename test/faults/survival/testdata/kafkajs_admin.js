// The admin client and the producers of kafkajs. createTopic and useAdmin in rebalance_test.go describe the steps.
const assert = require('node:assert')
const { Kafka, logLevel, Partitioners } = require('kafkajs')

const [step, address, name] = process.argv.slice(2)
const kafka = new Kafka({ brokers: [address], clientId: name, logLevel: logLevel.ERROR })
const createPartitioner = Partitioners.DefaultPartitioner

// kafkajs looks up the coordinator at a random broker before each request. The application cannot retry a commit that
// throws, so no request may lose its connection.
async function transact() {
  const producer = kafka.producer({ transactionalId: name, idempotent: true, maxInFlightRequests: 1, createPartitioner })
  await producer.connect()
  for (let i = 0; i < 20; i++) {
    const transaction = await producer.transaction()
    await transaction.send({ topic: 'transactions', messages: [{ value: 'x', partition: i % 4 }] })
    await transaction.commit()
  }
  await producer.disconnect()
}

// A broker does not know a new topic at once. kafkajs gives up then, while other clients try again.
async function topicKnown({ host, port }) {
  for (;;) {
    // The first request of a new client goes to its bootstrap address.
    const admin = new Kafka({ brokers: [`${host}:${port}`], clientId: name, logLevel: logLevel.NOTHING }).admin()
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

// The plain consumer of kafkajs commits automatically, so another group tries commitOffsets.
async function commitByHand(admin) {
  const groupId = `${name}-by-hand`
  const consumer = kafka.consumer({ groupId })
  await consumer.connect()
  await consumer.subscribe({ topic: name })
  await consumer.run({ autoCommit: false, eachBatch: async () => {} })
  await consumer.commitOffsets([{ topic: name, partition: 0, offset: '7' }])
  await consumer.disconnect()
  const [{ partitions }] = await admin.fetchOffsets({ groupId, topics: [name] })
  assert.equal(partitions.find(p => p.partition === 0).offset, '7')
}

async function main() {
  const admin = kafka.admin()
  await admin.connect()
  if (step === 'create') {
    const { brokers } = await admin.describeCluster()
    await admin.createTopics({ waitForLeaders: false, topics: [{ topic: name, numPartitions: 4, replicationFactor: 1 }] })
    await Promise.all(brokers.map(topicKnown))
    return
  }
  const producer = kafka.producer({ createPartitioner })
  await producer.connect()
  await producer.send({ topic: name, messages: Array.from({ length: 100 }, (_, i) => ({ value: 'x', partition: i % 4 })) })
  await producer.disconnect()
  await transact()
  await commitByHand(admin)
  const { groups } = await admin.listGroups()
  assert.equal(groups.filter(g => g.groupId === name).length, 1)
  const [{ partitions }] = await admin.fetchOffsets({ groupId: name, topics: [name] })
  await admin.disconnect()
  console.log(`sum of offsets ${partitions.reduce((sum, p) => sum + Number(p.offset), 0)}`)
}

main().then(() => process.exit(0))
