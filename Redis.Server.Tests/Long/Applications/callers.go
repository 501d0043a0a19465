// The callers of Callers.cs with go-redis. Arguments: the row's name and an address.
package main

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"time"

	"gopkg.in/redis.v5"
)

var (
	log, jobs = os.Args[1] + ":log", os.Args[1] + ":jobs"
	push      = redis.NewScript("return redis.call('RPUSH', KEYS[1], ARGV[1])")
	client    = redis.NewClient(&redis.Options{Addr: os.Args[2], ReadTimeout: 25 * time.Second})
)

func call(number int) (err error) {
	batch := func(pipeline *redis.Pipeline) error {
		pipeline.RPush(log, number)
		pipeline.LLen(log)
		return nil
	}
	switch number % 6 {
	case 0:
		err = client.RPush(log, number).Err()
	case 1:
		_, err = client.Pipelined(batch)
	case 2:
		_, err = client.TxPipelined(batch)
	case 3:
		err = push.Run(client, []string{log}, number).Err()
	case 4:
		var job string
		if job, err = client.LPop(jobs).Result(); err == nil {
			fmt.Println("!", job)
		}
	case 5:
		var keyAndJob []string
		if keyAndJob, err = client.BLPop(5*time.Second, jobs).Result(); err == nil {
			fmt.Println("!", keyAndJob[1])
		}
	}
	return err
}

func main() {
	fmt.Println("ready")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		number, _ := strconv.Atoi(lines.Text())
		go func() {
			if err := call(number); err != nil {
				fmt.Println("-", number, err)
			} else {
				fmt.Println("+", number)
			}
		}()
	}
}
