// The applications of kafkajs. apps.go describes their arguments and output.
const { Kafka, logLevel, Partitioners } = require('kafkajs')

const [kind, bootstrap, name, user, input, output] = process.argv.slice(2)
const sasl = user ? { mechanism: 'plain', username: user, password: user } : undefined
const kafka = new Kafka({ brokers: bootstrap.split(','), clientId: name, sasl, logLevel: logLevel.WARN })
const consumer = kafka.consumer({ groupId: name })
const producer = kafka.producer({
  transactionalId: name,
  idempotent: true,
  maxInFlightRequests: 1,
  createPartitioner: Partitioners.DefaultPartitioner,
})

async function copy({ topic, partition, messages }, offset) {
  const transaction = await producer.transaction()
  try {
    await transaction.send({ topic: output, messages: messages.map(m => ({ partition, value: `${partition}:${m.offset}:` })) })
    await transaction.sendOffsets({ consumerGroupId: name, topics: [{ topic, partitions: [{ partition, offset }] }] })
    await transaction.commit()
  } catch (error) {
    console.log(`error: ${error}`)
    await transaction.abort()
    throw error // the consumer delivers the batch again
  }
}

async function eachBatch({ batch }) {
  for (const m of batch.messages) console.log(`read ${batch.partition} ${m.offset}`)
  if (kind === 'copy') {
    await copy(batch, String(Number(batch.lastOffset()) + 1))
    console.log('committed')
  }
}

async function main() {
  process.on('SIGTERM', () => consumer.disconnect().then(() => process.exit(0)))
  consumer.on(consumer.events.COMMIT_OFFSETS, () => console.log('committed'))
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    console.log(`error: ${payload.error}`)
    if (!payload.restart) process.exit(1)
  })
  if (kind === 'copy') {
    await producer.connect()
    await (await producer.transaction()).abort() // ends an earlier instance's transaction before the offsets are read
  }
  await consumer.connect()
  await consumer.subscribe({ topic: input, fromBeginning: true })
  await consumer.run({ autoCommit: kind !== 'copy', eachBatch })
}

main()
