// The producer of kafkajs that steps.go describes.
const readline = require('readline')
const { Kafka, logLevel, Partitioners } = require('kafkajs')

const [, bootstrap, name, , , topic] = process.argv.slice(2)
const kafka = new Kafka({
  brokers: bootstrap.split(','),
  clientId: name,
  logLevel: logLevel.NOTHING,
  connectionTimeout: 600000,
  retry: { retries: 600, maxRetryTime: 1000 },
})
const producer = kafka.producer({
  transactionalId: name,
  transactionTimeout: 600000,
  idempotent: true,
  maxInFlightRequests: 1,
  createPartitioner: Partitioners.DefaultPartitioner,
})

// run returns the answer.
async function run(transaction, command, value) {
  if (command === 'abort') {
    await transaction.abort()
    return 'ok'
  }
  try {
    await transaction.send({ topic, messages: [{ value }] })
    if (command === 'commit') await transaction.commit()
    return 'ok'
  } catch (error) {
    console.log(`error: ${error}`)
    await transaction.abort()
    return 'aborted'
  }
}

async function main() {
  await producer.connect()
  let transaction = await producer.transaction() // the first one gets the epoch
  console.log('answer: ok')
  for await (const line of readline.createInterface({ input: process.stdin })) {
    if (!transaction.isActive()) transaction = await producer.transaction()
    console.log(`answer: ${await run(transaction, ...line.split(' '))}`)
  }
}

main()
