// The driver for ../transactions.py.
const readline = require('readline')
const { Kafka, logLevel } = require('kafkajs')

const { KAFKA, TOPIC, TRANSACTIONAL_ID } = process.env

async function main() {
  const kafka = new Kafka({ brokers: KAFKA.split(','), logLevel: logLevel.ERROR })
  const producer = kafka.producer({ transactionalId: TRANSACTIONAL_ID, idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  let transaction
  const commands = {
    begin: async () => { transaction = await producer.transaction() },
    send: (values) => transaction.send({ topic: TOPIC, messages: values.map((value) => ({ key: value, value })) }),
    offset: ([offset]) => transaction.sendOffsets({ consumerGroupId: TOPIC, topics: [{ topic: TOPIC, partitions: [{ partition: 0, offset }] }] }),
    commit: () => transaction.commit(),
    abort: () => transaction.abort(),
  }
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...words] = line.split(' ')
    console.log(await commands[command](words).then(() => 'ok', (error) => `error ${error.type} ${error.message}`))
  }
}

main()
