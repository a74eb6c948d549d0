// Kafka's own client with its default settings: produce|consume|transact|read-committed|hold BOOTSTRAP TOPIC [GROUP]

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class OfJava {
  private static volatile boolean stopped;

  public static void main(String[] arguments) throws Exception {
    var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[1]));
    switch (arguments[0]) {
      case "produce" -> produce(settings, arguments[2]);
      case "transact" -> transact(settings, arguments[2], arguments[3]);
      case "hold" -> hold(settings, arguments[2], arguments[3]);
      default -> {
        if (arguments[0].equals("read-committed")) settings.put("isolation.level", "read_committed");
        consume(settings, arguments[2], arguments[3]);
      }
    }
  }

  private static void produce(Map<String, Object> settings, String topic) {
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      // With a key: without one it stays with a partition until it has sent 16 KiB.
      var lines = new BufferedReader(new InputStreamReader(System.in)).lines();
      lines.forEach(line -> producer.send(new ProducerRecord<>(topic, line, line)));
    }
  }

  private static void consume(Map<String, Object> settings, String topic, String group) {
    settings.putAll(Map.of("group.id", group, "auto.offset.reset", "earliest"));
    var closed = new CountDownLatch(1);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      stopped = true;
      try {
        closed.await();
      } catch (InterruptedException error) {
        Thread.currentThread().interrupt();
      }
    }));
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (!stopped) consumer.poll(Duration.ofMillis(200)).forEach(message -> System.out.println(message.value()));
    } finally {
      closed.countDown();
    }
  }

  private static void transact(Map<String, Object> settings, String topic, String group) throws Exception {
    settings.put("transactional.id", topic);
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.initTransactions();
      for (var value : List.of("aborted", "committed")) {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, 0, null, value)).get();
        var offsets = Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(1));
        producer.sendOffsetsToTransaction(offsets, new ConsumerGroupMetadata("of-" + group));
        if (value.equals("aborted")) producer.abortTransaction();
        else producer.commitTransaction();
      }
    }
  }

  private static void hold(Map<String, Object> settings, String topic, String group) throws Exception {
    String held = topic + "-held", deleted = topic + "-deleted";
    var transactional = new HashMap<>(settings);
    transactional.put("transactional.id", held);
    try (var admin = Admin.create(settings);
        var producer = new KafkaProducer<>(transactional, new StringSerializer(), new StringSerializer())) {
      admin.createTopics(List.of(new NewTopic(held, 1, (short) 3), new NewTopic(deleted, 1, (short) 3))).all().get();
      producer.initTransactions();
      producer.beginTransaction();
      producer.send(new ProducerRecord<>(held, "before")).get();
      System.out.println("open");
      System.in.read();

      producer.send(new ProducerRecord<>(held, "after"));
      producer.commitTransaction();
      admin.createPartitions(Map.of(held, NewPartitions.increaseTo(2))).all().get();
      admin.deleteTopics(List.of(deleted)).all().get();
      var change = new AlterConfigOp(new ConfigEntry("retention.ms", "3600000"), AlterConfigOp.OpType.SET);
      var resource = new ConfigResource(ConfigResource.Type.TOPIC, held);
      admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get();
      var described = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
      System.out.println(described.isSimpleConsumerGroup() ? "simple" : "consumer");
    }
  }
}
