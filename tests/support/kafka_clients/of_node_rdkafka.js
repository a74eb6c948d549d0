// node-rdkafka with its default settings: produce|consume|transact|read-committed BOOTSTRAP TOPIC [GROUP]
const { promisify } = require("util");
const { KafkaConsumer, Producer } = require(process.env.NODE_RDKAFKA);

const [what, bootstrap, topic, group] = process.argv.slice(2);
const where = { "bootstrap.servers": bootstrap };
const PATIENCE_MS = 60000;
const call = (client, method, ...values) => promisify(client[method]).apply(client, values);

async function connected(client) {
  await call(client, "connect", {});
  return client;
}

async function main() {
  if (what === "produce") {
    const producer = await connected(new Producer(where));
    for await (const value of require("readline").createInterface({ input: process.stdin })) {
      producer.produce(topic, null, Buffer.from(value));
    }
    await call(producer, "flush", PATIENCE_MS);
    producer.disconnect();
  } else if (what === "transact") {
    const producer = await connected(new Producer({ ...where, "transactional.id": topic, dr_cb: true }));
    const consumer = await connected(new KafkaConsumer({ ...where, "group.id": `of-${group}` }, {}));
    producer.setPollInterval(20);
    await call(producer, "initTransactions", PATIENCE_MS);
    for (const [value, end] of [["aborted", "abortTransaction"], ["committed", "commitTransaction"]]) {
      await call(producer, "beginTransaction");
      producer.produce(topic, 0, Buffer.from(value));
      await call(producer, "flush", PATIENCE_MS);
      await call(producer, "sendOffsetsToTransaction", [{ topic, partition: 0, offset: 1 }], consumer, PATIENCE_MS);
      await call(producer, end, PATIENCE_MS);
    }
    consumer.disconnect();
    producer.disconnect();
  } else {
    const consumer = await connected(new KafkaConsumer({ ...where, "group.id": group }, { "auto.offset.reset": "earliest" }));
    process.once("SIGTERM", () => consumer.disconnect(() => process.exit()));
    consumer.on("data", (message) => console.log(message.value.toString()));
    consumer.subscribe([topic]);
    consumer.consume();
  }
}

main().catch((error) => {
  console.error(error.message);
  process.exit(1);
});
