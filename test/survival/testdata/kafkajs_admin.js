// The admin client and the producers of kafkajs. useAdmin in rebalance_test.go describes the steps.
const assert = require('node:assert')
const { Kafka, logLevel, Partitioners } = require('kafkajs')

const [address, name] = process.argv.slice(2)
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

async function main() {
  const admin = kafka.admin()
  await admin.connect()
  await admin.describeCluster()
  await admin.createTopics({ waitForLeaders: false, topics: [{ topic: `${name}-created`, numPartitions: 4, replicationFactor: 1 }] })
  const producer = kafka.producer({ createPartitioner })
  await producer.connect()
  await producer.send({ topic: name, messages: Array.from({ length: 100 }, (_, i) => ({ value: 'x', partition: i % 4 })) })
  await producer.disconnect()
  await transact()
  const { groups } = await admin.listGroups()
  assert.equal(groups.filter(g => g.groupId === name).length, 1)
  const [{ partitions }] = await admin.fetchOffsets({ groupId: name, topics: [name] })
  await admin.disconnect()
  console.log(`sum of offsets ${partitions.reduce((sum, p) => sum + Number(p.offset), 0)}`)
}

main().then(() => process.exit(0))
