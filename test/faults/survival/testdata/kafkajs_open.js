// Keeps transactions of kafkajs open, and commits them at each line of its input. Its argument is the bootstrap servers.
const readline = require('node:readline')
const { Kafka, logLevel, Partitioners } = require('kafkajs')

const kafka = new Kafka({ brokers: process.argv[2].split(','), clientId: 'open', connectionTimeout: 30000, logLevel: logLevel.NOTHING })

// begin returns a function that commits. Half of the producers add offsets first.
async function begin(producer, index) {
  const transaction = await producer.transaction()
  await transaction.send({ topic: 'open', messages: [{ value: 'x' }] })
  return async () => {
    if (index % 2 === 1) {
      const topics = [{ topic: 'input', partitions: [{ partition: 0, offset: '1' }] }]
      await transaction.sendOffsets({ consumerGroupId: 'kafkajs.copy', topics })
    }
    await transaction.commit()
  }
}

async function start(index) {
  const producer = kafka.producer({
    transactionalId: `open-${index}`,
    idempotent: true,
    maxInFlightRequests: 1,
    createPartitioner: Partitioners.DefaultPartitioner,
  })
  await producer.connect()
  for (let i = 0; i < 40; i++) await (await begin(producer, index))() // so that it has asked every node for the coordinator
  return producer
}

async function main() {
  const producers = await Promise.all([0, 1, 2, 3].map(start))
  const lines = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]()
  for (;;) {
    const commits = await Promise.all(producers.map(begin))
    console.log('open')
    await lines.next()
    await Promise.all(commits.map(commit => commit()))
  }
}

main()
