// etcd under load through its own client, clientv3, as its users reach it.
//
// Reads a load a line from its input (verb, outstanding, seconds, bytes of a value, puts in a
// transaction) and answers each with a line of figures.
package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"sort"
	"strconv"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const keys = 1000

type call func(client *clientv3.Client, number int) error

func main() {
	clients := connect(os.Args[1], os.Args[2])
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var verb string
		var outstanding, size, events int
		var seconds float64
		if _, err := fmt.Sscan(lines.Text(), &verb, &outstanding, &seconds, &size, &events); err != nil {
			log.Fatalf("%q is no load: %v", lines.Text(), err)
		}
		value := string(bytes.Repeat([]byte{0xa5}, size))
		measure(clients, callOf(verb, value, events), outstanding, time.Duration(seconds*1e9))
	}
}

func connect(endpoint, connections string) []*clientv3.Client {
	count, err := strconv.Atoi(connections)
	if err != nil {
		log.Fatal(err)
	}
	clients := make([]*clientv3.Client, count)
	for i := range clients {
		config := clientv3.Config{Endpoints: []string{endpoint}, DialTimeout: 10 * time.Second}
		if clients[i], err = clientv3.New(config); err != nil {
			log.Fatal(err)
		}
	}
	return clients
}

func callOf(verb, value string, events int) call {
	ctx := context.Background()
	switch verb {
	case "put":
		return func(client *clientv3.Client, number int) error {
			_, err := client.Put(ctx, key(number), value)
			return err
		}
	case "transaction":
		return func(client *clientv3.Client, _ int) error {
			puts := make([]clientv3.Op, events)
			for i := range puts {
				puts[i] = clientv3.OpPut("key-"+strconv.Itoa(i), value)
			}
			_, err := client.Txn(ctx).Then(puts...).Commit()
			return err
		}
	case "range":
		return func(client *clientv3.Client, number int) error {
			_, err := client.Get(ctx, key(number))
			return err
		}
	}
	log.Fatalf("there is no verb %q", verb)
	return nil
}

func key(number int) string {
	return "key-" + strconv.Itoa(number%keys)
}

// measure keeps so many calls outstanding for so long, and prints their number, the seconds they
// took together, the seconds of the median and of the 99th of a hundred, and those of processors.
func measure(clients []*clientv3.Client, ask call, outstanding int, lasts time.Duration) {
	took := make([][]float64, outstanding)
	before, began := processorSeconds(), time.Now()
	var all sync.WaitGroup
	for caller := range took {
		all.Add(1)
		go func(caller int) {
			defer all.Done()
			client := clients[caller%len(clients)]
			for number := caller; ; number += outstanding {
				asked := time.Now()
				if asked.Sub(began) >= lasts {
					return
				}
				if err := ask(client, number); err != nil {
					log.Fatal(err)
				}
				took[caller] = append(took[caller], time.Since(asked).Seconds())
			}
		}(caller)
	}
	all.Wait()
	elapsed, used := time.Since(began).Seconds(), processorSeconds()-before
	var each []float64
	for _, some := range took {
		each = append(each, some...)
	}
	sort.Float64s(each)
	if len(each) == 0 {
		each = []float64{0} // a stopped machine may end a run before it begins
	}
	fmt.Println(len(each), elapsed, each[len(each)/2], each[len(each)*99/100], used)
}

func processorSeconds() float64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}
