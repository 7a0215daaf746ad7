// Takes the steps of ../doc.go with kafka-node, which speaks the protocol of Kafka 0.10.
const { once } = require('events')
const { setTimeout: sleep } = require('timers/promises')
const { promisify } = require('util')
const kafka = require('kafka-node')

const [address, name, user] = process.argv.slice(2)
const common = { kafkaHost: address, clientId: name, connectTimeout: 60000, requestTimeout: 60000 }
if (user) common.sasl = { mechanism: 'plain', username: user, password: user }
const none = 0
const gzip = 1
const received = []

const call = (object, method, ...args) => promisify(object[method]).call(object, ...args)

// A broker names itself as the leader of a new partition before it serves it. kafka-node does not retry by itself.
function mustRetry (error) {
  if (error.message !== 'NotLeaderForPartition') throw error
  return true
}

async function produce (from, to, codec) {
  const client = new kafka.KafkaClient(common)
  const producer = new kafka.HighLevelProducer(client, { requireAcks: 1, ackTimeoutMs: 60000 })
  await once(producer, 'ready')
  while (await call(client, 'refreshMetadata', [name]).then(() => false, () => true)) await sleep(200) // a new topic has no leaders yet
  for (let first = from; first < to; first += 10) {
    const messages = Array.from({ length: 10 }, (_, i) => new kafka.KeyedMessage(`k${first + i}`, `${first + i}`))
    while (await call(producer, 'send', [{ topic: name, messages, attributes: codec }]).then(() => false, mustRetry)) await sleep(200)
  }
  client.close()
}

// consume reads as a new member until all members together have enough records. Then it commits and leaves.
async function consume (total) {
  const group = new kafka.ConsumerGroup({
    ...common, groupId: name, fromOffset: 'earliest', autoCommit: false, sessionTimeout: 30000, fetchMaxBytes: 5000, protocol: ['range']
  }, [name])
  await new Promise((resolve, reject) => {
    group.on('error', reject)
    group.on('message', m => received.push(`read ${m.key} ${m.value}\n`))
    group.on('done', () => { // the end of a fetch
      if (received.length < total) return
      group.pause()
      resolve()
    })
  })
  await call(group, 'commit', true)
  await call(group, 'close', false)
}

async function main () {
  await produce(0, 100, none)
  await produce(100, 200, gzip)
  await consume(60)
  await produce(200, 300, gzip)
  await consume(300)
  process.stdout.write(received.join(''), () => process.exit(0))
}

main()
