// franz-go with its default settings: produce|consume|transact|read-committed|hold BOOTSTRAP TOPIC [GROUP]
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

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var background = context.Background()

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func settings(more ...kgo.Opt) []kgo.Opt {
	logger := kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, nil)
	return append(more, kgo.SeedBrokers(strings.Split(os.Args[2], ",")...), kgo.WithLogger(logger))
}

func main() {
	switch topic := os.Args[3]; os.Args[1] {
	case "produce":
		produce(topic)
	case "transact":
		transact(topic)
	case "hold":
		hold(topic, os.Args[4])
	case "read-committed":
		consume(topic, os.Args[4], kgo.ReadCommitted())
	default:
		consume(topic, os.Args[4], kgo.ReadUncommitted())
	}
}

func produce(topic string) {
	client := must(kgo.NewClient(settings(kgo.DefaultProduceTopic(topic))...))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		// Without a key, the client stays with a partition until it has sent 64 KiB.
		record := kgo.KeyStringRecord(lines.Text(), lines.Text())
		client.Produce(background, record, func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(background))
}

func consume(topic string, group string, isolation kgo.IsolationLevel) {
	running, stop := signal.NotifyContext(background, syscall.SIGTERM)
	defer stop()
	options := settings(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(isolation))
	client := must(kgo.NewClient(options...))
	defer client.Close()
	for running.Err() == nil {
		client.PollFetches(running).EachRecord(func(record *kgo.Record) { fmt.Println(string(record.Value)) })
	}
	check(client.CommitUncommittedOffsets(background))
}

func transactional(topic string) *kgo.Client {
	partitioner := kgo.RecordPartitioner(kgo.ManualPartitioner())
	return must(kgo.NewClient(settings(kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic), partitioner)...))
}

func send(client *kgo.Client, value string) {
	check(client.ProduceSync(background, kgo.StringRecord(value)).FirstErr())
}

func transact(topic string) {
	client := transactional(topic)
	for _, value := range []string{"aborted", "committed"} {
		check(client.BeginTransaction())
		send(client, value)
		check(client.EndTransaction(background, value == "committed"))
	}
}

func hold(topic string, group string) {
	held, deleted := topic+"-held", topic+"-deleted"
	admin := must(kadm.NewOptClient(settings()...))
	check(must(admin.CreateTopics(background, 1, 3, nil, held, deleted)).Error())
	client := transactional(held)
	check(client.BeginTransaction())
	send(client, "before")
	fmt.Println("open")
	bufio.NewScanner(os.Stdin).Scan()

	send(client, "after")
	check(client.EndTransaction(background, kgo.TryCommit))
	check(must(admin.UpdatePartitions(background, 2, held)).Error())
	check(must(admin.DeleteTopics(background, deleted)).Error())
	changes := []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("3600000")}}
	check(must(admin.AlterTopicConfigs(background, changes, held))[0].Err)
	fmt.Println(must(admin.DescribeGroups(background, group))[group].ProtocolType)
}
