// The client loop of the Go programs. Usage: PROGRAM SETTINGS FIRST_ID CLIENTS
package main

import (
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func attempt(place func(int64) error, id int64) bool {
	fmt.Println("invoke", id)
	err := place(id)
	if err == nil {
		fmt.Println("ok", id)
		return true
	}
	outcome, class := "info", "connection"
	var server interface{ SQLState() string }
	var network net.Error
	if errors.As(err, &server) {
		class = server.SQLState()
	} else if errors.As(err, &network) && network.Timeout() {
		class = "timeout"
	}
	if class == "25006" {
		outcome = "fail"
	}
	fmt.Printf("%s %d %s %q\n", outcome, id, class, err)
	return false
}

// serve places orders until the process is killed.
func serve(place func(id int64) error, retries bool) {
	last := must(strconv.ParseInt(os.Args[2], 10, 64)) - 1
	for clients := must(strconv.Atoi(os.Args[3])); clients > 0; clients-- {
		go func() {
			for id := atomic.AddInt64(&last, 1); ; time.Sleep(250 * time.Millisecond) {
				if attempt(place, id) || !retries {
					id = atomic.AddInt64(&last, 1)
				}
			}
		}()
	}
	select {}
}
