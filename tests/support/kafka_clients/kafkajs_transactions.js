// A transactional kafkajs producer with its default settings: BOOTSTRAP TOPIC
// Each line of input is a step, such as ["send", 0, "value"]. Each is answered with a line: {"result"} or {"error"}.
const { Kafka, logLevel } = require("kafkajs");

const [bootstrap, topic] = process.argv.slice(2);
const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING });
let producer, transaction;

const steps = {
  async connect() {
    await producer?.disconnect();
    producer = kafka.producer({ transactionalId: topic, maxInFlightRequests: 1, idempotent: true });
    await producer.connect();
  },
  async begin() {
    transaction = await producer.transaction();
  },
  async send(partition, value) {
    const [sent] = await transaction.send({ topic, messages: [{ partition, value }] });
    return Number(sent.baseOffset);
  },
  sendOffsets(partition, offset) {
    const topics = [{ topic, partitions: [{ partition, offset: String(offset) }] }];
    return transaction.sendOffsets({ consumerGroupId: topic, topics });
  },
  commit: () => transaction.commit(),
  abort: () => transaction.abort(),
};

(async () => {
  for await (const line of require("readline").createInterface({ input: process.stdin })) {
    const [name, ...values] = JSON.parse(line);
    const answer = await steps[name](...values).then(
      (result) => ({ result: result ?? null }),
      (error) => ({ error: `${name}: ${error.name}: ${error.message}` }),
    );
    console.log(JSON.stringify(answer));
  }
  process.exit(0);
})();
