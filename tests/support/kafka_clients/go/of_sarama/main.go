// Sarama: VERSION produce|consume|transact|read-committed|hold BOOTSTRAP TOPIC [GROUP]
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func settings() *sarama.Config {
	config := sarama.NewConfig()
	config.Version = must(sarama.ParseKafkaVersion(os.Args[1]))
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	// The default retries end after 0.3 s, which is less than an election.
	config.Producer.Retry.Max = 50
	return config
}

func main() {
	sarama.Logger = log.Default()
	what, brokers, topic := os.Args[2], strings.Split(os.Args[3], ","), os.Args[4]
	switch what {
	case "produce":
		produce(brokers, topic)
	case "transact":
		transact(brokers, topic, os.Args[5])
	case "hold":
		hold(brokers, topic, os.Args[5])
	case "read-committed":
		consume(brokers, topic, os.Args[5], sarama.ReadCommitted)
	default:
		consume(brokers, topic, os.Args[5], sarama.ReadUncommitted)
	}
}

func send(producer sarama.SyncProducer, topic string, value string) {
	_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
	check(err)
}

func produce(brokers []string, topic string) {
	producer := must(sarama.NewSyncProducer(brokers, settings()))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		send(producer, topic, lines.Text())
	}
	check(producer.Close())
}

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		fmt.Println(string(message.Value))
	}
	return nil
}

func consume(brokers []string, topic string, group string, isolation sarama.IsolationLevel) {
	config := settings()
	config.Consumer.IsolationLevel = isolation
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	member := must(sarama.NewConsumerGroup(brokers, group, config))
	// Consume returns at every rebalance, and when it loses the coordinator.
	for running.Err() == nil {
		if err := member.Consume(running, []string{topic}, printer{}); err != nil {
			log.Print(err)
			time.Sleep(config.Consumer.Retry.Backoff)
		}
	}
	check(member.Close())
}

func transactional(brokers []string, id string) sarama.SyncProducer {
	config := settings()
	config.Producer.Transaction.ID = id
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Net.MaxOpenRequests = 1
	return must(sarama.NewSyncProducer(brokers, config))
}

func transact(brokers []string, topic string, group string) {
	producer := transactional(brokers, topic)
	offsets := map[string][]*sarama.PartitionOffsetMetadata{topic: {{Partition: 0, Offset: 1}}}
	for _, value := range []string{"aborted", "committed"} {
		check(producer.BeginTxn())
		send(producer, topic, value)
		check(producer.AddOffsetsToTxn(offsets, "of-"+group))
		if value == "aborted" {
			check(producer.AbortTxn())
		} else {
			check(producer.CommitTxn())
		}
	}
	check(producer.Close())
}

func hold(brokers []string, topic string, group string) {
	held, deleted := topic+"-held", topic+"-deleted"
	client := must(sarama.NewClient(brokers, settings()))
	admin := must(sarama.NewClusterAdminFromClient(client))
	for _, name := range []string{held, deleted} {
		check(admin.CreateTopic(name, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 3}, false))
	}
	producer := transactional(brokers, held)
	check(producer.BeginTxn())
	send(producer, held, "before")
	fmt.Println("open")
	bufio.NewScanner(os.Stdin).Scan()

	send(producer, held, "after")
	check(producer.CommitTxn())
	if sarama.MaxVersion == sarama.V4_0_0_0 {
		// This is Sarama 1.45, which would return the error of its connection to the dead controller.
		must(client.RefreshController())
	}
	check(admin.CreatePartitions(held, 2, nil, false))
	check(admin.DeleteTopic(deleted))
	retention := "3600000"
	change := sarama.IncrementalAlterConfigsEntry{Operation: sarama.IncrementalAlterConfigsOperationSet, Value: &retention}
	changes := map[string]sarama.IncrementalAlterConfigsEntry{"retention.ms": change}
	check(admin.IncrementalAlterConfig(sarama.TopicResource, held, changes, false))
	fmt.Println(must(admin.DescribeConsumerGroups([]string{group}))[0].ProtocolType)
}
