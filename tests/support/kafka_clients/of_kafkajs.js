// kafkajs with its default settings: produce|consume|transact|read-committed BOOTSTRAP TOPIC [GROUP]
const { Kafka, logLevel } = require("kafkajs");

const [what, bootstrap, topic, group] = process.argv.slice(2);
const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.ERROR });

async function main() {
  if (what === "consume" || what === "read-committed") {
    const consumer = kafka.consumer({ groupId: group });
    process.once("SIGTERM", () => consumer.disconnect());
    await consumer.connect();
    await consumer.subscribe({ topics: [topic], fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => console.log(message.value.toString()) });
  } else if (what === "produce") {
    const producer = kafka.producer();
    await producer.connect();
    for await (const value of require("readline").createInterface({ input: process.stdin })) {
      await producer.send({ topic, messages: [{ value }] });
    }
    await producer.disconnect();
  } else {
    const producer = kafka.producer({ transactionalId: topic, maxInFlightRequests: 1, idempotent: true });
    await producer.connect();
    for (const [value, end] of [["aborted", "abort"], ["committed", "commit"]]) {
      const transaction = await producer.transaction();
      await transaction.send({ topic, messages: [{ value, partition: 0 }] });
      const topics = [{ topic, partitions: [{ partition: 0, offset: "1" }] }];
      await transaction.sendOffsets({ consumerGroupId: `of-${group}`, topics });
      await transaction[end]();
    }
    await producer.disconnect();
  }
}

main().catch((error) => {
  console.error(error.message);
  process.exit(1);
});
