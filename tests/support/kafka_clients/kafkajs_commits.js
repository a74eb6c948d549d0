// A kafkajs consumer that commits each message by hand: BOOTSTRAP TOPIC GROUP
const { Kafka, logLevel } = require("kafkajs");

const [bootstrap, topic, groupId] = process.argv.slice(2);
const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING });
// With the default of five retries, kafkajs tries a dead coordinator for a minute before it looks for another.
const consumer = kafka.consumer({ groupId, retry: { retries: 1 }, maxWaitTimeInMs: 200, rebalanceTimeout: 5000 });

consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
  console.log(`${restart ? "restarting" : "stopped"} after ${error.name}: ${error.message}`);
});

async function eachMessage({ partition, message }) {
  const offset = String(Number(message.offset) + 1);
  await consumer.commitOffsets([{ topic, partition, offset }]);
  console.log(`committed ${offset}`);
}

async function main() {
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  await consumer.run({ autoCommit: false, eachMessage });
}

main().catch((error) => {
  console.log(`stopped after ${error.name}: ${error.message}`);
  process.exit(1);
});
