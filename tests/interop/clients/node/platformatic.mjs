// Writes records with @platformatic/kafka in each codec, and reads them in a group. The argument is the broker's address.

import assert from "node:assert/strict";
import { Admin, Consumer, Producer, stringDeserializers, stringSerializers } from "@platformatic/kafka";

const CODECS = /** @type {const} */ (["none", "gzip", "snappy", "lz4", "zstd"]);
// More than the broker checks at the start of a connection.
const BATCHES = 40;
const RECORDS_PER_BATCH = 10;

const connection = { clientId: "platformatic", bootstrapBrokers: process.argv.slice(2) };

/**
 * Returns the records that were sent. Their timestamps are not in order, and the first batch fills several blocks of each codec.
 * @param {string} topic
 * @param {(typeof CODECS)[number]} compression
 */
async function produce(topic, compression) {
  const producer = new Producer({ ...connection, serializers: stringSerializers, compression, idempotent: true });
  const start = Date.now() - 60_000;
  const sent = [];
  for (let batch = 0; batch < BATCHES; batch++) {
    const messages = Array.from({ length: RECORDS_PER_BATCH }, (_, index) => ({
      topic,
      key: `key ${index}`,
      value: `line ${batch}.${index} `.repeat(batch === 0 ? 2000 : 20),
      timestamp: BigInt(start + batch * RECORDS_PER_BATCH + ((index * 7) % RECORDS_PER_BATCH)),
    }));
    await producer.send({ messages, acks: -1 });
    sent.push(...messages);
  }
  await producer.close();
  return sent;
}

/**
 * Returns the first records of the topics.
 * @param {string[]} topics
 * @param {number} count
 */
async function consume(topics, count) {
  const consumer = new Consumer({ ...connection, groupId: "platformatic", deserializers: stringDeserializers });
  const stream = await consumer.consume({ topics, mode: "earliest", maxWaitTime: 100 });
  const read = [];
  for await (const { topic, key, value, timestamp } of stream) {
    if (read.push({ topic, key, value, timestamp }) === count) break;
  }
  await consumer.close(true);
  return read;
}

const topics = CODECS.map((codec) => `platformatic-${codec}`);
const admin = new Admin(connection);
await admin.createTopics({ topics, partitions: 1, replicas: 1 });
await admin.close();

const sent = await Promise.all(CODECS.map((codec) => produce(`platformatic-${codec}`, codec)));
const read = await consume(topics, sent.flat().length);
assert.deepEqual(
  topics.map((topic) => read.filter((record) => record.topic === topic)),
  sent,
);
console.log(`${read.length} records in ${CODECS.length} codecs`);
