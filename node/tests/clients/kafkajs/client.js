const { CompressionTypes, Kafka, logLevel } = require('kafkajs')

const { ISOLATION, TOPIC, VALUE } = process.env
const [PARTITIONS, REPLICAS, RECORDS] = ['PARTITIONS', 'REPLICAS', 'RECORDS'].map((name) => Number(process.env[name]))
const CODECS = process.env.CODECS.split(' ')
const kafka = new Kafka({ brokers: process.env.KAFKA.split(','), logLevel: logLevel.ERROR })

const show = (kind, partition, offset, { key, headers, value }) => {
  const named = Object.entries(headers).map(([name, text]) => `${name}=${text}`)
  console.log(kind, partition, offset, `${key}`, named.join(), `${value}`)
}

const until = async (isSo) => {
  while (!isSo()) await new Promise((resolve) => setTimeout(resolve, 50))
}

async function produce(kind, codec, idempotent) {
  const producer = kafka.producer({ idempotent })
  await producer.connect()
  const headers = { codec, idempotent: `${idempotent}` }
  const messages = Array.from({ length: RECORDS }, (_, number) => (
    // The client tells only the first offset of each partition. So the script chooses the partition.
    { key: `${number}`, value: `${VALUE}${number}`, headers, partition: number % PARTITIONS }
  ))
  const compression = CompressionTypes[codec === 'none' ? 'None' : codec.toUpperCase()]
  for (const { partition, baseOffset } of await producer.send({ topic: TOPIC, messages, compression })) {
    messages.filter((message) => message.partition === partition)
      .forEach((message, index) => show(kind, partition, Number(baseOffset) + index, message))
  }
  await producer.disconnect()
}

// This client consumes only as a member of a group.
async function join(groupId, kind) {
  // A member that leaves waits for its last request to fetch.
  const settings = { groupId, sessionTimeout: 6000, heartbeatInterval: 500, maxWaitTimeInMs: 500, readUncommitted: ISOLATION === 'read_uncommitted' }
  const member = { consumer: kafka.consumer(settings), count: 0, partitions: [], positions: {} }
  member.consumer.on('consumer.end_batch_process', ({ payload }) => { member.positions[payload.partition] = Number(payload.lastOffset) + 1 })
  member.consumer.on('consumer.group_join', ({ payload }) => { member.partitions = payload.memberAssignment[TOPIC] || [] })
  await member.consumer.connect()
  await member.consumer.subscribe({ topic: TOPIC, fromBeginning: true })
  await member.consumer.run({
    eachMessage: async ({ partition, message }) => {
      show(kind, partition, message.offset, message)
      member.count += 1
    },
  })
  return member
}

async function consume() {
  const admin = kafka.admin()
  await admin.connect()
  const reader = await join(`${TOPIC}-reader-${process.pid}`, 'read')
  for (const { partition, low, high } of await admin.fetchTopicOffsets(TOPIC)) {
    console.log('first', partition, low)
    console.log('last', partition, high)
    await until(() => reader.positions[partition] === Number(high))
  }
  await reader.consumer.disconnect()
  await admin.disconnect()
}

async function readAsGroup(count) {
  const group = `${TOPIC}-group`
  const one = await join(group, 'grouped')
  await until(() => one.count >= count)
  const two = await join(group, 'grouped')
  await until(() => one.partitions.length === PARTITIONS / 2 && two.partitions.length === PARTITIONS / 2)
  console.log('shared', one.partitions.join(), two.partitions.join())
  // Members commit what they have read when they leave.
  await one.consumer.disconnect()
  await two.consumer.disconnect()

  await produce('later', 'none', true)
  const next = await join(group, 'resumed')
  await until(() => next.count >= RECORDS)
  await next.consumer.disconnect()
}

async function main() {
  console.log('version', require('kafkajs/package.json').version)
  // The client also retries for a topic that does not exist.
  const admin = kafka.admin({ retry: { retries: 2 } })
  await admin.connect()
  await admin.createTopics({
    topics: [TOPIC, `${TOPIC}-deleted`].map((topic) => ({ topic, numPartitions: PARTITIONS, replicationFactor: REPLICAS })),
  })
  for (const codec of CODECS) {
    await produce('sent', codec, false)
    await produce('sent', codec, true)
  }
  await consume()

  await admin.deleteTopics({ topics: [`${TOPIC}-deleted`] })
  await admin.deleteTopics({ topics: [`${TOPIC}-deleted`] }).catch(({ cause }) => console.log('unknown', cause.type))
  await admin.disconnect()

  await readAsGroup(CODECS.length * 2 * RECORDS)
}

const run = process.env.READ_ONLY ? consume : main
run().catch((error) => {
  console.error(error)
  process.exit(1)
})
